#include "satellite/admission.h"

#include <array>
#include <utility>

namespace starling::satellite {
namespace {

struct RefusalWords {
  std::string_view word;
  std::string_view text;
};

// In the order of the enumerators.
constexpr std::array<RefusalWords, std::to_underlying(refusal_last) + 1> refusal_words{{
    {"none", ""},
    {"busy", "it cannot admit satellites at the moment"},
    {"unknown", "it does not know this satellite's scope yet"},
    {"removed", "this satellite was removed"},
    {"copied", "another process is connected with a copy of this satellite's data directory"},
    {"name_taken", "another host has, or had, this satellite's name"},
    {"expired", "the invitation has expired"},
    {"revoked", "the invitation was revoked"},
    {"spent", "another host has already used the invitation"},
    {"bad_name", "this host's name cannot be used in that scope"},
    {"too_many", "the cluster has reached its limit of satellites"},
    {"other_version", "its release and this host's have no protocol in common"},
}};

}

std::string_view word_of(Refusal refusal) {
  return refusal_words[std::to_underlying(refusal)].word;
}

std::string_view text_of(Refusal refusal) {
  return refusal_words[std::to_underlying(refusal)].text;
}

}
