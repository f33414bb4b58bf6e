// A model of one key in a database with a max_ttl, with the real code of stability/ttl_limit.h.
// Hosts exchange records and documents only when a history lets them, so each may be away for any
// time. There is no horizon: only age removes a record. Records age every second, which is earlier
// than in the steps of a node.

#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/prng.h"
#include "model/walks.h"
#include "stability/ttl_limit.h"
#include "stability/ttl_schedule.h"

namespace starling::model::max_ttl_test {
namespace {

using Head = std::optional<core::RecordHead>;
using stability::TtlLimit;

// What a history leaves out or adds.
enum class Variant {
  as_built,
  prolongs,       // EXPIRE counts the limit from now, not from the write.
  no_margin,      // Records age a second earlier.
  takes_all,      // A host takes values whose writer did not know the limit.
  no_walk,        // A host keeps such values when it learns of the limit.
  amends_now,     // It shortens them by an ordinary EXPIRE.
  only_copy_aged  // A clock that is far ahead removes a record that no other host holds.
};

struct Store {
  Head record;
  std::uint64_t ttl = 0;     // Seconds; 0: it has no document.
  std::uint64_t walked = 0;  // As Meta::max_ttl.
};

struct Host {
  std::uint64_t skew = 0;  // Seconds that its clock is ahead.
  Store present, durable, backup;
  Head seen;  // The newest version that it has held since it lost data.
};

enum class Act {
  tick,
  write,
  erase,
  persist,
  expire,  // In a second.
  declare_short,
  declare_long,
  get_document,
  walk,
  get_record,
  remove_aged,
  sync,
  power_loss,
  back_up,
  restore,
  clock_far_ahead,  // For a moment, and nobody notices: everything ages.
  last_of_them,
};
struct Action {
  Act act;
  std::size_t host = 0;
  std::size_t from = 0;
};

class History {
 public:
  // The first promise that is broken; empty: none.
  static std::string broken_by(const std::vector<Action>& way, Variant variant) {
    History history{variant};
    for (const auto& [act, at, from] : way) {
      auto& host = history.hosts_[at];
      history.apply(act, host, history.hosts_[from].durable);
      if (history.reads_older(host)) return "a host reads an older value than before";
      if (auto broken = History{history}.heal(); !broken.empty()) return broken;
    }
    return {};
  }

 private:
  explicit History(Variant variant) : variant_{variant} { hosts_[2].skew = 1; }

  void apply(Act act, Host& host, const Store& other) {
    switch (act) {
      case Act::tick:
        ++second_;
        return;
      case Act::write:
        return write(host, {});
      case Act::erase:
        return is_live(host) ? write(host, {.tombstone = true}) : void();
      case Act::persist:
        return amend(host, 0);
      case Act::expire:
        return amend(host, now_ms(host) + 1000);
      case Act::declare_short:
      case Act::declare_long:
        return is_live(host) ? void() : learn(host, act == Act::declare_short ? 2 : 3);
      case Act::get_document:
        return learn(host, other.ttl);
      case Act::walk:
        return walk(host);
      case Act::get_record:
        return take(host, other.record);
      case Act::remove_aged:
        return remove_aged(host);
      case Act::sync:
        return sync(host);
      case Act::power_loss:
        return go_back(host, host.durable);
      case Act::back_up:
        host.backup = host.durable;
        return;
      case Act::restore:
        return lose(host, host.backup);
      case Act::clock_far_ahead:
        if (host.durable.ttl > 0) lose(host, {{}, host.durable.ttl, host.durable.walked});
        return;
      case Act::last_of_them:
        return;
    }
  }

  std::uint64_t now_ms(const Host& host) const { return (second_ + host.skew) * 1000; }
  bool is_live(const Host& host) const {
    return host.present.record && host.present.record->is_live(now_ms(host));
  }
  // Leaves room for the amendments of TtlLimit::shortened.
  core::Stamp stamp(const Host& host) {
    const auto stored_ms = host.present.record ? host.present.record->made().hlc.ms() : 0;
    const auto ms = std::max(now_ms(host), stored_ms);
    return {{core::Hlc::from_ms(ms).value + 4 * ++stamps_}, {~std::uint64_t{0}}};
  }

  void write(Host& host, core::RecordHead head) {
    head.stamp = stamp(host);
    const TtlLimit ttl{host.present.ttl};
    if (ttl.seconds > 0 && !head.tombstone) head.expiry_ms = ttl.expiry_for(now_ms(host), 0);
    host.present.record = head;
  }

  void amend(Host& host, std::uint64_t expiry_ms) {
    if (!is_live(host)) return;
    auto& head = *host.present.record;
    head.amend(core::ChangeKind::ttl_change, stamp(host));
    const auto from = variant_ == Variant::prolongs ? now_ms(host) : head.stamp.hlc.ms();
    const TtlLimit ttl{host.present.ttl};
    head.expiry_ms = ttl.seconds > 0 ? ttl.expiry_for(from, expiry_ms) : expiry_ms;
  }

  static void learn(Host& host, std::uint64_t ttl) {
    auto& known = host.present.ttl;
    if (ttl > 0 && (known == 0 || ttl < known)) known = ttl;
  }

  bool allows(std::uint64_t ttl, const core::RecordHead& head) const {
    const bool is_prolonged =
        variant_ == Variant::prolongs && head.is_amended() && head.expiry_ms != 0;
    return ttl == 0 || is_prolonged || TtlLimit{ttl}.allows(head);
  }

  void walk(Host& host) {
    auto& [record, ttl, walked] = host.present;
    if (walked == ttl) return;
    sync(host);
    walked = ttl;
    if (!record || allows(ttl, *record) || variant_ == Variant::no_walk) return;
    const core::Stamp fresh{stamp(host).hlc, {}};
    record = TtlLimit{ttl}.shortened(*record);
    if (variant_ == Variant::amends_now) record->amended = fresh;
  }

  bool is_aged(const Host& host, const core::RecordHead& head) const {
    const auto from = core::purgeable_from(head);
    const auto cut = second_ + host.skew + (variant_ == Variant::no_margin ? 1 : 0);
    // A stamp of the model stands for any moment of its second, also the first.
    return host.present.ttl > 0 && from &&
           from->ms() <= TtlLimit{host.present.ttl}.aged_at({cut}).ms();
  }

  void take(Host& host, const Head& record) {
    if (!record || is_aged(host, *record)) return;
    if (!allows(host.present.ttl, *record) && variant_ != Variant::takes_all) return;
    host.present.record = std::max(host.present.record, record);
  }

  void remove_aged(Host& host) {
    if (!host.present.record || !is_aged(host, *host.present.record)) return;
    sync(host);  // It was written seconds ago.
    host.present.record.reset();
  }

  void sync(Host& host) {
    host.durable = host.present;
    const auto& record = host.present.record;
    // The amendment of a walk is no command of a client.
    if (record && record->kind != core::ChangeKind::ttl_limit) {
      newest_ = std::max(newest_, record);
    }
  }

  static void go_back(Host& host, const Store& store) {
    host.present = host.durable = Store{store};
    host.seen.reset();
  }

  // A host loses only what another host holds, too.
  void lose(Host& host, const Store& left) {
    const auto& [record, ttl, walked] = host.durable;
    const auto has_all = [&](const Host& other) {
      return &other != &host && other.durable.ttl == ttl &&
             (other.durable.record >= record || variant_ == Variant::only_copy_aged);
    };
    if (std::ranges::any_of(hosts_, has_all)) go_back(host, left);
  }

  bool reads_older(Host& host) {
    const auto& record = host.present.record;
    const bool is_older = is_live(host) && host.seen && record->stamp < host.seen->stamp;
    host.seen = std::max(host.seen, record);
    return is_older;
  }

  // All hosts meet. Then each reads what the newest command has left, within the limit.
  std::string heal() {
    for (int round = 0; round < 2; ++round) {
      for (auto& host : hosts_) {
        for (const auto& other : hosts_) learn(host, other.present.ttl);
        for (const auto& other : hosts_) take(host, other.durable.record);
        walk(host);
        sync(host);
      }
    }
    const auto ttl = hosts_[0].present.ttl;
    auto wanted = newest_;
    if (wanted && !allows(ttl, *wanted)) wanted = TtlLimit{ttl}.shortened(*wanted);
    for (auto& host : hosts_) {
      for (const auto& other : hosts_) take(host, other.durable.record);
      const bool must_live = wanted && wanted->is_live(now_ms(host));
      if (is_live(host) && (!must_live || host.present.record->stamp != wanted->stamp)) {
        return "a deleted, replaced or expired value is back";
      }
      if (must_live && !is_live(host)) return "a live value is gone";
    }
    return {};
  }

  Variant variant_;
  std::array<Host, 3> hosts_;
  std::uint64_t second_ = 10;
  std::uint64_t stamps_ = 0;
  Head newest_;  // Of all versions that commands have made, and that were durable.
};

std::vector<Action> random_way(std::uint64_t seed) {
  core::Prng random{seed};
  // Each way prefers other actions; otherwise all would be alike.
  std::vector<Act> acts{Act::tick, Act::sync};
  for (int act = 0; act < static_cast<int>(Act::last_of_them); ++act) {
    acts.insert(acts.end(), random.below(4), static_cast<Act>(act));
  }
  std::vector<Action> way(60);
  for (auto& action : way) {
    action = {acts[random.below(acts.size())], random.below(3), random.below(3)};
  }
  return way;
}

TEST_CASE("under a max_ttl no value comes back, and none is lost") {
  for (const auto seed : seeds_of_walks(10'000)) {
    const auto broken = History::broken_by(random_way(seed), Variant::as_built);
    if (!broken.empty()) FAIL("seed ", seed, ": ", broken);
  }
}

void expect_needed(Variant variant, const std::vector<Action>& way) {
  CAPTURE(variant);
  CHECK(History::broken_by(way, variant) != "");
  CHECK(History::broken_by(way, Variant::as_built) == "");
}

TEST_CASE("each rule of a max_ttl is needed") {
  using enum Act;
  // Host 2 writes a value, and deletes it when host 1 has it.
  const auto after_delete = [](std::vector<Action> way, const std::vector<Action>& more) {
    way.insert(way.end(), {{write, 2}, {sync, 2}, {get_record, 1, 2}, {erase, 2}, {sync, 2}});
    way.insert(way.end(), more.begin(), more.end());
    return way;
  };
  const std::vector<Action> all_know{
      {declare_short, 2}, {sync, 2}, {get_document, 1, 2}, {sync, 1}};
  const std::vector<Action> declared_later{
      {sync, 1}, {declare_short, 2}, {tick}, {tick}, {tick}, {tick}, {remove_aged, 2},
      {walk, 2}, {get_record, 2, 1}};
  expect_needed(
      Variant::prolongs,
      after_delete(all_know, {{tick}, {tick}, {persist, 1}, {tick}, {remove_aged, 2}, {sync, 2}}));
  expect_needed(Variant::no_margin,
                after_delete(all_know, {{tick}, {tick}, {remove_aged, 2}, {sync, 2}}));
  expect_needed(Variant::only_copy_aged, after_delete(all_know, {{clock_far_ahead, 2}}));
  expect_needed(Variant::takes_all, after_delete({}, declared_later));
  expect_needed(Variant::no_walk, after_delete({}, declared_later));
  expect_needed(Variant::amends_now, {{write, 0},
                                      {sync, 0},
                                      {get_record, 1, 0},
                                      {declare_long, 2},
                                      {sync, 2},
                                      {expire, 0},
                                      {sync, 0},
                                      {get_document, 1, 2},
                                      {walk, 1},
                                      {tick}});
}

// ---- raising and lifting a limit ----------------------------------------------------------------

using stability::TtlDocument;
using stability::TtlMark;

enum class Shortcut {
  none,
  no_confirmations,  // A host ends a limit without waiting for the others.
  keeps_ageing,      // A host that has confirmed still purges by the old limit.
  frees_old_values,  // The new limit also counts for values from before.
  walks_too_early,   // A host shortens values by a limit that is retiring.
};

enum class Step {
  tick,
  write,
  erase,
  persist,
  lift,
  set_long,
  set_short,
  get_some_documents,
  get_documents,
  do_duties,
  walk,
  get_record,
  remove_aged,
  join,
  last_of_them,
};
struct Move {
  Step step;
  std::size_t host = 0;
  std::size_t from = 0;
};
using Moves = std::vector<Move>;

// One history with the real code of stability/ttl_schedule.h. Documents move one by one, in
// any order. The third host may join at any time, and learns of nothing before that.
class Raising {
 public:
  // `seed` decides which documents a partial transfer brings.
  static std::string broken_by(const Moves& way, Shortcut shortcut, std::uint64_t seed = 0) {
    Raising history{seed, shortcut};
    for (const auto& move : way) history.apply(move);
    return history.heal();
  }

 private:
  struct Member {
    core::NodeId id;
    Head record{};
    std::map<TtlDocument, std::pair<core::Hlc, TtlMark>> documents{};
    stability::TtlSchedule schedule{};
  };

  Raising(std::uint64_t seed, Shortcut shortcut) : random_{seed}, shortcut_{shortcut} {
    put(hosts_[0], hosts_[0].schedule.change_to(2));
  }

  void apply(const Move& move) {
    const auto step = move.step;
    auto& host = hosts_[move.host % members_.size()];
    const auto& other = hosts_[move.from % members_.size()];
    switch (step) {
      case Step::tick:
        second_ += 1 + move.host;
        return;
      case Step::write:
        return write(host, {.stamp = stamp(host)});
      case Step::erase:
        return is_live(host) ? write(host, {.stamp = stamp(host), .tombstone = true}) : void();
      case Step::persist:
        if (is_live(host))
          write(host, {.stamp = host.record->stamp,
                       .kind = core::ChangeKind::ttl_change,
                       .amended = stamp(host)});
        return;
      case Step::lift:
        return change(host, 0);
      case Step::set_long:
        return change(host, 9);
      case Step::set_short:
        return change(host, 2);
      case Step::get_some_documents:
      case Step::get_documents:
        return get_documents(host, other, step == Step::get_documents);
      case Step::do_duties:
        return do_duties(host);
      case Step::walk:
        return walk(host);
      case Step::get_record:
        return take(host, other.record);
      case Step::remove_aged:
        if (host.record && is_aged(host, *host.record)) host.record.reset();
        return;
      case Step::join:
        return join();
      case Step::last_of_them:
        return;
    }
  }

  void join() { members_ = {{1}, {2}, {3}}; }
  bool is_live(const Member& host) const {
    return host.record && host.record->is_live(second_ * 1000);
  }
  core::Stamp stamp(const Member& host) {
    return {{core::Hlc::from_ms(second_ * 1000).value + 4 * ++stamps_}, host.id};
  }
  std::optional<TtlLimit> limit_of(const Member& host, const core::RecordHead& head) const {
    if (shortcut_ == Shortcut::frees_old_values) return host.schedule.present();
    return host.schedule.limit_at(head.stamp.hlc);
  }

  void write(Member& host, core::RecordHead head) {
    const auto ttl = limit_of(host, head);
    if (ttl && !head.tombstone) head.expiry_ms = ttl->expiry_for(head.stamp.hlc.ms(), 0);
    host.record = head;
    newest_ = std::max(newest_, host.record);
  }

  // A shorter limit needs a host that is equal with the members.
  void change(Member& host, std::uint64_t seconds) {
    if (seconds != 0 && (!host.schedule.firm() || seconds < host.schedule.firm()->seconds)) {
      for (const auto& other : hosts_) get_documents(host, other, true);
    }
    put(host, host.schedule.change_to(seconds));
  }

  static void load(Member& host) {
    host.schedule = {};
    for (const auto& [document, version] : host.documents) {
      host.schedule.add({document, version.second}, version.first);
    }
  }

  void put(Member& host, const std::vector<stability::TtlWrite>& writes) {
    for (const auto& [document, mark] : writes) host.documents[document] = {stamp(host).hlc, mark};
    if (!writes.empty()) load(host);
  }

  void get_documents(Member& host, const Member& other, bool gets_all) {
    if (host.documents == other.documents) return;
    for (const auto& [document, version] : other.documents) {
      if (!gets_all && random_.below(2) == 0) continue;
      host.documents[document] = std::max(host.documents[document], version);
    }
    load(host);
  }

  void do_duties(Member& host) {
    const auto asked = shortcut_ == Shortcut::no_confirmations ? std::vector{host.id} : members_;
    put(host, host.schedule.duties_of(host.id, asked, stamp(host).hlc));
  }

  void walk(Member& host) {
    if (!host.record) return;
    auto ttl = host.schedule.certain_at(host.record->stamp.hlc);
    if (shortcut_ == Shortcut::walks_too_early) ttl = limit_of(host, *host.record);
    if (shortcut_ == Shortcut::frees_old_values) ttl = host.schedule.firm();
    if (ttl && !ttl->allows(*host.record)) host.record = ttl->shortened(*host.record);
  }

  bool is_aged(const Member& host, const core::RecordHead& head) const {
    const auto ttl =
        shortcut_ == Shortcut::keeps_ageing ? host.schedule.present() : host.schedule.firm();
    const auto from = core::purgeable_from(head);
    return ttl && from && from->ms() <= ttl->aged_at({second_}).ms();
  }

  void take(Member& host, const Head& record) {
    if (!record || is_aged(host, *record)) return;
    const auto ttl = limit_of(host, *record);
    if (!ttl || ttl->allows(*record)) host.record = std::max(host.record, record);
  }

  // All hosts meet. Then each reads what the newest command has left, within its limit.
  std::string heal() {
    join();
    for (int round = 0; round < 5; ++round) {
      for (auto& host : hosts_) {
        for (const auto& other : hosts_) get_documents(host, other, true);
        do_duties(host);
      }
    }
    for (auto& host : hosts_) walk(host);
    auto wanted = newest_;
    const auto ttl = wanted ? limit_of(hosts_[0], *wanted) : std::nullopt;
    if (ttl && !ttl->allows(*wanted)) wanted = ttl->shortened(*wanted);
    const bool must_live = wanted && wanted->is_live(second_ * 1000);
    for (auto& host : hosts_) {
      if (!host.schedule.awaited(members_).empty()) return "a retiring limit does not end";
      for (const auto& other : hosts_) take(host, other.record);
      if (is_live(host) && (!must_live || host.record->stamp != wanted->stamp)) {
        return "a deleted, replaced or expired value is back";
      }
      if (must_live && (!is_live(host) || host.record->expiry_ms != wanted->expiry_ms)) {
        return "a live value is gone, or ends early";
      }
    }
    return {};
  }

  core::Prng random_;
  Shortcut shortcut_;
  std::array<Member, 3> hosts_{Member{{1}}, Member{{2}}, Member{{3}}};
  std::vector<core::NodeId> members_{{1}, {2}};
  std::uint64_t second_ = 20;
  std::uint64_t stamps_ = 0;
  Head newest_;  // Of all versions that commands have made.
};

// A history that breaks a promise with this shortcut.
Moves story_of(Shortcut shortcut) {
  using enum Step;
  const Moves known{{get_documents, 1, 0}};
  const Moves lifted{{lift},         {do_duties},           {get_documents, 1, 0},
                     {do_duties, 1}, {get_documents, 0, 1}, {do_duties}};
  const Moves deleted{{write}, {write, 1}, {erase, 1}, {tick, 2}, {remove_aged, 1}};
  const std::map<Shortcut, std::vector<Moves>> stories{
      {Shortcut::no_confirmations, {known, {{lift}, {do_duties}, {do_duties}}, deleted}},
      {Shortcut::keeps_ageing, {lifted, deleted}},
      // Host 1 writes before it knows of any limit.
      {Shortcut::frees_old_values,
       {{{write, 1}, {write}, {erase}, {tick, 2}, {remove_aged}}, lifted}},
      {Shortcut::walks_too_early,
       {lifted, {{write}, {join}, {get_record, 2, 0}, {get_documents, 2, 1}, {walk, 2}}}}};
  Moves way;
  for (const auto& part : stories.at(shortcut)) way.insert(way.end(), part.begin(), part.end());
  return way;
}

constexpr std::array shortcuts{Shortcut::no_confirmations, Shortcut::keeps_ageing,
                               Shortcut::frees_old_values, Shortcut::walks_too_early};

// Purely random moves seldom complete a change in time to do harm. So they are mixed into stories.
Moves random_moves(std::uint64_t seed) {
  core::Prng random{seed};
  auto way = story_of(shortcuts[random.below(shortcuts.size())]);
  std::erase_if(way, [&](const Move&) { return random.below(10) == 0; });
  std::vector<Step> steps{Step::get_some_documents, Step::do_duties};
  for (int step = 0; step < static_cast<int>(Step::last_of_them); ++step) {
    steps.insert(steps.end(), random.below(3), static_cast<Step>(step));
  }
  for (auto left = random.below(60); left > 0; --left) {
    const Move move{steps[random.below(steps.size())], random.below(3), random.below(3)};
    way.insert(way.begin() + static_cast<std::ptrdiff_t>(random.below(way.size() + 1)), move);
  }
  return way;
}

TEST_CASE("under a max_ttl that is raised or lifted no value comes back, and none is lost") {
  for (const auto seed : seeds_of_walks(10'000)) {
    const auto broken = Raising::broken_by(random_moves(seed), Shortcut::none, seed);
    if (!broken.empty()) FAIL("seed ", seed, ": ", broken);
  }
}

TEST_CASE("each rule for raising a max_ttl is needed") {
  for (const auto shortcut : shortcuts) {
    CAPTURE(shortcut);
    CHECK(Raising::broken_by(story_of(shortcut), shortcut) != "");
    CHECK(Raising::broken_by(story_of(shortcut), Shortcut::none) == "");
  }
}

}
}
