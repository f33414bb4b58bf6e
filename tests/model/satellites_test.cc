// Can a satellite keep an exact copy of the members' keys, although no purge waits for it? Random
// walks check the rules in satellite_download.cc. Each rule also has a history that breaks a
// promise without it.

#include <doctest/doctest.h>

#include <algorithm>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "core/prng.h"
#include "model/satellite_download.h"
#include "model/walks.h"

namespace starling::model::satellites {
namespace {

// The first four promises leave out the keys that an accident has set back.
enum class Broken {
  nothing,
  forward,  // What the satellite has seen deleted, overwritten or reset never returns there.
  kept,     // It loses no value or increment that nobody has deleted.
  whole,    // A field that is in every version of a replaced hash is never missing.
  expires,  // No field or increment loses its TTL.
  served,   // Without an accident, every member can serve it.
  steady,   // It catches up while some key is written between any two of its requests.
  equal,    // Whenever it is idle, and in the end, it reads what its upstream reads.
};

// Checks the first four promises by comparing each state of the satellite with the one before.
class Judge {
 public:
  Judge(const Office& office, const Store& store)
      : office_{office}, store_{store}, before_{store} {}

  Broken check() {
    if (store_.version() == before_.version()) return Broken::nothing;
    auto broken = Broken::nothing;
    for (const auto name : all_names) {
      if (broken == Broken::nothing && !office_.is_set_back(name)) broken = check(name);
    }
    before_ = store_;
    return broken;
  }

 private:
  Broken check(Name name) {
    for (const auto& [key, old] : before_.range(name, Part::base, Part::share)) {
      if (key.part == Part::ttl) {
        had_ttl_.insert(key.generation);
      } else if (!(key.part == Part::share ? may_change_share(key, old) : may_change(key, old))) {
        return Broken::kept;
      }
    }
    // The satellite has removed a string, whose TTL was also that of its shares.
    const auto* const string = before_.find({name});
    if (string && string->head.expiry_ms != 0 && !store_.find({name})) {
      had_ttl_.insert(string->head.stamp);
    }

    for (const auto& one : store_.view(name)) {
      if (has_returned(one)) return Broken::forward;
      if (has_lost_ttl(one)) return Broken::expires;
    }
    const bool has_lost_field = before_.find(constant_field) && !store_.find(constant_field);
    return name == Name::config && has_lost_field ? Broken::whole : Broken::nothing;
  }

  // These two note what is gone, and return false if it had to stay.
  bool may_change(const Key& key, const Record& old) {
    const auto& stamp = old.head.stamp;
    if (old.is_stub || old.is_placeholder()) return true;  // The value may come again.
    if (key.name == Name::ruled) {
      const auto is_same = [&](const auto* write) { return write->head.stamp == stamp; };
      if (std::ranges::any_of(store_.writes(key.name), is_same)) return true;
      gone_writes_.push_back(old);
    } else {
      const auto* const now = store_.find(key);
      if (now && now->head.stamp == stamp && !now->is_placeholder()) return true;
      gone_up_to_[key] = std::max(gone_up_to_[key], stamp);
    }
    if (old.head.tombstone || is_replaced(key, stamp)) return true;
    if (key.part != Part::field) return has_expired(key.name, stamp);
    return has_expired(key.name, old.generation) || office_.has_dropped(key, stamp);
  }

  bool may_change_share(const Key& key, const Record& old) {
    const auto* const now = store_.find(key);
    auto gone = old.gain() & ~(now ? now->gain() : 0);
    gone_increments_ |= gone | old.share.taken.total().sum.decimal.bits();
    if (gone == 0) return true;
    for (const auto& [written, record] : office_.history) {
      if (written == key) gone &= ~record.share.taken.total().sum.decimal.bits();
    }
    return gone == 0 || has_expired(key.name, old.generation);
  }

  bool is_replaced(const Key& key, const core::Stamp& stamp) const {
    return std::ranges::any_of(office_.history, [&](const auto& write) {
      const auto& [written, record] = write;
      return (written == key || written == Key{key.name}) && core::replaces(record, stamp);
    });
  }

  // The heads that commands have written for the TTL of a string or generation.
  std::vector<core::RecordHead> ttls_of(Name name, const core::Stamp& generation) const {
    std::vector<core::RecordHead> heads;
    for (const auto& [key, record] : office_.history) {
      const bool is_string = key == Key{name} && record.head.stamp == generation;
      if (is_string) heads.push_back(crdt::ttl_record(record.head.expiry_ms, record.head.made()));
      if (key == Key{name, Part::ttl, generation}) heads.push_back(record.head);
    }
    return heads;
  }

  bool has_expired(Name name, const core::Stamp& generation) const {
    const auto heads = ttls_of(name, generation);
    return !heads.empty() && std::ranges::max(heads).is_expired(office_.now_ms);
  }

  bool has_returned(const Visible& one) const {
    if (one.key.part == Part::share) return (one.gain & gone_increments_) != 0;
    if (one.key.name == Name::ruled) {
      return std::ranges::any_of(gone_writes_, [&](const core::Record& gone) {
        return gone.head.stamp == one.stamp || core::replaces(gone, one.stamp);
      });
    }
    const auto gone = gone_up_to_.find(one.key);
    return gone != gone_up_to_.end() && one.stamp <= gone->second;
  }

  bool has_lost_ttl(const Visible& one) const {
    if (one.end_ms != 0 || !had_ttl_.contains(one.generation)) return false;
    // As on a member, a string decides the TTL of its shares, even if its EXPIRE is in transit.
    if (one.generation == store_.floor(one.key.name)) return false;
    // A string's first version may have had no TTL, which is no PERSIST.
    return std::ranges::none_of(ttls_of(one.key.name, one.generation), [&](const auto& head) {
      return head.expiry_ms == 0 && head.stamp != one.generation;
    });
  }

  const Office& office_;
  const Store& store_;
  Store before_;
  std::map<Key, core::Stamp> gone_up_to_;
  std::vector<core::Record> gone_writes_;
  Increments gone_increments_ = 0;
  std::set<core::Stamp> had_ttl_;  // Generations.
};

// The office and the satellite in one history, and the first promise that it has broken.
class Scene {
 public:
  Scene(core::Prng& prng, std::size_t members, Variant variant)
      : office{prng, members},
        satellite{office, prng, variant},
        judge_{office, satellite.store()} {}

  Broken broken() const { return broken_; }
  bool is_sound() const { return broken_ == Broken::nothing; }
  void judge() { note(judge_.check()); }

  void link(const Member& member) {
    const bool is_served = satellite.link(member);
    if (!is_served && !office.has_had_accident()) note(Broken::served);
  }

  void step(std::uint64_t count) {
    for (; count > 0; --count) {
      satellite.step();
      judge();
    }
    if (satellite.is_idle() && !is_equal()) note(Broken::equal);
  }

  void step_until(const std::function<bool()>& is_done) {
    for (int count = 0; count < requests_max && is_sound() && !is_done(); ++count) step(1);
  }

  void catch_up() {
    step_until([&] { return satellite.is_idle(); });
  }

  // The log never runs empty, and the completeness always lags. Increments add nothing, so that the
  // satellite can read the same as its upstream although it lacks the latest.
  void keep_busy(Name name) {
    auto& upstream = *satellite.upstream();
    for (int count = 1; count <= requests_max && is_sound(); ++count) {
      if (name == Name::counter) {
        office.increment(upstream, 0);
      } else {
        office.set(upstream, Name::string, 0);
      }
      step(1);
      if (count % 20 != 0) continue;
      if (is_equal(Name::string)) return;
      upstream.completeness = upstream.synced;
      office.sync();
    }
    note(Broken::steady);
  }

  // Requires a link.
  Broken finish() {
    office.settle();
    catch_up();
    if (!is_equal()) note(Broken::equal);
    return broken_;
  }

  Office office;
  Satellite satellite;

 private:
  static constexpr int requests_max = 600;

  bool is_equal(std::optional<Name> except = {}) const {
    const auto view = [](const Store& store, Name name) {
      auto visible = store.view(name);
      std::erase_if(visible,
                    [](const Visible& one) { return one.key.part == Part::share && !one.gain; });
      return visible;
    };
    return std::ranges::all_of(all_names, [&](Name name) {
      if (name == except) return true;
      return view(satellite.store(), name) == view(satellite.upstream()->store, name);
    });
  }

  void note(Broken broken) {
    if (is_sound()) broken_ = broken;
  }

  Judge judge_;
  Broken broken_ = Broken::nothing;
};

// ---- random histories ---------------------------------------------------------------------------

class Walk {
 public:
  Walk(std::uint64_t seed, Variant variant)
      : prng_{seed}, scene_{prng_, prng_.chance(1, 8) ? 1U : 2U, variant} {
    // Most walks write only one key, so that its writes often cross.
    const std::vector<Name> choices[] = {
        {Name::counter}, {Name::hash}, {Name::ruled}, {std::begin(all_names), std::end(all_names)}};
    written_ = choices[seed % std::size(choices)];
  }

  Broken run() {
    play();
    office_.sync();
    if (!satellite_.upstream()) scene_.link(office_.any_member());
    if (!satellite_.upstream()) {
      office_.settle();
      scene_.link(office_.any_member());
    }
    if (prng_.chance(1, 2)) {
      const bool has_counter = std::ranges::contains(written_, Name::counter);
      scene_.keep_busy(has_counter ? Name::counter : Name::string);
    }
    return scene_.finish();
  }

 private:
  static constexpr int events = 150;

  struct Event {
    std::uint64_t weight;
    std::function<void()> happen;
  };

  void play() {
    const Event kinds[] = {{300, [&] { write(); }},
                           {150, [&] { step(); }},
                           {100, [&] { link_and_step(); }},
                           {10, [&] { satellite_.unlink(); }},
                           {10, [&] { satellite_.restart(); }},
                           {6, [&] { satellite_.miss_changes(); }},
                           {10, [&] { satellite_.make_stubs(); }},
                           {6, [&] { office_.restart(office_.any_member()); }},
                           {80, [&] { office_.send_one(); }},
                           {15, [&] { office_.sync(); }},
                           {30, [&] { office_.acknowledge(); }},
                           {30, [&] { purge(); }},
                           {40, [&] { settle_and_purge(); }},
                           {40, [&] { wait_and_make_stubs(); }},
                           {8, [&] { office_.take_snapshot(); }},
                           {6, [&] { office_.have_accident(); }}};
    std::vector<std::uint64_t> sums;
    for (int count = 0; count < events && scene_.is_sound(); ++count) {
      // The weights change now and then, so that long outages and bursts are common.
      if (count % 15 == 0) {
        sums.clear();
        std::uint64_t sum = 0;
        for (const auto& kind : kinds) {
          sum += kind.weight * pick({1, 50, 50, 200});
          sums.push_back(sum);
        }
      }
      ++office_.now_ms;
      kinds[std::ranges::upper_bound(sums, prng_.below(sums.back())) - sums.begin()].happen();
      scene_.judge();
    }
  }

  void write() {
    auto& member = office_.any_member();
    const auto name = written_[prng_.below(written_.size())];
    const auto soon = office_.now_ms + pick({5, 15, 15, 60});
    const auto expiry = pick({0, soon});
    const auto field = pick({1, 2});
    const auto dice = prng_.below(8);
    if (name == Name::config) return office_.replace_config(member, field);
    if (dice == 0) return office_.del(member, name);
    if (name == Name::ruled) return office_.set(member, name, dice < 3 ? soon : 0);
    if (dice == 1) return office_.expire(member, name, soon);
    if (dice < 4) return office_.expire(member, name, expiry);
    if (name == Name::hash && dice == 4) return office_.hdel(member, field);
    if (name == Name::hash) return office_.hset(member, field);
    if (name == Name::string || dice == 4) return office_.set(member, name, expiry);
    if (increments_ < 64) office_.increment(member, Increments{1} << increments_++);
  }

  void step() { scene_.step(pick({1, 2, 4, 20})); }

  void link_and_step() {
    scene_.link(office_.any_member());
    step();
  }

  void purge() {
    auto& member = office_.any_member();
    office_.purge(member, prng_.chance(1, 3) ? 20 : 0);
  }

  void settle_and_purge() {
    office_.settle();
    purge();
  }

  void wait_and_make_stubs() {
    office_.now_ms += pick({0, 15});
    office_.make_stubs(office_.any_member());
  }

  std::uint64_t pick(std::initializer_list<std::uint64_t> choices) {
    return choices.begin()[prng_.below(choices.size())];
  }

  core::Prng prng_;
  Scene scene_;
  Office& office_ = scene_.office;
  Satellite& satellite_ = scene_.satellite;
  std::vector<Name> written_;
  int increments_ = 0;
};

TEST_CASE("satellites: all promises hold in random walks") {
  for (const auto seed : seeds_of_walks(6'000)) {
    CAPTURE(seed);
    REQUIRE(Walk{seed, Variant::none}.run() == Broken::nothing);
  }
}

TEST_CASE("satellites: a random walk breaks a promise if a rule is missing") {
  struct Case {
    Variant variant;
    Broken promise;
    std::uint64_t seed;
  };
  using enum Variant;
  using enum Broken;
  const Case cases[] = {
      {never_removes, equal, 3},
      {removes_above_completeness, kept, 1},
      {removes_only_up_to_horizon, equal, 109},
      {reads_completeness_last, kept, 63},
      {removes_field_before_floor, forward, 2699},
      {accepts_any_member, forward, 639},
      {forgets_horizon_at_restart, forward, 3267},
      {requires_highest_completeness, served, 18},
      {stores_replacement_immediately, whole, 11},
      {removes_ttl_first, expires, 8},
      {lists_elements_before_fetching_ttl, expires, 2520},
      {removes_ttl_of_kept_element, expires, 421},
      {keeps_ttl_while_it_has_elements, equal, 1059},
      {forgets_kept_record, equal, 1},
      {forgets_won_merge, equal, 243},
      {takes_cursor_after_comparison, equal, 1},
      {ignores_gap, equal, 10},
      {ignores_new_process, equal, 1},
      {ignores_absent_logged_record, equal, 59},
      {compares_shares_by_head, equal, 768},
      {removes_string_before_shares, expires, 4800},
      {fetches_one_write, kept, 163},
      {fetches_no_other_sibling, kept, 163},
      {forgets_derived_sibling, equal, 66},
      {log_omits_derived_sibling, equal, 26},
      {forgets_revived_stub, equal, 3469},
  };
  for (const auto& one : cases) {
    CAPTURE(one.variant);
    // A change of the model changes all walks. The search then goes on, and reports the new seed.
    const auto last = one.seed + 100'000;
    auto seed = one.seed;
    while (seed < last && Walk{seed, one.variant}.run() != one.promise) ++seed;
    CHECK(seed < last);
    WARN(seed == one.seed);
    CHECK(Walk{seed, none}.run() == nothing);
  }
}

// ---- histories that walks rarely find -----------------------------------------------------------

// The history gets the two members. Seeds decide only the order in which ranges are compared.
void check_history(Variant variant, Broken promise,
                   const std::function<void(Scene&, Member&, Member&)>& history) {
  const auto outcome = [&](std::uint64_t seed, Variant rules) {
    core::Prng prng{seed};
    Scene scene{prng, 2, rules};
    history(scene, scene.office.members[0], scene.office.members[1]);
    return scene.finish();
  };
  bool has_broken = false;
  for (std::uint64_t seed = 1; seed <= 20; ++seed) {
    CAPTURE(seed);
    CHECK(outcome(seed, Variant::none) == Broken::nothing);
    has_broken |= outcome(seed, variant) == promise;
  }
  CHECK(has_broken);
}

void send(const Member& from, Member& to, Name name, Part part) {
  for (const auto& [key, record] : from.store.range(name, part)) to.store.merge(key, record);
}

// All hosts get a hash with the field 1, which expires in 20 ms. The satellite follows `upstream`.
void share_expiring_hash(Scene& scene, Member& upstream) {
  scene.office.hset(upstream, 1);
  scene.office.expire(upstream, Name::hash, scene.office.now_ms + 20);
  scene.office.settle();
  scene.link(upstream);
  scene.catch_up();
}

TEST_CASE("satellites: a busy counter gets back the increments whose reset was lost") {
  const auto history = [](Scene& scene, Member& a, Member& b) {
    auto& office = scene.office;
    office.increment(b, 1);
    office.settle();
    office.del(a, Name::counter);
    scene.link(a);
    scene.catch_up();

    office.have_accident();  // Without a snapshot, that is the loss of `a`.
    scene.link(office.members.front());
    scene.keep_busy(Name::counter);
  };
  check_history(Variant::waits_for_busy_share, Broken::steady, history);
}

TEST_CASE("satellites: a value does not return when the sibling that has deleted it is removed") {
  const auto history = [](Scene& scene, Member& a, Member& b) {
    auto& office = scene.office;
    office.set(a, Name::ruled, 0);
    office.settle();
    scene.link(a);
    scene.catch_up();

    office.del(b, Name::ruled);
    office.set(a, Name::ruled, 0);
    office.sync();
    scene.link(b);
    scene.step_until(
        [&] { return !scene.satellite.store().range(Name::ruled, Part::sibling).empty(); });

    office.del(a, Name::ruled);
    office.settle();
    office.purge(a, 0);
    scene.link(a);
  };
  check_history(Variant::removes_one_write, Broken::forward, history);
}

TEST_CASE("satellites: a stub that arrives before its TTL record still replaces the old field") {
  const auto history = [](Scene& scene, Member& a, Member&) {
    auto& office = scene.office;
    office.hset(a, 1);
    scene.link(a);
    scene.catch_up();

    office.hdel(a, 1);
    office.hset(a, 1);
    office.expire(a, Name::hash, office.now_ms + 20);
    office.now_ms += 30;
    office.make_stubs(a);
  };
  check_history(Variant::forgets_refused_stub, Broken::equal, history);
}

TEST_CASE("satellites: a field stays while the upstream fetches the value of its revived stub") {
  const auto history = [](Scene& scene, Member& a, Member& b) {
    auto& office = scene.office;
    share_expiring_hash(scene, a);
    office.expire(b, Name::hash, 0);
    office.now_ms += 30;
    office.make_stubs(a);
    send(b, a, Name::hash, Part::ttl);
    scene.step(20);
  };
  check_history(Variant::removes_revived_field, Broken::kept, history);
}

TEST_CASE("satellites: a field goes if its stub is revived, and no member has its value") {
  const auto history = [](Scene& scene, Member& a, Member& b) {
    auto& office = scene.office;
    share_expiring_hash(scene, a);
    office.hset(a, 2);
    scene.catch_up();

    office.expire(b, Name::hash, 0);
    office.now_ms += 30;
    office.make_stubs(a);
  };
  check_history(Variant::log_omits_placeholder, Broken::equal, history);
}

}
}
