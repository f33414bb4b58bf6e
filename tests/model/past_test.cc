// Plays for src/history. Real replicas write, merge, sweep, purge, read their past and undo.

#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdio>
#include <deque>
#include <map>
#include <set>

#include "core/prng.h"
#include "crdt/generations.h"
#include "crdt/list_position.h"
#include "history/limits.h"
#include "model/one_key_host.h"
#include "replica/write/key_undo.h"
#include "support/bare_replica.h"
#include "support/guards.h"

namespace starling::model::past {
namespace {

using core::Guard;
using crdt::Type;
using history::Query;
using one_key::Host;
using replica::Collection;
using Records = std::vector<ports::KeyedRecord>;

// What clients read.
struct Contents {
  Type type = Type::none;
  std::uint64_t expiry_ms = 0;
  std::map<core::Bytes, history::Value> values{};

  std::string text() const {
    auto all =
        std::string{crdt::name_of(type)} + " until " + std::to_string(expiry_ms % 10'000'000);
    for (const auto& [name, value] : values) {
      if (name.size() > 1) continue;
      all += " " + name + "=" + value.text + "/" + std::to_string(static_cast<int>(value.score)) +
             "/" + std::to_string(value.expiry_ms % 10'000'000);
    }
    return all + " of " + std::to_string(values.size());
  }
  friend bool operator==(const Contents&, const Contents&) = default;
};

Contents contents_of(Host& host) {
  Contents found;
  host.call([&](Collection& key, replica::Transaction& transaction) {
    found = {key.state().type, key.state().expiry_ms};
    if (found.type == Type::string) {
      const auto& base = transaction.hold(host.key, ports::Want::values)->record;
      const bool is_live = !base.value.empty() && base.head.is_live(transaction.now_ms());
      const auto gain = key.gain().value_or(crdt::Decimal{});
      found.values[""].text = *crdt::sum_of(is_live ? base.value : "0", gain);
    } else if (found.type != Type::none) {
      key.each(found.type, {}, 0, [&](const replica::Element& one) {
        found.values[core::Bytes{one.name}] = {core::Bytes{one.value}, one.score, one.expiry_ms};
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
    REQUIRE(host.take(std::move(records), true));
  }

  // Only the head of such a value outlasts its purge.
  bool has_expiring_value() const {
    return std::ranges::any_of(host.tree(), [this](const ports::KeyedRecord& one) {
      return !core::is_ttl_record(one.key) &&
             one.record.head.expiry_ms > core::hlc_of(now.wall).ms();
    });
  }

  bool has_two_types() const {
    std::set<Type> found;
    for (const auto& one : host.tree()) {
      if (core::is_element(one.key) && !core::is_ttl_record(one.key))
        found.insert(crdt::type_of(core::split_element(one.key).kind));
    }
    return found.size() > 1;
  }

  const core::Now now;
  Host host{0, now, 0};
};

enum class Act : std::uint8_t { put, add, erase, remove_key, expire, expire_field, fill };

struct Command {
  Act act;
  Type type;
  core::Bytes name;
  history::Value value;

  // `fill` writes more elements than a page has.
  std::vector<core::Bytes> names() const {
    std::vector all{name};
    while (act == Act::fill && all.size() < history::limits::page_items + 20)
      all.push_back("x" + std::to_string(all.size()));
    return all;
  }

  // False: it has no effect.
  bool run(Collection& key) const {
    const auto state = key.state();
    if (act == Act::put && type == Type::string)
      return key.replace({{.expiry_ms = value.expiry_ms}, value.text}), true;
    const bool creates = act == Act::put || act == Act::add || act == Act::fill;
    if (state.type != type && (state.type != Type::none || !creates)) return false;
    if (act == Act::erase) return key.erase(type, name);
    if (act == Act::expire && state.expiry_ms == value.expiry_ms) return false;
    const auto field = act == Act::expire_field ? key.find(type, name) : std::nullopt;
    if (act == Act::expire_field && (!field || field->expiry_ms == value.expiry_ms)) return false;
    if (act == Act::remove_key) key.replace({{.tombstone = true}});
    if (act == Act::expire) key.amend(value.expiry_ms);
    if (act == Act::expire_field) key.amend_field(name, value.expiry_ms);
    if (act == Act::add && type == Type::zset) key.add_to_score(name, value.score);
    if (act == Act::add && type == Type::hash)
      key.add_to_field(name, *crdt::Decimal::parse(value.text));
    if (act == Act::add && type == Type::string) key.add(*crdt::Decimal::parse(value.text));
    if (act == Act::put || act == Act::fill) {
      for (const auto& one : names()) key.put(type, {one, value.text, value.score});
    }
    return true;
  }
};

class Hosts {
  core::Now now_ = testing::noon_now;
  std::ptrdiff_t settled_ = 0;
  std::string story_;

 public:
  explicit Hosts(std::uint64_t seed) : story_{"seed " + std::to_string(seed)}, dice{seed} {
    const history::Options options{true, is_busy ? 1 : history::limits::busy_rows};
    if (is_busy) story_ += ", under load";
    for (std::size_t at = 0; at < 3; ++at) all.emplace_back(at, now_, 0, options);
  }

  core::Hlc hlc() const { return core::hlc_of(now_.wall); }
  history::Value ttl(std::uint64_t ms) const { return {.expiry_ms = hlc().ms() + ms}; }
  void pass(std::uint64_t ms) { now_ = testing::after(now_, std::chrono::milliseconds{ms}); }
  void pause() { pass(dice.chance(1, 2) ? 2 : 2 + dice.below(1500)); }
  core::Cut next_cut() {
    pass(1000 - hlc().ms() % 1000);
    tell(0, "a bound of the selection");
    return core::cut_of(hlc());
  }
  void call(std::size_t at, core::FunctionRef<void(Collection&)> command) {
    for (auto& one : all[at].call([&](Collection& key, auto&) { command(key); })) {
      written.push_back(std::move(one));
    }
  }
  Type any_type() {
    return std::array{
        Type::hash, Type::string, Type::hash, Type::string, Type::set, Type::zset}[dice.below(6)];
  }

  Command any_command(Type of) {
    using enum Act;
    auto act = std::array{put,   put,        put,    add,    add,         add,
                          erase, remove_key, expire, expire, expire_field}[dice.below(11)];
    if ((act == expire_field && of != Type::hash) || (act == erase && of == Type::string))
      act = add;
    if (act == add && of == Type::set) act = put;
    if (act == put && of != Type::string && dice.chance(1, 200)) act = fill;
    const auto number = 1 + dice.below(1000);
    const bool has_ttl = act == put ? dice.chance(1, 4) : dice.chance(3, 4);
    return {act,
            of,
            of == Type::string  ? ""
            : dice.chance(1, 2) ? "x"
                                : "y",
            {of <= Type::hash ? std::to_string(number) : "",
             of == Type::zset ? static_cast<double>(number) : 0,
             has_ttl ? hlc().ms() + 1 + dice.below(3000) : 0}};
  }

  bool run(std::size_t at, const Command& command) {
    constexpr std::array verbs{"put ",    "add ",          "erase ", "del ",
                               "expire ", "expire field ", "fill "};
    bool has_effect = false;
    call(at, [&](Collection& key) { has_effect = command.run(key); });
    if (has_effect)
      tell(at, verbs[std::to_underlying(command.act)] +
                   Contents{command.type, 0, {{command.name, command.value}}}.text());
    return has_effect;
  }
  // Runs the command with a later stamp than all before.
  bool then(std::size_t at, const Command& command) {
    pass(2);
    return run(at, command);
  }

  void tell(std::size_t at, const std::string& text) {
    story_ += "\n" + std::to_string(hlc().ms() % 10'000'000) + " host " + std::to_string(at) +
              ": " + text;
  }

  bool fail(const std::string& when, const Contents& found, const Contents& wanted) const {
    if (core::left_out == Guard::none)
      std::printf("%s\n%s: %s, not %s\n", story_.c_str(), when.c_str(), found.text().c_str(),
                  wanted.text().c_str());
    return false;
  }

  // The host gets about this share of the unsettled records, in any order, perhaps once more.
  void deliver(std::size_t at, std::uint64_t percent = 100) {
    Records left{written.begin() + settled_, written.end()};
    for (; !left.empty(); left.pop_back()) {
      std::swap(left[dice.below(left.size())], left.back());
      if (dice.chance(percent, 100)) REQUIRE(all[at].take({left.back()}, true));
    }
  }
  void repair(std::size_t from, std::size_t to) { REQUIRE(all[to].take(all[from].tree(), true)); }
  // All hosts get everything, and purge.
  void settle() {
    pass(2);
    for (std::size_t at = 0; at < all.size(); ++at) {
      deliver(at);
      all[at].on_complete(hlc());
      all[at].move_horizon(hlc());
    }
    tell(0, "all settle");
    settled_ = std::ssize(written);
  }

  core::Prng dice;
  const Type type = any_type();
  const bool is_busy = dice.chance(1, 8);  // The step grows immediately.
  bool has_left_expired = false;           // An undo has reported that.
  Records written;
  std::deque<Host> all;
};

// ---- past cuts ----------------------------------------------------------------------------------

// None: the host says that it does not know.
std::optional<Contents> contents_at(Host& host, core::Cut cut) {
  Contents found;
  Query query{Query::Kind::state, core::range_of_prefix(""), {cut}};
  do {
    const auto page = host.read_past(query);
    if (page.is_refused) return std::nullopt;
    for (const auto& part : page.keys) {
      if (part.not_kept + part.expired_since > 0) return std::nullopt;
      found.type = part.type;
      found.expiry_ms = part.expiry_ms;
      found.values.insert(part.values.begin(), part.values.end());
    }
    query.cursor = page.cursor;
  } while (!query.cursor.empty());
  if (found.type == Type::string) found.values[""].expiry_ms = 0;
  return found;
}

// Whether each host reads each cut as a host would that has got exactly the records up to there.
bool are_cuts_exact(std::uint64_t seed) {
  Hosts hosts{seed};
  auto& dice = hosts.dice;
  auto cut = core::cut_of(hosts.hlc());
  for (auto left = 2 + dice.below(10); left > 0; --left) {
    hosts.pause();
    const auto at = dice.below(3);
    hosts.deliver(at, 60);
    hosts.run(at, hosts.any_command(seed % 3 == 0 ? hosts.any_type() : hosts.type));
    if (dice.chance(1, 10)) hosts.settle();
  }
  hosts.pass(dice.below(5000));
  hosts.settle();

  for (++cut.second; core::end_of(cut) < hosts.hlc(); ++cut.second) {
    auto received = hosts.written;
    std::erase_if(received,
                  [&](const auto& one) { return one.record.head.made().hlc > core::end_of(cut); });
    Reader truth{std::move(received), core::end_of(cut)};
    const auto wanted = contents_of(truth.host);
    for (auto& one : hosts.all) {
      auto found = contents_at(one, cut);
      // The manual: "a past moment shows the TTL of the type that was read".
      if (found && truth.has_two_types()) found->expiry_ms = wanted.expiry_ms;
      // A base record that arrives before the elements which it names may have replaced a string.
      const bool may_be_unknown =
          hosts.is_busy || truth.has_expiring_value() ||
          (wanted.type == Type::none &&
           std::ranges::contains(one.store.rows, ports::Ending::missed,
                                 [](auto& row) { return row.second.ending; }));
      if (found ? *found == wanted : may_be_unknown) continue;
      return hosts.fail("cut " + std::to_string(cut.second % 1000),
                        found.value_or(Contents{.expiry_ms = 1}), wanted);
    }
  }
  return true;
}

// ---- undo ---------------------------------------------------------------------------------------

constexpr std::size_t mistaken_host = 1;

// One Redis server with one key.
struct Server : Contents {
  void pass_to(std::uint64_t now_ms) {
    if (values.empty() || crdt::is_over(expiry_ms, now_ms)) *this = {};
  }

  void run(const Command& command) {
    const auto& [act, written_type, name, value] = command;
    if (act == Act::put || act == Act::add || act == Act::fill) type = written_type;
    if (act == Act::remove_key) values.clear();
    if (act == Act::erase) values.erase(name);
    if (act == Act::expire || (act == Act::put && type == Type::string))
      expiry_ms = value.expiry_ms;
    if (act == Act::expire_field) values.at(name).expiry_ms = value.expiry_ms;
    if (act == Act::put || act == Act::fill) {
      for (const auto& one : command.names()) values[one] = {value.text, value.score};
    }
    if (act != Act::add) return;
    auto& [text, score, own_expiry_ms] = values[name];
    score += value.score;
    if (type != Type::zset) text = *crdt::sum_of("0" + text, *crdt::Decimal::parse(value.text));
  }

  // The limits of undo in the manual: a TTL for something that only the mistake has created, and a
  // collection that would have been empty, or would have expired, under a later write.
  bool is_beyond_promise(const Command& command, bool is_mistake, std::uint64_t now_ms) const {
    const auto act = command.act;
    const bool gives_ttl =
        command.value.expiry_ms != 0 &&
        (act == Act::expire || (act == Act::put && command.type == Type::string));
    if (act == Act::expire_field && !values.contains(command.name)) return true;
    if (is_mistake) return type == Type::none && command.type == Type::string && gives_ttl;
    if (expiry_ms != 0 && expiry_ms < now_ms + 600'000 && act != Act::expire) return true;
    return (act == Act::expire && type == Type::none) || (act == Act::erase && values.size() < 2);
  }
};

// False: the host says that some value is not kept.
bool undo(Hosts& hosts, std::size_t at, const history::Selection& selection) {
  hosts.tell(at, "undo");
  bool is_kept = true;
  Query query{Query::Kind::undo, core::range_beginning(Host::key), selection};
  do {
    const auto page = hosts.all[at].read_past(query);
    REQUIRE_FALSE(page.is_refused);
    for (const auto& plan : page.plans) {
      hosts.has_left_expired |= plan.outcome == history::Outcome::expired;
      is_kept &= plan.outcome != history::Outcome::not_kept;
      if (plan.has_writes())
        hosts.call(at, [&](Collection& key) { replica::KeyUndo{key, plan, selection}.perform(); });
    }
    query.cursor = page.cursor;
  } while (!query.cursor.empty());
  return is_kept;
}

// After a pause, the first host takes back what the mistaken one has done up to now.
bool undo_mistakes(Hosts& hosts, core::Cut since, std::uint64_t pause_ms = 0) {
  const history::Selection selection{since, hosts.next_cut(), {{mistaken_host + 1}}};
  hosts.pass(pause_ms);
  return undo(hosts, 0, selection);
}

// Two hosts undo without hearing of each other, and go on counting. A further undo writes nothing.
bool is_undo_exact(std::uint64_t seed) {
  Hosts hosts{seed};
  auto& dice = hosts.dice;
  Server server;
  bool has_mistake = false;
  bool has_short_ttl = false;
  bool has_wrong_first_ttl = false;
  bool has_later_write = false;  // It is right, and may have replaced increments after `since`.
  const auto run = [&](std::size_t at, Command command, bool is_mistake) {
    // Later commands do not renew an earlier TTL that has passed.
    has_mistake |= is_mistake;
    if (has_mistake && has_short_ttl && !is_mistake) return;
    const bool may_be_short =
        command.act == Act::expire && dice.chance(1, 4) && server.values.size() == 1;
    const bool sets_ttl = command.act == Act::expire || command.act == Act::expire_field;
    // A TTL that comes with the creation of a key or value is not undone.
    const auto delay_ms = is_mistake && sets_ttl ? history::limits::first_ttl_within_ms : 0;
    hosts.pass(delay_ms);
    if (command.value.expiry_ms != 0)
      command.value.expiry_ms +=
          (is_mistake ? sets_ttl && !has_wrong_first_ttl : may_be_short) ? delay_ms : 3'600'000;
    has_wrong_first_ttl |= is_mistake && command.act == Act::put && command.type == Type::string &&
                           command.value.expiry_ms != 0;
    has_short_ttl |= !is_mistake && may_be_short;
    server.pass_to(hosts.hlc().ms());
    if (server.is_beyond_promise(command, is_mistake, hosts.hlc().ms())) return;
    // The old TTL comes back only with old elements.
    const bool replaces =
        command.act == Act::put || command.act == Act::fill || command.act == Act::erase;
    if (!is_mistake && replaces && server.type > Type::string && server.expiry_ms != 0 &&
        (contents_of(hosts.all[at]).expiry_ms != server.expiry_ms ||
         (command.act == Act::erase && contents_of(hosts.all[at]).values.size() < 2)))
      return;
    if (!hosts.run(at, command) || is_mistake) return;
    server.run(command);
    has_later_write |= !sets_ttl && command.act != Act::add;
  };
  const auto play = [&](std::uint64_t commands, bool has_mistakes) {
    for (; commands > 0; --commands) {
      const auto at = has_mistakes && dice.chance(1, 2) ? mistaken_host : dice.below(3);
      const bool is_mistake = has_mistakes && at == mistaken_host;
      hosts.pause();
      const auto command =
          hosts.any_command(is_mistake && dice.chance(1, 8) ? hosts.any_type() : hosts.type);
      // A write that its own member deletes within the same second may leave no trace.
      if (!is_mistake && (command.act == Act::erase || command.act == Act::remove_key))
        hosts.pass(1000);
      hosts.deliver(at);
      run(at, command, is_mistake);
      if (dice.chance(1, 5)) hosts.settle();
    }
  };
  play(dice.below(6), false);
  has_later_write = false;
  const auto since = hosts.next_cut();
  play(1 + dice.below(8), true);
  const history::Selection selection{since, hosts.next_cut(), {{mistaken_host + 1}}};
  play(dice.below(2), false);

  for (const std::size_t at : {0, 2}) hosts.deliver(at);
  for (const std::size_t at : {0, 2}) {
    hosts.pause();
    if (!undo(hosts, at, selection) && (hosts.is_busy || has_later_write)) return true;
    if (has_short_ttl && hosts.has_left_expired) return true;
    auto count = hosts.any_command(hosts.type);
    hosts.pass(2);
    if (count.act == Act::add) run(at, count, false);
  }
  hosts.pass(4000);
  hosts.settle();
  server.pass_to(hosts.hlc().ms());
  for (auto& one : hosts.all) {
    if (contents_of(one) != server) return hosts.fail("in the end", contents_of(one), server);
  }
  const auto writes = hosts.written.size();
  undo(hosts, dice.below(3), selection);
  return hosts.written.size() == writes || hosts.fail("the last undo has written", {}, server);
}

// The first seed up to `last` whose play goes wrong; 0: none does.
std::uint64_t first_failure(bool (*play)(std::uint64_t), std::uint64_t last) {
  for (std::uint64_t seed = 1; seed <= last; ++seed) {
    if (!play(seed)) return seed;
  }
  return 0;
}

constexpr std::uint64_t seeds = 2000;

TEST_CASE("past: rows and present records give every kept cut") {
  CHECK(first_failure(are_cuts_exact, seeds) == 0);
}

TEST_CASE("past: after undo, a key holds what it would without the mistakes") {
  CHECK(first_failure(is_undo_exact, seeds) == 0);
  // Rare plays of the long test.
  for (const std::uint64_t seed : {2390, 3929, 5486, 5522, 13024, 25931, 30214})
    CHECK(is_undo_exact(seed));
}

TEST_CASE(
    "past: a sliding TTL keeps the increments from before a mistake alive, unless it is a "
    "field's") {
  using enum Act;
  // 4,000 renewals are more versions than a scanner holds.
  for (const auto& [type, renewal, mistake, seconds] :
       {std::tuple{Type::hash, expire_field, remove_key, 20},
        {Type::hash, expire_field, erase, 20},
        {Type::hash, expire_field, expire, 20},
        {Type::hash, expire, remove_key, 4000},
        {Type::string, expire, remove_key, 4000}}) {
    Hosts hosts{1};
    REQUIRE_FALSE(hosts.is_busy);
    const core::Bytes name = type == Type::hash ? "x" : "";
    const auto count = [&](int times) {
      for (; times > 0; --times) {
        hosts.pass(1000);
        hosts.run(0, {add, type, name, {"1"}});
        hosts.run(0, {renewal, type, name, hosts.ttl(6000)});
      }
    };
    count(4);
    const auto since = hosts.next_cut();
    hosts.then(0, {mistake, type, name, hosts.ttl(50)});
    const history::Selection selection{since, hosts.next_cut()};
    count(seconds);
    CHECK(undo(hosts, 0, selection));
    // A field that is created again gets a new generation, so the old one is not renewed.
    const int earlier = renewal == expire ? 4 : 0;
    CHECK(contents_of(hosts.all[0]).values[name].text == std::to_string(earlier + seconds));
  }
}

TEST_CASE("past: a second undo knows a take that has arrived joined with an increment") {
  Hosts hosts{1};
  hosts.then(0, {Act::add, Type::string, "", {"1"}});
  const auto since = hosts.next_cut();
  hosts.repair(0, 1);
  hosts.then(1, {Act::add, Type::string, "", {"10"}});
  const history::Selection selection{since, hosts.next_cut()};
  hosts.pass(2000);
  REQUIRE(undo(hosts, 1, selection));
  hosts.then(0, {Act::add, Type::string, "", {"100"}});
  hosts.repair(0, 1);
  hosts.repair(1, 0);
  hosts.pass(2000);
  undo(hosts, 0, selection);
  CHECK(contents_of(hosts.all[0]).values[""].text == "101");
}

TEST_CASE("past: undo restores no increments of a field that has expired without a row") {
  Hosts hosts{1};
  const auto end_ms = hosts.hlc().ms() + 3000;
  hosts.call(0, [&](Collection& key) {
    key.put(Type::hash, {.name = "x", .value = "1", .expiry_ms = end_ms});
  });
  const auto since = hosts.next_cut();
  hosts.then(0, {Act::add, Type::hash, "x", {"10"}});
  hosts.pass(5000);
  hosts.settle();
  hosts.then(1, {Act::put, Type::hash, "y", {"2"}});
  hosts.settle();
  CHECK(undo_mistakes(hosts, since, 2000));
  CHECK(contents_of(hosts.all[0]).values.empty());
}

TEST_CASE("past: a counter that comes back is not hidden by the selected increments of a score") {
  Hosts hosts{1};
  hosts.run(0, {Act::add, Type::string, "", {"1"}});
  hosts.settle();
  const auto since = hosts.next_cut();
  hosts.then(1, {Act::remove_key, Type::string, "", {}});
  hosts.then(2, {Act::add, Type::string, "", {"10"}});
  hosts.then(1, {Act::add, Type::zset, "x", {.score = 5}});
  hosts.settle();
  CHECK(undo_mistakes(hosts, since, 2000));
  CHECK(contents_of(hosts.all[0]).values[""].text == "11");
}

TEST_CASE("past: a value comes back with its own TTL if the mistake has the same clock reading") {
  for (const auto act : {Act::put, Act::remove_key}) {
    for (const bool has_ttl : {false, true}) {
      Hosts hosts{1};
      hosts.run(0, {Act::put, Type::string, "", {"1"}});
      hosts.settle();
      const auto since = hosts.next_cut();
      const auto end_ms = has_ttl ? hosts.hlc().ms() + 900'000 : 0;
      hosts.then(0, {Act::put, Type::string, "", {"2", 0, end_ms}});
      const auto staying = hosts.written.back().record.head.stamp;
      hosts.run(1, {act, Type::string, "", {"3", 0, hosts.hlc().ms() + 600'000}});
      const auto mistake = hosts.written.back().record.head.stamp;
      CHECK((mistake.hlc == staying.hlc && mistake > staying));
      hosts.settle();
      CHECK(undo_mistakes(hosts, since, 2000));
      CHECK(contents_of(hosts.all[0]).values[""].text == "2");
      CHECK(contents_of(hosts.all[0]).expiry_ms == end_ms);
    }
  }
}

TEST_CASE("past: a repeated undo does not return a job that was finished at once") {
  for (const auto type : {Type::list, Type::zset, Type::set, Type::hash, Type::string}) {
    Hosts hosts{1};
    const auto name = *crdt::position_between({}, {}, {hosts.hlc(), {1}}, crdt::ListEnd::right);
    hosts.then(0, {Act::put, type, name, {type <= Type::hash ? "1" : ""}});
    hosts.settle();
    const auto since = hosts.next_cut();
    hosts.then(0, {Act::remove_key, type, "", {}});
    hosts.settle();
    const history::Selection selection{since, hosts.next_cut()};
    hosts.pass(2);
    REQUIRE(undo(hosts, 0, selection));
    hosts.deliver(1);
    REQUIRE(hosts.run(0, {type == Type::string ? Act::remove_key : Act::erase, type, name, {}}));
    hosts.settle();
    const auto writes = hosts.written.size();
    for (const std::size_t at : {0, 1, 2}) undo(hosts, at, selection);
    CHECK(hosts.written.size() == writes);
  }
}

TEST_CASE("past: a counter whose earlier TTL has passed does not come back in part") {
  Hosts hosts{1};
  hosts.next_cut();
  hosts.run(0, {Act::add, Type::string, "", {"1"}});
  hosts.run(0, {Act::expire, Type::string, "", hosts.ttl(2500)});
  const auto since = hosts.next_cut();
  hosts.deliver(1);
  hosts.then(1, {Act::expire, Type::string, "", {}});
  hosts.deliver(0);
  for (const std::uint64_t pause : {1300, 400}) {
    hosts.pass(pause);
    hosts.run(0, {Act::add, Type::string, "", {"10"}});
  }
  hosts.deliver(1);
  hosts.run(1, {Act::remove_key, Type::string, "", {}});
  hosts.deliver(0);
  CHECK(undo_mistakes(hosts, since));
  CHECK(contents_of(hosts.all[0]).values.empty());
}

TEST_CASE("past: undo restores an element that a late TTL had revived") {
  Hosts hosts{1};
  hosts.run(0, {Act::put, Type::set, "x", {}});
  hosts.settle();
  hosts.run(0, {Act::expire, Type::set, "", hosts.ttl(50)});
  hosts.pass(100);
  const auto since = hosts.next_cut();
  hosts.then(2, {Act::expire, Type::set, "", hosts.ttl(900'000)});
  hosts.settle();
  REQUIRE(hosts.then(1, {Act::remove_key, Type::set, "", {}}));
  hosts.settle();
  CHECK(undo_mistakes(hosts, since));
  CHECK(contents_of(hosts.all[0]).values.contains("x"));
}

TEST_CASE("past: a collection that clients have filled again gets its TTL back, once") {
  Hosts hosts{1};
  const auto end_ms = hosts.hlc().ms() + 900'000;
  hosts.run(0, {Act::put, Type::hash, "x", {"1"}});
  hosts.run(0, {Act::expire, Type::hash, "", {.expiry_ms = end_ms}});
  const auto since = hosts.next_cut();
  hosts.then(0, {Act::remove_key, Type::hash, "", {}});
  const history::Selection selection{since, hosts.next_cut()};
  hosts.then(0, {Act::put, Type::hash, "x", {"2"}});
  CHECK(undo(hosts, 0, selection));
  CHECK(contents_of(hosts.all[0]) == Contents{Type::hash, end_ms, {{"x", {"2"}}}});
  hosts.run(0, {Act::expire, Type::hash, "", {}});
  CHECK(undo(hosts, 0, selection));
  CHECK(contents_of(hosts.all[0]).expiry_ms == 0);
}

TEST_CASE("past: undo reports a string that has arrived only with a selected TTL") {
  Hosts hosts{1};
  const auto since = hosts.next_cut();
  hosts.then(2, {Act::put, Type::string, "", {"1"}});
  hosts.deliver(1);
  hosts.run(1, {Act::expire, Type::string, "", hosts.ttl(900'000)});
  hosts.repair(1, 0);
  CHECK_FALSE(undo_mistakes(hosts, since));
}

TEST_CASE("past: undo follows the TTL of increments that have outlived their value") {
  Hosts hosts{1};
  hosts.then(1, {Act::put, Type::string, "", {"1"}});
  hosts.deliver(0);
  hosts.then(0, {Act::add, Type::string, "", {"10"}});
  const auto since = hosts.next_cut();
  hosts.then(1, {Act::expire, Type::string, "", hosts.ttl(500)});
  hosts.then(1, {Act::put, Type::string, "", {"100"}});
  hosts.deliver(1);
  hosts.then(1, {Act::expire, Type::string, "", hosts.ttl(900'000)});
  hosts.deliver(0);
  CHECK(undo(hosts, 0, {since, hosts.next_cut()}));
  CHECK(contents_of(hosts.all[0]) == Contents{Type::string, 0, {{"", {"11"}}}});
}

TEST_CASE("past: each rule is needed") {
  for (auto number = std::to_underlying(Guard::row_of_delete);
       Guard{number} <= Guard::undo_ttl_of_shares; ++number) {
    const auto play = Guard{number} >= Guard::row_of_other_member ? is_undo_exact : are_cuts_exact;
    core::left_out = Guard{number};
    const auto seed = first_failure(play, 10 * seeds);
    core::left_out = Guard::none;
    std::printf("without guard %d, seed %d fails\n", number, static_cast<int>(seed));
    CHECK(seed != 0);
    CHECK(play(seed));
  }
}

TEST_CASE("past: many more plays" * doctest::test_suite("long")) {
  for (std::uint64_t seed = 1; seed <= 20 * seeds; ++seed) {
    CHECK(are_cuts_exact(seed));
    CHECK(is_undo_exact(seed));
  }
}

}
}
