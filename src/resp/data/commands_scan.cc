// Commands over many keys. Each call to the node covers a bounded part of the key space.

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "core/limits.h"
#include "resp/dispatch/commands.h"
#include "resp/dispatch/operations.h"
#include "resp/limits.h"
#include "resp/protocol/argument_reader.h"
#include "resp/protocol/glob.h"
#include "resp/protocol/texts.h"

namespace starling::resp::commands {
namespace {

struct ScanOptions {
  core::Range range;
  std::uint64_t cursor = 0;  // Where the range begins, if this node does not remember it.
  core::Bytes pattern = "*";
  std::size_t count = 10;
  std::optional<crdt::Type> type;  // None: any.
};

// What the steps of SCAN or KEYS have found so far.
struct MatchingKeys {
  std::vector<core::Bytes> keys;  // Decoded.
  std::size_t bytes = 0;
  std::size_t looked_at = 0;

  // Adds the scanned keys that match. If the matches take too long, it stops early and returns
  // false. The scan then continues at the next key, which becomes the begin of `scanned.rest`.
  bool add(node::Scanned& scanned, core::BytesView pattern) {
    looked_at += scanned.looked_at;
    std::size_t steps = 0;
    for (const auto& [encoded, type] : scanned.live) {
      if (steps > limits::match_steps_max) {
        scanned.rest.begin = encoded;
        return false;
      }
      auto key = core::decode_key(encoded);
      if (!key) continue;
      steps += pattern.size() * key->size();
      if (pattern != "*" && !matches_glob(pattern, *key)) continue;
      bytes += key->size() + sizeof(core::Bytes);
      keys.push_back(std::move(*key));
    }
    return true;
  }
};

// An operation that shows names of keys to a client.
class ListingOperation : public AskingOperation {
 protected:
  explicit ListingOperation(Caller caller) : AskingOperation{caller}, user_{caller.session.user} {}

  // The answer without the keys that the user may not read. Null: `answer` is now a refusal.
  node::Scanned* readable_part(node::LocalReply& answer) const {
    auto* const scanned = std::get_if<node::Scanned>(&answer);
    if (scanned == nullptr) return nullptr;
    if (user_ && !user_->readable.matches_all()) {
      std::erase_if(scanned->live, [this](const auto& one) {
        return !user_->readable.matches(core::decode_key(one.key).value_or(""));
      });
    }
    // The permissions come first. Otherwise the refusal would tell that a hidden key exists.
    const auto has_type = [](const node::ScannedKey& one) { return one.type != crdt::Type::none; };
    if (std::ranges::all_of(scanned->live, has_type)) return scanned;
    answer = node::Refused{.why = node::Refusal::expired_early};
    return nullptr;
  }

 private:
  const SharedUser user_;
};

class ScanOperation final : public ListingOperation {
 public:
  ScanOperation(Caller caller, ScanOptions options)
      : ListingOperation{caller}, options_{std::move(options)} {}

  void ask() override {
    const auto left = options_.count - std::min(options_.count, found_.keys.size());
    ask_scan(options_.range, std::max<std::size_t>(left, 1), std::exchange(options_.cursor, 0));
  }

  std::size_t held_bytes() const override { return held_by_scan(found_.bytes); }

  Step on_reply(node::LocalReply answer, Reply& reply) override {
    auto* scanned = readable_part(answer);
    if (scanned == nullptr) return fail(reply, failure_of(answer));
    if (options_.type) {
      std::erase_if(scanned->live, [&](const auto& key) { return key.type != *options_.type; });
    }
    const bool was_slow = !found_.add(*scanned, options_.pattern);
    auto& rest = scanned->rest;
    // Other nodes can go on only at the begin of a leaf. One leaf may cover many deleted records
    // that are not purged yet.
    const bool is_enough = found_.keys.size() >= options_.count ||
                           found_.bytes >= scan_step_bytes ||
                           found_.looked_at >= limits::scan_looked_at_max;
    const bool may_stop = scanned->cursor != 0 || found_.looked_at >= limits::scan_in_leaf_max;
    if (!rest.is_empty() && !was_slow && !(is_enough && may_stop)) {
      options_.range = std::move(rest);
      return Step::ask;
    }
    std::uint64_t cursor = 0;
    if (!rest.is_empty()) {
      const bool is_known_elsewhere = scanned->cursor != 0 && !was_slow;
      cursor = is_known_elsewhere ? scanned->cursor : service_.cursors.remember(rest);
      service_.cursors.remember(cursor, std::move(rest));
    }
    reply.array(2);
    reply.bulk(std::to_string(cursor));
    reply.bulks(found_.keys);
    return Step::done;
  }

 private:
  ScanOptions options_;
  MatchingKeys found_;
};

class KeysOperation final : public ListingOperation {
 public:
  KeysOperation(Caller caller, core::Bytes pattern)
      : ListingOperation{caller},
        pattern_{std::move(pattern)},
        rest_{core::range_of_prefix(literal_prefix(pattern_), caller.session.database)} {}

  void ask() override { ask_scan(rest_, core::limits::scan_records_max); }

  std::size_t held_bytes() const override { return held_by_scan(found_.bytes); }

  Step on_reply(node::LocalReply answer, Reply& reply) override {
    auto* scanned = readable_part(answer);
    if (scanned == nullptr) return fail(reply, failure_of(answer));
    found_.add(*scanned, pattern_);
    if (found_.looked_at > limits::keys_looked_at_max ||
        found_.bytes > service_.settings.reply_bytes_max()) {
      return fail(reply, "ERR there are too many keys for KEYS; use SCAN");
    }
    rest_ = std::move(scanned->rest);
    if (!rest_.is_empty()) return Step::ask;
    reply.bulks(found_.keys);
    return Step::done;
  }

 private:
  core::Bytes pattern_;
  core::Range rest_;
  MatchingKeys found_;
};

// Deletes every key of a range, in batches. The tombstones replicate like those of any other
// delete.
class FlushOperation final : public AskingOperation {
 public:
  FlushOperation(Caller caller, core::Range range)
      : AskingOperation{caller}, ack_{caller.session.ack}, rest_{std::move(range)} {}

  // Alternates between listing keys and deleting them.
  void ask() override {
    found_.empty() && !rest_.is_empty() ? ask_scan(rest_, batch_keys) : erase();
  }

  std::size_t held_bytes() const override { return held_by_scan(bytes_); }

  Step on_reply(node::LocalReply answer, Reply& reply) override {
    if (auto* scanned = std::get_if<node::Scanned>(&answer)) {
      rest_ = std::move(scanned->rest);
      for (auto& [key, type] : scanned->live) {
        bytes_ += key.size() + sizeof(key);
        found_.push_back(std::move(key));
      }
    } else if (!std::holds_alternative<node::Answer>(answer)) {
      return fail(reply, failure_of(answer));
    }
    if (!found_.empty() || !rest_.is_empty() || must_confirm_) return Step::ask;
    reply.ok();
    return Step::done;
  }

 private:
  static constexpr std::size_t batch_keys = 512;

  void erase() {
    node::LocalCall call;
    call.reply_to = reply_to_;
    call.is_write = true;
    call.needs_space = false;
    call.ack = ack_;
    must_confirm_ = false;
    call.keys = std::exchange(found_, {});
    bytes_ = 0;
    call.want = ports::Want::heads;
    call.body = [keys = call.keys](node::RecordAccess& records) {
      for (const auto& key : keys) records.erase(key);
      return core::Bytes{};
    };
    service_.world.submit(std::move(call));
  }

  const node::Ack ack_;
  // Even if it finds no key, the reply confirms the deletes of an earlier attempt.
  bool must_confirm_ = node::needs_second_host(ack_);
  core::Range rest_;
  std::vector<core::Bytes> found_;
  std::size_t bytes_ = 0;  // Of these.
};

// Chooses among the keys that follow those from which the last call chose. So repeated calls go
// through the whole database, and each reads only a few records.
class RandomKeyOperation final : public ListingOperation {
 public:
  explicit RandomKeyOperation(Caller caller)
      : ListingOperation{caller},
        all_{core::range_of_prefix({}, caller.session.database)},
        from_{service_.random_keys_from[caller.session.database]},
        rest_{std::max(from_, all_.begin), all_.end},
        may_wrap_{rest_.begin != all_.begin} {}

  void ask() override { ask_scan(rest_, candidates); }

  std::size_t held_bytes() const override { return held_by_scan(0); }

  Step on_reply(node::LocalReply answer, Reply& reply) override {
    auto* scanned = readable_part(answer);
    if (scanned == nullptr) return fail(reply, failure_of(answer));
    rest_ = std::move(scanned->rest);
    const auto& live = scanned->live;
    if (live.empty() && rest_.is_empty() && std::exchange(may_wrap_, false)) rest_ = all_;
    if (live.empty() && !rest_.is_empty()) return Step::ask;
    from_ = rest_.is_empty() ? core::Bytes{} : rest_.begin;
    if (live.empty()) {
      reply.null();
    } else {
      reply.bulk(core::decode_key(live[service_.dice.below(live.size())].key).value_or(""));
    }
    return Step::done;
  }

 private:
  static constexpr std::size_t candidates = 32;

  const core::Range all_;
  core::Bytes& from_;
  core::Range rest_;
  bool may_wrap_;  // The keys before the first `rest_` are still to be scanned.
};

crdt::Type type_named(core::BytesView name) {
  using enum crdt::Type;
  for (const auto each : {string, hash, set, zset, list, stream}) {
    if (core::equals_ignoring_case(name, crdt::name_of(each))) return each;
  }
  return none;
}

// None: an error has been written.
std::optional<ScanOptions> parse_scan(const Request& request, const Cursors& cursors,
                                      Reply& reply) {
  ArgumentReader in{request.arguments, 1};
  const auto cursor = in.number(0, UINT64_MAX, texts::invalid_cursor);
  in.require(in.remaining() % 2 == 0);
  ScanOptions options;
  while (in.has_more()) {
    if (in.accept("match")) {
      options.pattern = in.next();
      in.require(options.pattern.size() <= limits::pattern_bytes_max, texts::pattern_too_long);
    } else if (in.accept("count")) {
      const auto count = in.integer();
      in.require(count >= 1);
      options.count = std::min(static_cast<std::size_t>(count), core::limits::scan_records_max);
    } else if (in.accept("type")) {
      options.type = type_named(in.next());
    } else {
      in.fail();
    }
  }
  if (in.has_failed()) return reply_error(reply, in.error());
  options.range = core::range_of_prefix(literal_prefix(options.pattern), request.database);
  if (const auto rest = cursors.find(cursor)) {
    options.range.begin = std::clamp(rest->begin, options.range.begin, options.range.end);
  } else {
    options.cursor = cursor;
  }
  return options;
}

// ---- in scripts ---------------------------------------------------------------------------------

// Adds the next page to `found`, and moves the range behind it. False: the command cannot go on.
bool add_key_page(DataCall& call, ScanOptions& options, std::vector<core::Bytes>& found) {
  constexpr std::size_t count_least = 100;  // Each page takes a slot among the cursors.
  // The permissions come first. Otherwise the end of a page would tell whether a hidden key
  // matches.
  const auto may_match = [user = call.request.user](core::BytesView pattern, core::BytesView key) {
    const auto name = core::decode_key(key).value_or("");
    auto steps = limits::match_steps_free + 4 * key.size();
    return (!user || user->readable.matches(name)) &&
           matches_glob_within(pattern, name, steps).value_or(true);
  };
  auto page = call.records.list_keys(
      {options.range, options.pattern, may_match, std::max(options.count, count_least)});
  if (!page) return false;
  if (page->has_too_many) {
    call.is_stopped = true;
    call.reply.error(
        "ERR the script lists too many keys, so nothing was changed; call SCAN from the client, or "
        "run one SCAN step per script");
    return false;
  }
  for (auto& key : page->keys) found.push_back(std::move(key));
  options.range.begin = std::move(page->end);
  return true;
}

// A run with cache misses takes each match for a key, so that the script finds what else it needs.
void reply_existing(DataCall& call, const ScanOptions& options,
                    const std::vector<core::Bytes>& found) {
  std::vector<core::Bytes> names;
  for (const auto& key : found) {
    auto name = core::decode_key(key).value_or("");
    std::size_t steps_left = SIZE_MAX;
    const bool matches = matches_glob_within(options.pattern, name, steps_left) == true;
    const auto steps = SIZE_MAX - steps_left + limits::match_steps_free + key.size();
    if (!call.records.spend(steps / limits::match_steps_per_work)) break;
    if (!matches || (call.request.user && !call.request.user->readable.matches(name))) continue;
    const auto type = call.records.describe(key).type;
    const bool is_wanted = type != crdt::Type::none && type == options.type.value_or(type);
    if (is_wanted || call.records.has_cache_misses()) names.push_back(std::move(name));
  }
  call.reply.bulks(names);
}

void keys_in_script(DataCall& call) {
  const auto& pattern = call.argument(1);
  if (pattern.size() > limits::pattern_bytes_max) return call.reply.error(texts::pattern_too_long);
  ScanOptions options{
      .range = core::range_of_prefix(literal_prefix(pattern), call.request.database),
      .pattern = pattern,
      .count = core::limits::call_records_max,
      .type = {}};
  std::vector<core::Bytes> found;
  while (!options.range.is_empty()) {
    if (!add_key_page(call, options, found)) return;
  }
  reply_existing(call, options, found);
}

}

void scan_in_script(DataCall& call) {
  if (!call.request.command->has(flag_has_cursor)) return keys_in_script(call);
  auto options = parse_scan(call.request, call.service.cursors, call.reply);
  if (!options) return;
  const auto& rest = options->range;
  std::vector<core::Bytes> found;
  if (!rest.is_empty() && !add_key_page(call, *options, found)) return;
  call.reply.array(2);
  call.reply.bulk(std::to_string(rest.is_empty() ? 0 : call.service.cursors.remember(rest)));
  reply_existing(call, *options, found);
}

std::unique_ptr<Operation> scan(Caller caller, Request& request, Reply& reply) {
  auto options = parse_scan(request, caller.service.cursors, reply);
  if (!options) return nullptr;
  if (options->type == crdt::Type::none) {  // No key has the type that TYPE names.
    reply.array(2);
    reply.bulk("0");
    reply.array(0);
    return nullptr;
  }
  return std::make_unique<ScanOperation>(caller, *std::move(options));
}

std::unique_ptr<Operation> keys(Caller caller, Request& request, Reply& reply) {
  if (request.arguments[1].size() > limits::pattern_bytes_max) {
    return refuse(reply, texts::pattern_too_long);
  }
  return std::make_unique<KeysOperation>(caller, std::move(request.arguments[1]));
}

std::unique_ptr<Operation> randomkey(Caller caller, Request&, Reply&) {
  return std::make_unique<RandomKeyOperation>(caller);
}

std::unique_ptr<Operation> flush(Caller caller, Request& request, Reply& reply, bool is_one) {
  ArgumentReader in{request.arguments, 1};
  if (in.has_more() && !in.accept_last("sync") && !in.accept_last("async"))
    return refuse(reply, texts::syntax);
  // On a satellite, this is a local database, so no other host loses anything.
  if (!caller.service.settings.allow_flush && !caller.service.is_satellite) {
    if (!is_one)
      return refuse(reply, "ERR FLUSHALL is disabled; set resp.allow_flush to enable it");
    if (caller.service.world.status().max_ttl_seconds[request.database] == 0) {
      return refuse(reply,
                    "ERR FLUSHDB is disabled in a database without a maximum TTL; see starling kv "
                    "max-ttl --help, or set resp.allow_flush");
    }
  }
  return std::make_unique<FlushOperation>(
      caller, is_one ? core::range_of_prefix({}, request.database) : core::all_databases());
}

std::unique_ptr<Operation> flushall(Caller caller, Request& request, Reply& reply) {
  return flush(caller, request, reply, false);
}

std::unique_ptr<Operation> flushdb(Caller caller, Request& request, Reply& reply) {
  return flush(caller, request, reply, true);
}

Rows scan_rows() {
  return {
      {"scan", -2,
       flag_readonly | flags_steps | flag_in_scripts | flag_lists_keys | flag_has_cursor, no_keys,
       "generic", "2.8.0",
       "Returns a batch of keys and a cursor for the next call. Options: MATCH COUNT TYPE.", scan},
      {"keys", 2, flag_readonly | flags_steps | flag_in_scripts | flag_lists_keys, no_keys,
       "generic", "1.0.0",
       "Returns all keys that match a pattern; fails if there are too many keys.", keys},
      {"randomkey", 1, flag_readonly | flags_steps, no_keys, "generic", "1.0.0",
       "Returns an arbitrary key. Repeated calls return keys from across the database.", randomkey},
      {"flushall", -1, flag_write | flags_steps, no_keys, "server", "1.0.0",
       "Deletes every key in every database, on all nodes. Requires allow_flush.", flushall},
      {"flushdb", -1, flag_write | flags_steps, no_keys, "server", "1.0.0",
       "Deletes every key in the selected database, on all nodes. Requires allow_flush unless the "
       "database has a maximum TTL.",
       flushdb},
  };
}

}
