// STARLING PAST cursor AT ms [KEY k | PREFIX p]
// STARLING PAST cursor SINCE ms [UNTIL ms] [BY id]… [SUMMARY] [KEY k | PREFIX p]
// STARLING UNDO cursor SINCE ms UNTIL ms [BY id]… (KEY k | PREFIX p) [EVENCHANGED ms] [PARTIAL]
//                      [KEEPCREATED] [POPPED] [STALE] [DRYRUN] [LIST]
//
// Each call handles one page of the history of the selected database: reports/past_json.h. The
// cursor is 0 at the start and at the end, and holds all state. Times are rounded down to whole
// seconds.

#include <algorithm>
#include <utility>

#include "core/limits.h"
#include "core/range.h"
#include "history/limits.h"
#include "reports/past_json.h"
#include "resp/dispatch/commands.h"
#include "resp/dispatch/operations.h"
#include "resp/protocol/numbers.h"
#include "resp/protocol/texts.h"

namespace starling::resp::commands {
namespace {

// Each version that a page reads is compared with each selected member.
constexpr std::size_t selected_members_max = 64;
// An escaped key and sub-key, and what is known of a large key.
constexpr std::size_t past_cursor_bytes_max =
    2 * (core::limits::key_bytes_max + core::limits::sub_key_bytes_max) + 4096;

struct PastOptions {
  core::Bytes cursor;
  std::optional<core::Cut> at, since, until, even_changed;
  std::optional<core::Range> range;
  std::vector<core::NodeId> by;
  bool is_summary = false;
  bool is_partial = false;
  bool keeps_created = false;
  bool restores_popped = false;
  bool allows_stale = false;
  bool is_dry_run = false;
  bool lists = false;
};

// See history::Query::is_popped_elsewhere.
std::function<bool(core::BytesView)> make_queue_filter(const Service& service) {
  return [own = service.settings.pops,
          others = service.world.pop_permissions_of_others()](core::BytesView encoded) {
    const auto key = core::decode_key(encoded);
    const auto covers = [&](const policy::PopPermissions& permissions) {
      return key && permissions.covers(core::space_of(encoded), *key);
    };
    return !covers(own) && std::ranges::any_of(others, covers);
  };
}

class PastOperation final : public AskingOperation {
 public:
  PastOperation(Caller caller, history::Query::Kind kind, const PastOptions& options)
      : AskingOperation{caller},
        session_{caller.session},
        query_{kind,
               *options.range,
               {options.at ? *options.at : *options.since,
                options.until.value_or(history::Ledger::never), options.by},
               options.even_changed,
               options.is_partial,
               options.cursor,
               options.keeps_created,
               options.restores_popped,
               make_queue_filter(service_)},
        writes_{kind == history::Query::Kind::undo && !options.is_dry_run},
        allows_stale_{options.allows_stale},
        lists_{options.lists} {}

  void ask() override {
    service_.world.submit(node::LocalPast{reply_to_, query_, writes_, allows_stale_});
  }

  // A page that is nearly full takes one more key, which may be as large and end with any value.
  std::size_t held_bytes() const override {
    const auto page_bytes = 2 * history::limits::page_bytes + service_.settings.value_bytes_max;
    return std::min(page_bytes / 3 * 4, service_.settings.budget().gathered_reply());
  }

  Step on_reply(node::LocalReply answer, Reply& reply) override {
    const auto* past = std::get_if<node::PastPage>(&answer);
    if (past == nullptr) return fail(reply, failure_of(answer));
    if (past->page && past->page->query_error &&
        past->page->query_error->kind == history::QueryError::Kind::bad_cursor) {
      return fail(reply, texts::invalid_cursor);
    }
    session_.written = std::max(session_.written, past->written);
    const auto lines = reports::past_json(*past, service_.world.status(), lists_);
    reply.array(lines.size());
    for (const auto& line : lines) reply.bulk(line);
    return Step::done;
  }

 private:
  Session& session_;
  const history::Query query_;
  const bool writes_;
  const bool allows_stale_;
  const bool lists_;
};

// This and the next two functions return an error text, or nothing.
std::string_view read_past_cursor(std::string_view text, core::Bytes& cursor) {
  if (text == "0") return {};
  if (text.empty() || text.size() % 2 != 0 || text.size() > 2 * past_cursor_bytes_max)
    return texts::invalid_cursor;
  for (; !text.empty(); text.remove_prefix(2)) {
    const auto byte = core::from_hex(text.substr(0, 2));
    if (!byte) return texts::invalid_cursor;
    cursor += static_cast<char>(*byte);
  }
  return {};
}

std::string_view read_past_value(const Request& request, std::size_t at, PastOptions& options) {
  const auto is = [&](const char* name) {
    return core::equals_ignoring_case(request.arguments[at - 1], name);
  };
  const auto& value = request.arguments[at];
  if ((is("key") || is("prefix")) && !options.range) {
    if (value.size() > core::limits::key_bytes_max) return texts::key_too_large;
    options.range = is("key") ? core::range_beginning(request.key(at))
                              : core::range_of_prefix(value, request.database);
    return {};
  }
  if (is("by")) {
    const auto id = core::from_hex(value).value_or(0);
    if (id == 0) return "ERR BY requires a member id, as shown by STARLING MEMBERS";
    if (options.by.size() == selected_members_max)
      return "ERR too many members; omit BY to select all of them";
    options.by.push_back({id});
    return {};
  }
  auto* const cut = is("at")            ? &options.at
                    : is("since")       ? &options.since
                    : is("until")       ? &options.until
                    : is("evenchanged") ? &options.even_changed
                                        : nullptr;
  if (cut == nullptr || *cut) return texts::syntax;
  const auto ms = parse_unsigned(value);
  if (!ms || *ms / 1000 >= history::Ledger::never.second) return texts::not_an_integer;
  *cut = core::Cut{*ms / 1000};
  return {};
}

std::string_view read_past_options(const Request& request, PastOptions& options) {
  const auto& words = request.arguments;
  auto wrong = read_past_cursor(words[2], options.cursor);
  for (std::size_t at = 3; at < words.size() && wrong.empty(); ++at) {
    const auto is = [&](const char* name) { return core::equals_ignoring_case(words[at], name); };
    auto* const flag = is("summary")       ? &options.is_summary
                       : is("partial")     ? &options.is_partial
                       : is("keepcreated") ? &options.keeps_created
                       : is("popped")      ? &options.restores_popped
                       : is("stale")       ? &options.allows_stale
                       : is("dryrun")      ? &options.is_dry_run
                       : is("list")        ? &options.lists
                                           : nullptr;
    if (flag != nullptr) {
      *flag = true;
    } else {
      wrong = ++at < words.size() ? read_past_value(request, at, options) : texts::syntax;
    }
  }
  if (!wrong.empty()) return wrong;
  if (options.until && options.until < options.since) return "ERR UNTIL is earlier than SINCE";
  if (options.even_changed && options.even_changed < options.until)
    return "ERR EVENCHANGED is earlier than UNTIL";
  return {};
}

std::unique_ptr<Operation> starling_past(Caller caller, Request& request, Reply& reply) {
  using enum history::Query::Kind;
  PastOptions options;
  if (const auto wrong = read_past_options(request, options); !wrong.empty())
    return refuse(reply, wrong);
  const bool is_for_undo = options.even_changed || options.is_partial || options.keeps_created ||
                           options.restores_popped || options.allows_stale || options.is_dry_run ||
                           options.lists;
  const bool is_for_period =
      options.since || options.until || !options.by.empty() || options.is_summary;
  if (is_for_undo || (options.at ? is_for_period : !options.since))
    return refuse(reply, texts::syntax);
  if (!options.range) options.range = core::range_of_prefix("", request.database);
  return std::make_unique<PastOperation>(caller,
                                         options.at           ? state
                                         : options.is_summary ? activity
                                                              : changes,
                                         options);
}

std::unique_ptr<Operation> starling_undo(Caller caller, Request& request, Reply& reply) {
  PastOptions options;
  if (const auto wrong = read_past_options(request, options); !wrong.empty())
    return refuse(reply, wrong);
  if (options.at || options.is_summary) return refuse(reply, texts::syntax);
  if (!options.since || !options.until || !options.range)
    return refuse(reply, "ERR an undo needs SINCE, UNTIL, and KEY or PREFIX");
  return std::make_unique<PastOperation>(caller, history::Query::Kind::undo, options);
}

}

Rows past_rows() {
  return {
      {"starling|past", -5, flag_admin | flag_operator | flags_steps, no_keys, "starling", "0.3.0",
       "Reads the history one page at a time: CURSOR (AT ms | SINCE ms [UNTIL ms] [BY id] "
       "[SUMMARY]) [KEY k | PREFIX p].",
       starling_past},
      {"starling|undo", -5, flag_admin | flag_operator | flags_steps, no_keys, "starling", "0.3.0",
       "Undoes changes one page at a time: CURSOR SINCE ms UNTIL ms [BY id] (KEY k | PREFIX p) "
       "[EVENCHANGED ms] [PARTIAL] [KEEPCREATED] [POPPED] [STALE] [DRYRUN] [LIST].",
       starling_undo},
  };
}

}
