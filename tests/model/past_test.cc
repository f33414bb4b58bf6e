// Plays for the model of a local history (past.md). Real replicas write, merge, sweep, purge and
// read.

#include "model/past.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdio>
#include <deque>
#include <map>
#include <string>
#include <utility>

#include "core/prng.h"
#include "merkle/hash.h"

namespace starling::model::past {
namespace {

using replica::Collection;
using types::Type;

// What clients read.
struct Contents {
  Type type = Type::none;
  std::uint64_t expiry_ms = 0;
  std::map<core::Bytes, std::pair<core::Bytes, std::uint64_t>> values{};  // With their own expiry.
  friend bool operator==(const Contents&, const Contents&) = default;
};

Contents contents_of(one_key::Host& host) {
  Contents found;
  host.call([&](Collection& key, replica::Transaction& transaction) {
    found = {key.state().type, key.state().expiry_ms};
    if (found.type == Type::string) {
      const auto& base = transaction.hold(host.key, ports::Want::values)->record;
      const bool is_live = !base.value.empty() && base.head.is_live(transaction.now_ms());
      const auto gain = key.gain().value_or(types::Decimal{});
      found.values[""].first = *types::sum_of(is_live ? base.value : "0", gain);
    } else if (found.type != Type::none) {
      key.each(found.type, {}, 0, [&](const replica::Element& one) {
        found.values[core::Bytes{one.name}] = {core::Bytes{one.value}, one.expiry_ms};
        return true;
      });
    }
  });
  return found;
}

// A new host with exactly these records.
struct Reader {
  Reader(Records records, core::Hlc at)
      : now{testing::noon_now.instant, {static_cast<std::int64_t>(at.ms())}} {
    const bool is_taken = host.take(std::move(records), true);
    STARLING_ASSERT(is_taken);
  }
  Contents contents() { return contents_of(host); }
  // Such a value is purged without a row.
  bool has_expiring_value() const {
    return std::ranges::any_of(host.tree(), [this](const ports::KeyedRecord& one) {
      return !core::is_ttl_record(one.key) &&
             one.record.head.expiry_ms > core::hlc_of(now.wall).ms();
    });
  }

  const core::Now now;
  one_key::Host host{0, now, 0};
};

class Hosts {
  core::Now now_ = testing::noon_now;
  std::ptrdiff_t settled_ = 0;

 public:
  Hosts(std::uint64_t seed, Rule left_out) : dice{seed} {
    for (std::size_t at = 0; at < 3; ++at) all.emplace_back(at, now_, left_out);
  }

  core::Hlc hlc() const { return core::hlc_of(now_.wall); }
  void pass(std::uint64_t ms) { now_ = testing::after(now_, std::chrono::milliseconds{ms}); }
  void pause() { pass(dice.chance(1, 2) ? 2 : 2 + dice.below(1500)); }
  core::Hlc next_cut() {
    pass(1000 - hlc().ms() % 1000);
    return hlc();
  }
  void call(std::size_t at, core::FunctionRef<void(Collection&)> command) {
    for (auto& one : all[at].host.call([&](Collection& key, auto&) { command(key); })) {
      written.push_back(std::move(one));
    }
  }
  // Stores a record as a write of this host.
  void write(std::size_t at, ports::KeyedRecord one) {
    one.record.head.value_hash = merkle::value_hash(one.record.value);
    all[at].take(written.emplace_back(std::move(one)));
  }
  // The host gets about this share of the unsettled records, in any order, perhaps once more.
  void deliver(std::size_t at, std::uint64_t percent = 100) {
    Records left{written.begin() + settled_, written.end()};
    for (; !left.empty(); left.pop_back()) {
      std::swap(left[dice.below(left.size())], left.back());
      if (dice.chance(percent, 100)) all[at].take(left.back());
    }
  }
  // All hosts get everything, and purge.
  void settle() {
    pass(2);
    for (std::size_t at = 0; at < all.size(); ++at) {
      deliver(at);
      all[at].host.on_complete(hlc());
      all[at].host.move_horizon(hlc());
    }
    settled_ = std::ssize(written);
  }

  core::Prng dice;
  Records written;
  std::deque<Recorder> all;
};

// One command for a key of this type. `dice` is a copy, because a call may run again.
void any_command(Collection& key, Type type, core::Prng dice, std::uint64_t now_ms) {
  const auto present = key.state().type;
  if (present != Type::none) type = present;
  const core::BytesView name = dice.chance(1, 2) ? "x" : "y";
  const auto text = std::to_string(1 + dice.below(1'000'000));
  const auto amount = *types::Decimal::parse(text);
  const auto expiry_ms = dice.chance(1, 4) ? 0 : now_ms + 1 + dice.below(3000);
  const auto act = dice.below(10);
  if (act < 2 && present != Type::none) return key.amend(expiry_ms);
  if (act == 2 && present != Type::none) return key.replace({{.tombstone = true}});
  if (type == Type::string) {
    return act < 8 ? key.add(amount) : key.replace({{.expiry_ms = act == 8 ? expiry_ms : 0}, text});
  }
  if (act == 3 && key.erase(type, name)) return;
  if (type == Type::set) return void(key.put(type, {name}));
  if (act == 4 && key.find(type, name)) return key.amend_field(name, expiry_ms);
  act < 8 ? void(key.put(type, {name, text})) : key.add_to_field(name, amount);
}

// Whether each host reads each cut as a host would that has got exactly the records up to there.
bool are_cuts_exact(std::uint64_t seed, Rule left_out) {
  constexpr std::array types{Type::hash, Type::string, Type::set};
  Hosts hosts{seed, left_out};
  auto& dice = hosts.dice;
  auto cut = core::cut_of(hosts.hlc());
  for (auto left = 2 + dice.below(10); left > 0; --left) {
    hosts.pause();
    const auto at = dice.below(3);
    const auto type = types[seed % 3 < 2 ? seed % 3 : dice.below(3)];
    const core::Prng choices{dice.next()};
    hosts.deliver(at, 60);
    hosts.call(at, [&](Collection& key) { any_command(key, type, choices, hosts.hlc().ms()); });
    if (dice.chance(1, 10)) hosts.settle();
  }
  hosts.pass(dice.below(5000));
  hosts.settle();
  for (++cut.second; core::end_of(cut) < hosts.hlc(); ++cut.second) {
    const auto end = core::end_of(cut);
    const auto is_made = [&](const core::RecordHead& head) { return head.made().hlc <= end; };
    auto received = hosts.written;
    std::erase_if(received, [&](const auto& one) { return !is_made(one.record.head); });
    Reader truth{std::move(received), end};
    if (truth.has_expiring_value()) continue;
    for (const auto& one : hosts.all) {
      if (Reader{one.newest(end, is_made), end}.contents() != truth.contents()) return false;
    }
  }
  return true;
}

constexpr std::size_t mistaken_host = 1;

// Undoes on the host `at` what the mistaken host has done to the hash after `since`.
void undo_hash(Hosts& hosts, std::size_t at, core::Hlc since, Rule left_out) {
  auto& recorder = hosts.all[at];
  const auto stays = [&](const core::RecordHead& head) {
    return head.made().hlc <= since || head.made().origin.value != mistaken_host + 1;
  };
  const auto is_old = [&](const core::RecordHead& head) { return head.made().hlc <= since; };
  const auto wanted = Reader{recorder.newest(since, stays), hosts.hlc()}.contents().values;
  // The key would have lived on, so the last EXPIRE that stays counts, in whichever generation. An
  // amended TTL record is from a creation.
  core::RecordHead ttl{.stamp = {since, {}}};
  ttl.expiry_ms = Reader{recorder.newest(since, is_old), since}.contents().expiry_ms;
  const auto is_command = [&](const auto& head) { return stays(head) && !head.is_amended(); };
  for (const auto& [place, record] : recorder.newest(since, is_command)) {
    if (core::is_ttl_record(place)) ttl = std::max(ttl, record.head);
  }
  const auto present = contents_of(recorder.host);
  const bool has_wrong_ttl = std::ranges::any_of(recorder.host.tree(), [&](const auto& one) {
    const auto& head = one.record.head;
    return core::is_ttl_record(one.key) && (!stays(head) || head.is_amended());
  });
  const bool sets_ttl =
      left_out != Rule::ttl_of_recreated || present.type == Type::none || has_wrong_ttl;
  hosts.call(at, [&](Collection& key) {
    for (const auto& one : wanted) {
      if (!std::ranges::contains(present.values, one)) {
        key.put(Type::hash, {one.first, one.second.first});
      }
    }
    for (const auto& [name, value] : present.values) {
      if (!wanted.contains(name)) key.erase(Type::hash, name);
    }
    if (sets_ttl && !wanted.empty() && key.state().expiry_ms != ttl.expiry_ms) {
      key.amend(ttl.expiry_ms);
    }
  });
}

// HSET, and sometimes a long EXPIRE, also on the one server that gets no mistakes.
void write_rightly(Hosts& hosts, std::size_t at, Contents& server) {
  const auto name = std::to_string(hosts.dice.below(3));
  const auto text = std::to_string(hosts.hlc().ms());
  const bool expires = hosts.dice.chance(1, 3);
  server.type = Type::hash;
  server.values[name].first = text;
  if (expires) server.expiry_ms = hosts.hlc().ms() + 3'600'000;
  hosts.call(at, [&](Collection& key) {
    key.put(Type::hash, {name, text});
    if (expires) key.amend(server.expiry_ms);
  });
}

void make_mistake(Hosts& hosts) {
  const auto name = std::to_string(hosts.dice.below(3));
  const auto act = hosts.dice.below(6);
  const auto expiry_ms = hosts.hlc().ms() + 1 + hosts.dice.below(2000);
  hosts.call(mistaken_host, [&](Collection& key) {
    if (act == 0 || key.state().type == Type::none) return void(key.put(Type::hash, {name, "bad"}));
    if (act == 1) return void(key.erase(Type::hash, name));
    act == 2 ? key.replace({{.tombstone = true}}) : key.amend(act == 3 ? 0 : expiry_ms);
  });
}

// Two hosts undo without hearing of each other. Then a further undo must write nothing.
bool is_undo_exact(std::uint64_t seed, Rule left_out) {
  Hosts hosts{seed, left_out};
  auto& dice = hosts.dice;
  Contents server;
  const auto play = [&](std::uint64_t commands, bool has_mistakes) {
    for (; commands > 0; --commands) {
      hosts.pause();
      const auto at = has_mistakes && dice.chance(2, 3) ? mistaken_host : 2 * dice.below(2);
      hosts.deliver(at);
      at == mistaken_host ? make_mistake(hosts) : write_rightly(hosts, at, server);
      if (dice.chance(1, 5)) hosts.settle();
    }
  };
  play(dice.below(4), false);
  const auto since = hosts.next_cut();
  play(1 + dice.below(7), true);
  for (const std::size_t at : {0, 2}) hosts.deliver(at);
  for (const std::size_t at : {0, 2}) {
    hosts.pause();
    undo_hash(hosts, at, since, left_out);
  }
  hosts.pass(3000);
  hosts.settle();
  const auto writes = hosts.written.size();
  undo_hash(hosts, 0, since, left_out);
  return hosts.written.size() == writes && std::ranges::all_of(hosts.all, [&](Recorder& one) {
           return contents_of(one.host) == server;
         });
}

types::Decimal number_in(const Contents& contents) {
  return *types::Decimal::parse(contents.values.empty() ? "0" : contents.values.at("").first);
}

// The sum of the increments after `since` that are no mistakes.
types::Decimal added_by_others(const Recorder& recorder, core::Hlc since) {
  struct Sums {
    types::Share then;
    types::Share last;
  };
  std::map<std::pair<core::Bytes, core::Stamp>, Sums> shares;
  for (const auto& [key, record] : recorder.versions(since)) {
    if (!core::is_share(key) || record.head.stamp.origin.value == mistaken_host + 1) continue;
    const auto share = *types::Share::decode(record.value);
    auto& [then, last] = shares[{key, record.head.stamp}];
    if (share.added_at <= since) then = types::join(then, share);
    last = types::join(last, share);
  }
  types::Decimal added;
  for (const auto& [share, sums] : shares) added = added + sums.last.sum - sums.then.sum;
  return added;
}

// As undo_hash(), for a counter. The new base record does not depend on later increments of others.
void undo_number(Hosts& hosts, std::size_t at, core::Hlc since, Rule left_out) {
  auto& recorder = hosts.all[at];
  const auto is_old = [&](const core::RecordHead& head) { return head.made().hlc <= since; };
  const auto then = Reader{recorder.newest(since, is_old), since}.contents();
  auto base = number_in(then) + added_by_others(recorder, since);
  const core::Stamp now{hosts.hlc(), {at + 1}};
  for (auto one : recorder.host.tree()) {
    if (!core::is_share(one.key)) continue;
    auto share = *types::Share::decode(one.record.value);
    const auto generation = core::split_element(one.key).generation();
    bool has_ended = false;
    hosts.call(at, [&](Collection& key) { has_ended = key.has_ended(generation); });
    const bool is_selected = one.record.head.stamp.origin.value == mistaken_host + 1;
    if (!is_selected && !has_ended) {
      base = base - share.gain();
    } else if (share.has_gain() && (is_selected || left_out != Rule::ended_shares)) {
      share.take_all();
      one.record.value = share.encode();
      one.record.head.amended = now;
      one.record.head.expiry_ms = share.record_expiry_ms(generation);
      hosts.write(at, std::move(one));
    }
  }
  hosts.write(at, {recorder.host.key, {{.stamp = now, .expiry_ms = then.expiry_ms}, base.text()}});
  if (left_out == Rule::ttl_of_shares) return;
  hosts.call(at, [&](Collection& key) { key.amend(then.expiry_ms); });
}

// Two hosts undo without hearing of each other, and go on counting.
bool is_sum_exact(std::uint64_t seed, Rule left_out) {
  Hosts hosts{seed, left_out};
  auto& dice = hosts.dice;
  auto sum = types::Decimal::from_integer(7);
  const auto expiry_ms = dice.chance(1, 2) ? 0 : hosts.hlc().ms() + 3'600'000;
  const auto count = [&](std::size_t at) {
    const auto amount = types::Decimal::from_integer(1 + static_cast<int>(dice.below(1'000'000)));
    hosts.call(at, [&](Collection& key) { key.add(amount); });
    sum = sum + amount;
  };
  const auto play = [&](std::uint64_t commands, bool has_mistakes) {
    for (; commands > 0; --commands) {
      hosts.pause();
      const auto at = has_mistakes && dice.chance(1, 2) ? mistaken_host : dice.below(3);
      const core::Prng choices{dice.next()};
      const auto err = [&](Collection& key) {
        any_command(key, Type::string, choices, hosts.hlc().ms());
      };
      hosts.deliver(at);
      has_mistakes&& at == mistaken_host ? hosts.call(at, err) : count(at);
      if (dice.chance(1, 5)) hosts.settle();
    }
  };
  hosts.pause();
  hosts.call(0, [&](Collection& key) {
    seed % 2 == 0 ? key.add(sum) : key.replace({{}, sum.text()});
    key.amend(expiry_ms);
  });
  play(dice.below(4), false);
  const auto since = hosts.next_cut();
  play(1 + dice.below(8), true);
  for (const std::size_t at : {0, 2}) hosts.deliver(at);
  for (const std::size_t at : {0, 2}) {
    if (at == 2 && dice.chance(1, 2)) count(at);
    hosts.pause();
    undo_number(hosts, at, since, left_out);
    if (dice.chance(1, 2)) count(at);
  }
  hosts.pass(4000);
  hosts.settle();
  const Contents wanted{Type::string, expiry_ms, {{"", {sum.text(), 0}}}};
  return std::ranges::all_of(hosts.all,
                             [&](Recorder& one) { return contents_of(one.host) == wanted; });
}

// The first seed up to `last` whose play goes wrong; 0: none does.
std::uint64_t first_failure(bool (*play)(std::uint64_t, Rule), Rule left_out, std::uint64_t last) {
  for (std::uint64_t seed = 1; seed <= last; ++seed) {
    if (!play(seed, left_out)) return seed;
  }
  return 0;
}

constexpr std::uint64_t seeds = 1000;

TEST_CASE("past: rows and present records give every kept cut") {
  CHECK(first_failure(are_cuts_exact, Rule::none, seeds) == 0);
  CHECK(first_failure(are_cuts_exact, Rule::other_member, seeds) == 0);  // Only undo needs that.
}

TEST_CASE("past: undo gives a hash the fields and the TTL that it would have without the mistake") {
  CHECK(first_failure(is_undo_exact, Rule::none, seeds) == 0);
}

TEST_CASE("past: after undo of a counter, each increment of others counts once") {
  CHECK(first_failure(is_sum_exact, Rule::none, seeds) == 0);
}

TEST_CASE("past: each rule is needed") {
  for (int number = 1; number <= static_cast<int>(Rule::ttl_of_shares); ++number) {
    const auto rule = static_cast<Rule>(number);
    const auto play = rule >= Rule::ended_shares   ? is_sum_exact
                      : rule >= Rule::other_member ? is_undo_exact
                                                   : are_cuts_exact;
    const auto seed = first_failure(play, rule, 10 * seeds);
    std::printf("without rule %d, seed %d fails\n", number, static_cast<int>(seed));
    CHECK(seed != 0);
    CHECK(play(seed, Rule::none));
  }
}

TEST_CASE("past: many more plays" * doctest::test_suite("long")) {
  CHECK(first_failure(are_cuts_exact, Rule::other_member, 30 * seeds) == 0);
  CHECK(first_failure(is_undo_exact, Rule::none, 30 * seeds) == 0);
  CHECK(first_failure(is_sum_exact, Rule::none, 30 * seeds) == 0);
}

}
}
