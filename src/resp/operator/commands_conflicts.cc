// STARLING CONFLICTS: the journal of writes that lost against a write which had not seen them.
//
//   LIST [PREFIX p] [SINCE ms] [COUNT n] [AFTER cursor]   the newest first
//   SHOW key [ELEMENT name] [AFTER cursor]                with their values
//   RESTORE key [ELEMENT name] [VALUE v]                  writes the newest one again, or v
//   TEST precedent [AFTER cursor]                         those that it would decide differently
//
// A key stands for its elements, too. A precedent is written as reports::precedent_text gives it.
// The reply is an array: JSON texts, the summary, and the cursor after which the journal continues,
// which is empty at its end.
//
// A client that may not read the history can only LIST, and sees no names of elements.

#include <algorithm>
#include <array>
#include <chrono>
#include <utility>
#include <vector>

#include "core/limits.h"
#include "replica/write/rewrite.h"
#include "reports/combine.h"
#include "reports/element_texts.h"
#include "reports/kept_json.h"
#include "reports/precedent_json.h"
#include "resp/dispatch/commands.h"
#include "resp/dispatch/operations.h"
#include "resp/limits.h"
#include "resp/protocol/argument_reader.h"
#include "resp/protocol/numbers.h"
#include "resp/protocol/texts.h"

namespace starling::resp::commands {
namespace {

// A position in the journal contains the name of an element, and a client that could choose
// positions could search for such names. So if values are hidden, the position stays in the
// session, and this cursor stands for it.
constexpr core::BytesView session_cursor = "next";

struct ConflictOptions {
  core::Range range = core::all_keys();
  std::optional<core::Bytes> element;  // Only the element with this name or label.
  core::Hlc since{};                   // Found at this time or later.
  core::Bytes after;
  std::size_t shown_max = limits::diff_entries_default;
  ports::Want want = ports::Want::heads;
  reports::Values values = reports::Values::hidden;
  bool restores = false;
  std::optional<core::Bytes> value;              // Written instead of the lost one.
  std::optional<policy::Precedent> precedent{};  // To be tested.
};

// The record of the element with `value`, as a user has typed it. None: it takes no such value.
std::optional<core::Record> element_with(const ports::Kept& lost, core::BytesView name,
                                         core::BytesView value) {
  const auto key = core::split_element(lost.key);
  if (key.is_share || key.kind == core::Kind::member || key.kind == core::Kind::entry)
    return std::nullopt;
  core::Bytes payload{value};
  if (key.kind == core::Kind::scored) {
    const auto score = parse_double(value);
    if (!score) return std::nullopt;
    payload = crdt::encode_score(*score);
  }
  const auto& stamp = lost.record.head.stamp;
  auto generation = crdt::split_value(key, lost.record.value).generation;
  if (generation == core::Generation{}) generation.id.hlc = stamp.hlc;  // The loser has no value.
  return core::Record{{.stamp = stamp, .expiry_ms = generation.deadline_ms},
                      crdt::element_value(generation, name, payload)};
}

constexpr std::string_view has_expired_since = "the lost value has expired";
constexpr std::string_view has_other_type = "the key now has a different type; delete it first";

// Writes a value that the user has given in place of the lost one. The key and the element keep
// their current TTLs. Returns why the value was not written; empty: it was.
core::Bytes write_given(node::RecordAccess& records, const ports::Kept& given) {
  const auto base = core::key_for_users(given.key);
  const auto state = records.describe(base);
  if (!core::is_element(given.key)) {
    records.put(base, given.record.value, state.expiry_ms);
    return {};
  }
  const auto key = core::split_element(given.key);
  const auto type = crdt::type_of(key.kind);
  if (state.type != type && state.type != crdt::Type::none) return core::Bytes{has_other_type};
  const auto name = crdt::name_of(key, given.record.value);
  replica::Element element{name, crdt::split_value(key, given.record.value).payload};
  if (type == crdt::Type::zset) element.score = crdt::decode_score(element.value);
  auto& collection = records.collection(base);
  if (const auto present = collection.find(type, name)) element.expiry_ms = present->expiry_ms;
  collection.put(type, element);
  return {};
}

// Whether clients now read a value in which the rule has merged the lost string with others.
bool is_merged(node::RecordAccess& records, const ports::Kept& lost,
               const core::ConflictRule& rule) {
  const auto alone = reports::merge_of(rule, std::array{&lost.record});
  if (!alone || !records.collection(lost.key).generations().is_of_sibling(lost.record.head.stamp))
    return false;
  const auto* const current = records.get(lost.key);
  if (current == nullptr || current->value == lost.record.value || current->value == *alone)
    return false;
  // Clients read the winner if it includes the lost value, but also if the two are too large.
  return current->head.value_hash != lost.winner.head.value_hash ||
         reports::merge_of(rule, std::array{current, &lost.record}).has_value();
}

// Returns why a lost element must not be restored because of its key's TTL; empty: it may be.
std::string_view check_key_ttl(node::RecordAccess& records, const ports::Kept& lost) {
  if (!core::is_element(lost.key) || core::is_ttl_record(lost.key) || lost.record.head.tombstone)
    return {};
  using enum replica::Generations::FormerTtl;
  const auto key = core::split_element(lost.key);
  const auto ttl = records.collection(key.base).generations().former_ttl_of(key, lost.record);
  if (ttl == expired) return has_expired_since;
  // A write made after the expiry comes from a host on which the key did not have that TTL.
  const bool is_late = lost.winner.head.is_expired(lost.record.head.made().hlc.ms());
  if (ttl == none_or_running || is_late) return {};
  return "the lost write is older than the tombstone window, so its key's TTL is no longer known; "
         "if you still want the value, write it with a Redis client";
}

// Returns why the record was not written; empty: it was.
core::Bytes restore_lost(node::RecordAccess& records, const ports::Kept& lost,
                         const std::optional<core::ConflictRule>& rule) {
  if (const auto refusal = check_key_ttl(records, lost); !refusal.empty())
    return core::Bytes{refusal};
  if (rule && is_merged(records, lost, *rule)) {
    return "a conflict rule merges this write with others, and restoring it alone would discard "
           "them; to replace the value anyway, give the new one with --value";
  }
  const auto base = core::key_for_users(lost.key);
  std::optional<core::Record> string;
  if (const auto* found = core::is_share(lost.key) ? records.get(base) : nullptr) string = *found;
  switch (replica::rewrite(records.collection(base), lost.key, lost.record,
                           string ? &*string : nullptr)) {
    case replica::Rewritten::other_type:
      return core::Bytes{has_other_type};
    case replica::Rewritten::no_number:
      return "the increments cannot be added to the current value; write a number first";
    case replica::Rewritten::done:
      break;
  }
  return {};
}

core::ConflictRules rules_in(const node::Status& status) {
  if (!status.conflict_rules) return {{}, reports::combine};
  return {status.conflict_rules->by_prefix, reports::combine};
}

class ConflictsOperation final : public AskingOperation {
 public:
  ConflictsOperation(Caller caller, ConflictOptions options)
      : AskingOperation{caller},
        session_position_{caller.session.conflicts_position},
        ack_{caller.session.ack},
        options_{std::move(options)},
        names_{reports::names_of(service_.world.status())},
        rules_{rules_in(service_.world.status())},
        from_{options_.after} {
    const auto kept_ms = std::chrono::milliseconds{limits::conflicts_kept_for}.count();
    const auto oldest_ms = now().ms() - std::min(now().ms(), static_cast<std::uint64_t>(kept_ms));
    since_ = std::max(options_.since, core::Hlc::from_ms(oldest_ms));
  }

  void ask() override {
    if (lost_) return restore();
    // With a filter a few more than wanted may be shown, so that a step need not stop at a single
    // row.
    constexpr std::size_t rows_min = 256;
    const bool is_filtered = options_.range != core::all_keys() || options_.since != core::Hlc{};
    const auto left = std::max(options_.shown_max - lines_.size(), is_filtered ? rows_min : 1);
    service_.world.submit(node::LocalConflicts{reply_to_, from_, left, options_.want});
  }

  std::size_t held_bytes() const override { return bytes_; }

  Step on_reply(node::LocalReply answer, Reply& reply) override {
    if (const auto* written = std::get_if<node::Answer>(&answer)) {
      summary_.failure = written->bytes;
      summary_.restored = summary_.failure.empty();
      if (!verdict_ || !summary_.restored) return finish(reply);
      summary_.rules = verdict_->rules;
      service_.administration.carry_out(
          {{}, [](const node::LocalReply&) {}},
          DocumentRequest{policy::Action::decide, reports::verdict_text(*verdict_)});
      return finish(reply);
    }
    auto* listing = std::get_if<node::KeptListing>(&answer);
    if (listing == nullptr) return fail(reply, failure_of(answer));
    for (auto& conflict : listing->records) {
      if (!is_meant(conflict.key) || conflict.found < since_) continue;
      if (options_.precedent && !would_change(conflict)) continue;
      lines_.push_back(reports::conflict_json(conflict, names_, now(), options_.values));
      bytes_ += lines_.back().size();
      if (bytes_ > service_.settings.reply_bytes_max()) {
        return fail(reply, texts::reply_too_large);
      }
      if (!options_.restores) continue;
      lost_ = std::move(conflict);
      return may_restore() ? Step::ask : finish(reply);
    }
    from_ = std::move(listing->rest);
    const bool is_enough =
        lines_.size() >= options_.shown_max || 2 * bytes_ >= service_.settings.reply_bytes_max();
    return from_.empty() || is_enough ? finish(reply) : Step::ask;
  }

 private:
  bool is_meant(core::BytesView key) const {
    if (!core::is_element(key)) return !options_.element && options_.range.contains(key);
    const auto found = core::split_element(key);
    if (options_.precedent || !options_.range.contains(found.base)) return false;
    if (!options_.element) return true;
    if (found.kind == core::Kind::item || found.kind == core::Kind::entry) {
      return options_.element ==
             reports::element_label(crdt::type_of(found.kind), crdt::name_of(found, {}), names_);
    }
    return found.element == crdt::element_key(found.base, found.kind, *options_.element);
  }

  // Whether the key would have read differently under the precedent.
  bool would_change(const ports::Kept& conflict) {
    if (conflict.winner.is_bare || conflict.record.is_bare) {
      ++summary_.unknown;
      return false;
    }
    ++summary_.tested;
    const core::Record* const writes[] = {&conflict.winner, &conflict.record};
    const auto* const rule = rules_.rule_for(conflict.key);
    const auto read = [&](const core::ConflictRule& one) {
      if (one.kind == core::ConflictRule::Kind::latest) {
        const auto& winner = conflict.winner;
        return winner.head.tombstone ? std::nullopt : std::optional{winner.value};
      }
      const auto record = rules_.read(one, writes, conflict.found.ms());
      return record ? std::optional{record->value} : std::nullopt;
    };
    return read(rule == nullptr ? core::ConflictRule{} : *rule) != read(options_.precedent->rule);
  }

  bool may_restore() {
    if (options_.value) return !core::is_element(lost_->key) || set_value_of_element();
    const auto& loser = lost_->record;
    if (loser.is_bare)
      summary_.failure = "the lost value was unreadable when the conflict was recorded";
    if (!loser.head.tombstone && loser.head.is_expired(now().ms()))
      summary_.failure = has_expired_since;
    if (summary_.failure.empty() && !is_loser_well_formed()) {
      summary_.failure = "the lost value is damaged";
    }
    return summary_.failure.empty();
  }

  bool is_loser_well_formed() const {
    return !core::is_element(lost_->key) ||
           crdt::is_well_formed(core::split_element(lost_->key), lost_->record);
  }

  bool set_value_of_element() {
    const auto key = core::split_element(lost_->key);
    const auto name = options_.element && key.kind != core::Kind::item
                          ? *options_.element
                          : crdt::name_of(key, lost_->record.value);
    const auto record = element_with(*lost_, name, *options_.value);
    if (record) lost_->record = *record;
    if (record && is_loser_well_formed()) return true;
    summary_.failure =
        "a replacement value can be given only for a hash field, a list item or a sorted set score";
    return false;
  }

  void restore() {
    const bool is_element = core::is_element(lost_->key);
    std::optional<core::ConflictRule> rule;
    if (!is_element) {
      choose_string();
      if (const auto* const found = rules_.rule_for(lost_->key)) rule = *found;
    }
    node::LocalCall call;
    call.reply_to = reply_to_;
    call.is_write = true;
    call.may_run_again = true;
    call.ack = ack_;
    call.keys = {core::Bytes{core::key_for_users(lost_->key)}};
    call.want = is_element || rule ? ports::Want::values : ports::Want::heads;
    call.body = [lost = *std::move(lost_), rule = std::move(rule),
                 is_given = options_.value.has_value()](node::RecordAccess& records) {
      if (!core::is_element(lost.key) && records.describe(lost.key).type > crdt::Type::string)
        return core::Bytes{has_other_type};
      return is_given ? write_given(records, lost) : restore_lost(records, lost, rule);
    };
    service_.world.submit(std::move(call));
  }

  void choose_string() {
    auto& loser = lost_->record;
    auto chosen = options_.value;
    if (!chosen && !loser.head.tombstone) chosen = loser.value;
    verdict_ = reports::verdict_on(*lost_, chosen);
    if (options_.value) loser.value = *options_.value;
  }

  Step finish(Reply& reply) {
    summary_.shown = lines_.size();
    summary_.more = !from_.empty();
    reply.array(lines_.size() + 2);
    for (const auto& line : lines_) reply.bulk(line);
    reply.bulk(reports::conflict_summary_json(summary_));
    if (options_.values == reports::Values::hidden) {
      session_position_ = from_;
      reply.bulk(from_.empty() ? core::BytesView{} : session_cursor);
    } else {
      reply.bulk(from_);
    }
    return Step::done;
  }

  core::Bytes& session_position_;
  const node::Ack ack_;
  const ConflictOptions options_;
  const reports::MemberNames names_;
  const core::ConflictRules rules_;
  api::ConflictSummary summary_;
  std::vector<std::string> lines_;
  std::size_t bytes_ = 0;
  core::Bytes from_;
  core::Hlc since_;
  std::optional<ports::Kept> lost_;         // To be written again.
  std::optional<policy::Verdict> verdict_;  // None for an element: rules are for strings.
};

// Reads [PREFIX p] [SINCE ms] [COUNT n] [AFTER cursor].
void read_list(ArgumentReader& in, core::Space database, ConflictOptions& options) {
  while (in.has_more()) {
    if (in.accept("prefix")) {
      options.range = core::range_of_prefix(in.key(), database);
    } else if (in.accept("after")) {
      options.after = in.next();
    } else if (in.accept("since")) {
      options.since = core::Hlc::from_ms(in.number(0, core::Hlc::ms_max));
    } else if (in.accept("count")) {
      options.shown_max = std::min<std::size_t>(in.number(1), limits::diff_entries_max);
    } else {
      in.fail();
    }
  }
}

void read_precedent(ArgumentReader& in, ConflictOptions& options) {
  options.precedent = reports::parse_precedent(in.next());
  if (!options.precedent) return in.fail();
  if (in.accept("after")) options.after = in.next();
  options.range = core::range_of_prefix(options.precedent->prefix, options.precedent->database);
  options.want = ports::Want::values;
}

void read_key(ArgumentReader& in, core::Space database, ConflictOptions& options) {
  const auto& name = in.next();
  while (in.has_more()) {
    if (in.accept("after")) {
      options.after = in.next();
    } else if (in.accept("element")) {
      options.element = in.next();
    } else if (options.restores && in.accept("value")) {
      options.value = in.next();
    } else {
      in.fail();
    }
  }
  if (name.size() > core::limits::key_bytes_max) return in.fail(texts::key_too_large);
  const auto key = core::encode_key(name, database);
  options.range = {key, key + '\0'};
  options.want = ports::Want::values;
}

}

std::unique_ptr<Operation> starling_conflicts(Caller caller, Request& request, Reply& reply) {
  ArgumentReader in{request.arguments, 2};
  ConflictOptions options;
  options.values = values_for(caller);
  if (in.accept("test", 1)) {
    read_precedent(in, options);
  } else if (in.accept("list")) {
    read_list(in, request.database, options);
  } else if (in.accept("show") || in.accept_flag("restore", options.restores)) {
    read_key(in, request.database, options);
  }
  if (!in.finish()) return refuse(reply, in.error());
  if (options.values == reports::Values::hidden) {
    if (options.want == ports::Want::values) return refuse(reply, texts::values_for_operators);
    if (!options.after.empty()) {
      const auto& position = caller.session.conflicts_position;
      if (options.after != session_cursor || position.empty())
        return refuse(reply, texts::invalid_cursor);
      options.after = position;
    }
  }
  return std::make_unique<ConflictsOperation>(caller, std::move(options));
}

Rows conflicts_rows() {
  return {
      {"starling|conflicts", -3, flag_admin | flags_steps, no_keys, "starling", "0.1.0",
       "Inspects and restores writes that lost a conflict: LIST [PREFIX p] [SINCE ms] [COUNT n] "
       "[AFTER c], SHOW key [ELEMENT e], RESTORE key [ELEMENT e] [VALUE v], TEST rule. "
       "All but LIST are for operators.",
       starling_conflicts},
  };
}

}
