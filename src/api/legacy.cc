#include "api/legacy.h"

#include <string>

namespace starling::api {

CodedText from_legacy_text(const std::string& text) {
  if (text.contains("no link to ")) return {text, Reason::no_link};
  if (text.starts_with("it says that this node was forgotten"))
    return {text, Reason::node_forgotten};
  if (text.contains("or exceed a maximum TTL")) return {text, Reason::records_rejected};
  if (text.ends_with("a member of that cluster already")) return {text, Reason::already_member};
  if (const auto at = text.find("this node had forgotten"); at != text.npos)
    return {text, Reason::forgotten_members, text.substr(at)};
  if (text.contains(") is proposed "))
    return {text, Reason::proposed, text.substr(text.rfind(' ') + 1)};
  if (text.contains("send STARLING PROPOSETTL")) return {text, Reason::needs_vote};
  if (text.starts_with("ERR the stored record ")) return {text, Reason::unwritable_record};
  return {text};
}

}
