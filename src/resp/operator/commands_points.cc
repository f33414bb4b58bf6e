// Restore points and erasures, which are documents of the fleet (policy/documents.h).
//
//   STARLING POINT LIST | ADD name [seconds] | REMOVE name | WHY name
//   STARLING ERASE PREFIX p | EVERYTHING | WHY id
//
// WHY asks every member whether it holds the document, and replies like STARLING WHY.

#include <string>

#include "history/limits.h"
#include "reports/rules_json.h"
#include "resp/dispatch/commands.h"
#include "resp/dispatch/operations.h"
#include "resp/operator/text_operation.h"
#include "resp/operator/why_operation.h"
#include "resp/protocol/argument_reader.h"
#include "resp/protocol/numbers.h"
#include "resp/protocol/texts.h"

namespace starling::resp::commands {
namespace {

// Asks the members whether they hold a document.
std::unique_ptr<Operation> why_document(Caller caller, const std::string& key) {
  return std::make_unique<WhyOperation>(caller, core::encode_key(key, core::documents));
}

std::unique_ptr<Operation> add_point(Caller caller, const Arguments& words, Reply& reply) {
  const auto seconds =
      words.size() == 5 ? parse_unsigned(words[4]).value_or(0) : policy::point_seconds_default;
  if (seconds == 0 || seconds > history::limits::age_seconds_max) {
    return refuse(reply,
                  "ERR the lifetime of a restore point must be between 1 second and 30 days");
  }
  const auto status = caller.service.world.status();
  if (!status.history.is_on) {
    return refuse(reply,
                  "ERR history is off on this node (history = \"0\"); add the restore point on "
                  "another member");
  }
  const core::Cut cut{core::cut_of(status.hlc).second + policy::point_ahead_seconds};
  const policy::RestorePoint point{words[3], cut, (cut.second + seconds) * 1000};
  return ask_daemon(caller, DocumentRequest{policy::Action::add_point, policy::encode(point)});
}

std::unique_ptr<Operation> starling_point(Caller caller, Request& request, Reply& reply) {
  const auto& words = request.arguments;
  ArgumentReader in{words, 2};
  if (in.accept_last("list")) {
    const auto status = caller.service.world.status();
    reply.bulk(reports::points_json(caller.service.world.documents(), status));
    return nullptr;
  }
  const bool adds = in.accept_last("add", 1) || in.accept_last("add", 2);
  if (words.size() != 4 && !adds) return refuse(reply, texts::syntax);
  if (!policy::is_point_name(words[3])) {
    return refuse(reply,
                  "ERR a restore point name must start with a letter and consist of at most 64 "
                  "letters, digits, dots, dashes and underscores");
  }
  if (adds) return add_point(caller, words, reply);
  if (in.accept("remove"))
    return ask_daemon(caller, DocumentRequest{policy::Action::remove_point, words[3]});
  if (!in.accept("why")) return refuse(reply, texts::syntax);
  return why_document(caller, policy::key_of_point(words[3]));
}

std::unique_ptr<Operation> starling_erase(Caller caller, Request& request, Reply& reply) {
  const auto& words = request.arguments;
  ArgumentReader in{words, 2};
  if (in.accept_last("everything")) {
    return ask_daemon(caller, DocumentRequest{policy::Action::erase_past, ""});
  }
  if (in.accept_last("why", 1) && core::from_hex(in.next())) {
    return why_document(caller, policy::key_of_erasure(words[3]));
  }
  if (!in.accept_last("prefix", 1)) return refuse(reply, texts::syntax);
  if (words[3].empty() || words[3].size() > policy::erased_prefix_bytes_max) {
    return refuse(reply, "ERR the prefix to erase must be between 1 and 1024 bytes long");
  }
  return ask_daemon(caller,
                    DocumentRequest{policy::Action::erase_past,
                                    core::range_of_prefix(words[3], request.database).begin});
}

}

Rows points_rows() {
  return {
      {"starling|point", -3, flags_administers, no_keys, "starling", "0.3.0",
       "Manages restore points: LIST, ADD name [seconds], REMOVE name. WHY name: shows which "
       "members have received the point.",
       starling_point},
      {"starling|erase", -3, flags_administers, no_keys, "starling", "0.3.0",
       "Erases past values on all members and returns an id: PREFIX p, or EVERYTHING. WHY id: "
       "shows which members have received the erasure.",
       starling_erase},
  };
}

}
