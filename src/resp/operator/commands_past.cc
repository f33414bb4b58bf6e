// STARLING PAST cursor AT ms [KEY k | PREFIX p]
// STARLING PAST cursor SINCE ms [UNTIL ms] [BY id]… [SUMMARY] [KEY k | PREFIX p]
// STARLING UNDO cursor SINCE ms UNTIL ms [BY id]… (KEY k | PREFIX p) [EVENCHANGED ms] [PARTIAL]
//                      [KEEPCREATED] [POPPED] [STALE] [DRYRUN] [LIST]
//
// Each call handles one page of the history of the selected database: reports/past_json.h. The
// cursor is 0 at the start and at the end, and holds all state. Times are rounded down to whole
// seconds.

#include <algorithm>

#include "core/limits.h"
#include "core/range.h"
#include "history/limits.h"
#include "reports/past_json.h"
#include "resp/dispatch/commands.h"
#include "resp/dispatch/operations.h"
#include "resp/protocol/argument_reader.h"
#include "resp/protocol/texts.h"
#include "text/encoding.h"

namespace starling::resp::commands {
namespace {

// Each version that a page reads is compared with each selected member.
constexpr std::size_t selected_members_max = 64;
// An escaped key and sub-key, and what is known of a large key.
constexpr std::size_t past_cursor_bytes_max =
    2 * (core::limits::key_bytes_max + core::limits::sub_key_bytes_max) + 4096;

struct PastOptions {
  history::Query query{};  // PastOperation fills in the kind, the range and the selection.
  std::optional<core::Cut> at, since, until;
  std::optional<core::Range> range;
  std::vector<core::NodeId> by;
  bool is_summary = false;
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
        call_{reply_to_, options.query, kind == history::Query::Kind::undo && !options.is_dry_run,
              options.allows_stale},
        lists_{options.lists} {
    call_.query.kind = kind;
    call_.query.range = *options.range;
    call_.query.selection = {options.at ? *options.at : *options.since,
                             options.until.value_or(history::Ledger::never), options.by};
    call_.query.is_popped_elsewhere = make_queue_filter(service_);
    call_.query.receives_uploads = service_.world.upload_filter(call_.query.range);
  }

  void ask() override { service_.world.submit(call_); }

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
    reply.bulks(reports::past_json(*past, service_.world.status(), lists_));
    return Step::done;
  }

 private:
  Session& session_;
  node::LocalPast call_;
  const bool lists_;
};

void read_past_cursor(ArgumentReader& in, core::Bytes& cursor) {
  const auto& digits = in.next();
  if (digits == "0") return;
  if (digits.size() <= 2 * past_cursor_bytes_max) cursor = text::from_hex(digits).value_or("");
  in.require(!cursor.empty(), texts::invalid_cursor);
}

void read_cut(ArgumentReader& in, std::optional<core::Cut>& cut) {
  in.require(!cut);  // Each time may be given only once.
  cut = core::Cut{in.number() / 1000};
  in.require(cut->second < history::Ledger::never.second, texts::not_an_integer);
}

// Reads an option that has a value.
void read_past_value(ArgumentReader& in, core::Space database, PastOptions& options) {
  if (in.accept("at")) return read_cut(in, options.at);
  if (in.accept("since")) return read_cut(in, options.since);
  if (in.accept("until")) return read_cut(in, options.until);
  if (in.accept("evenchanged")) return read_cut(in, options.query.even_changed_until);
  if (!options.range && in.accept("key")) {
    options.range = core::range_beginning(core::encode_key(in.key(), database));
  } else if (!options.range && in.accept("prefix")) {
    options.range = core::range_of_prefix(in.key(), database);
  } else if (in.accept("by")) {
    const auto id = core::from_hex(in.next()).value_or(0);
    in.require(id != 0, "ERR BY requires a member id, as shown by STARLING MEMBERS");
    in.require(options.by.size() < selected_members_max,
               "ERR too many members; omit BY to select all of them");
    options.by.push_back({id});
  } else {
    in.fail();
  }
}

PastOptions read_past_options(ArgumentReader& in, core::Space database) {
  PastOptions options;
  read_past_cursor(in, options.query.cursor);
  while (in.has_more()) {
    if (in.accept_flag("summary", options.is_summary)) continue;
    if (in.accept_flag("partial", options.query.is_partial)) continue;
    if (in.accept_flag("keepcreated", options.query.keeps_created)) continue;
    if (in.accept_flag("popped", options.query.restores_popped)) continue;
    if (in.accept_flag("stale", options.allows_stale)) continue;
    if (in.accept_flag("dryrun", options.is_dry_run)) continue;
    if (in.accept_flag("list", options.lists)) continue;
    read_past_value(in, database, options);
  }
  if (options.until && options.until < options.since) in.fail("ERR UNTIL is earlier than SINCE");
  if (options.query.even_changed_until && options.query.even_changed_until < options.until)
    in.fail("ERR EVENCHANGED is earlier than UNTIL");
  return options;
}

std::unique_ptr<Operation> starling_past(Caller caller, Request& request, Reply& reply) {
  using enum history::Query::Kind;
  ArgumentReader in{request.arguments, 2};
  auto options = read_past_options(in, request.database);
  if (in.has_failed()) return refuse(reply, in.error());
  const bool is_for_undo = options.query.even_changed_until || options.query.is_partial ||
                           options.query.keeps_created || options.query.restores_popped ||
                           options.allows_stale || options.is_dry_run || options.lists;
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
  ArgumentReader in{request.arguments, 2};
  auto options = read_past_options(in, request.database);
  if (in.has_failed()) return refuse(reply, in.error());
  if (options.at || options.is_summary) return refuse(reply, texts::syntax);
  if (!options.since || !options.until || !options.range)
    return refuse(reply, "ERR an undo needs SINCE, UNTIL, and KEY or PREFIX");
  return std::make_unique<PastOperation>(caller, history::Query::Kind::undo, options);
}

}

Rows past_rows() {
  return {
      {"starling|past", -5, flags_administers, no_keys, "starling", "0.3.0",
       "Reads the history one page at a time: CURSOR (AT ms | SINCE ms [UNTIL ms] [BY id] "
       "[SUMMARY]) [KEY k | PREFIX p].",
       starling_past},
      {"starling|undo", -5, flags_administers, no_keys, "starling", "0.3.0",
       "Undoes changes one page at a time: CURSOR SINCE ms UNTIL ms [BY id] (KEY k | PREFIX p) "
       "[EVENCHANGED ms] [PARTIAL] [KEEPCREATED] [POPPED] [STALE] [DRYRUN] [LIST].",
       starling_undo},
  };
}

}
