#include "model/one_key.h"

#include <algorithm>
#include <bit>
#include <deque>
#include <unordered_map>

#include "core/assert.h"
#include "merkle/hash.h"
#include "stability/rules.h"
#include "types/other_horizon.h"

namespace starling::model::one_key {
namespace {

constexpr std::uint64_t wait_ms = 100;
constexpr std::size_t base_place = 0;

constexpr std::size_t place_of(Item item) { return item * places_of_item; }
constexpr bool is_share(std::size_t place) { return place % places_of_item != 0; }

core::ElementKey key_at(std::size_t place) {
  const auto kind = place < places_of_item ? core::Kind::number : core::Kind::field;
  return {.base = {}, .kind = kind, .escaped = {}, .element = {}, .is_share = is_share(place)};
}

struct Placed {
  std::size_t place;
  core::Record record;
};

// All records of all states, so that a state is small.
class Pool {
 public:
  RecordId id_of(std::size_t place, core::Record record) {
    if (!record.head.tombstone) record.head.value_hash = merkle::value_hash(record.value);
    const auto bytes = core::encode_record(record) + static_cast<char>(place);
    const auto [known, is_new] = ids_.try_emplace(bytes, static_cast<RecordId>(all_.size() + 1));
    if (is_new) all_.push_back({place, std::move(record)});
    return known->second;
  }
  const Placed& operator[](RecordId id) const { return all_[id - 1]; }

 private:
  std::unordered_map<core::Bytes, RecordId> ids_;
  std::deque<Placed> all_;
};
Pool pool;

const core::RecordHead& head_of(RecordId id) { return pool[id].record.head; }

bool is_passed(RecordId id, core::Hlc horizon) {
  const auto from = core::purgeable_from(head_of(id));
  return from && *from <= horizon;
}

Commands commands_in(types::Decimal sum) {
  return static_cast<Commands>(sum.bits() / types::Decimal::from_integer(1).bits());
}

}

// One step of one host: what replica/ does, without a disk.
class State::Turn {
 public:
  Turn(State& state, std::size_t host, Rule left_out)
      : state_{state}, host_{state.hosts_[host]}, index_{host}, left_out_{left_out} {
    entry_.has_elements = entry_.has_shares = true;
    entry_.dead = host_.dead;
    entry_.is_removing = host_.is_removing != 0;
    entry_.base_expiry_ms = host_.base_expiry_ms;
    entry_.base_made = host_.base_made;
    follow_base();
  }

  Commands read(Item item) const {
    const auto now_ms = state_.now_ms();
    const auto floors = entry_.floors_under(base(), now_ms);
    types::Reading reading;
    for (auto place = place_of(item); place < place_of(item) + places_of_item; ++place) {
      if (host_.records[place] == 0) continue;
      const auto& [head, value, is_bare, context] = pool[host_.records[place]].record;
      if (place == base_place && head.is_live(now_ms)) reading.payload = value;
      if (place == base_place || head.tombstone) continue;
      reading.add(key_at(place), {{}, value, head.stamp, head.expiry_ms}, floors, now_ms);
    }
    if (!reading.payload && !reading.gain) return 0;
    const auto sum = types::sum_of(reading.payload, reading.gain.value_or(types::Decimal{}));
    return static_cast<Commands>(std::stoul(sum.value()));
  }

  bool run(const Step& step) {
    const bool has_item = step.act <= Act::erase;
    const auto item = has_item ? static_cast<Item>(step.what) : number;
    const bool is_hash = (read(field_f) | read(field_g)) != 0;
    const bool is_string = read(number) != 0;
    const bool writes_value = step.act == Act::set || step.act == Act::increment;
    if (item != number ? is_string : step.act == Act::increment && is_hash) return false;
    if (!writes_value && (item == number ? !is_hash && !is_string : read(item) == 0)) return false;
    if (step.act == Act::persist && state_.expiry_ms(index_) == 0) return false;

    const auto index = state_.commands_run_;
    const auto at_ms = static_cast<std::uint16_t>(state_.now_ms() + 1);
    stamp_ = {core::Hlc::from_ms(at_ms), {0x10000 + index_}};
    command_ = &state_.commands_[index];
    *command_ = {step,
                 at_ms,
                 0,
                 host_.seen,
                 host_.bases_seen,
                 read(item),
                 false,
                 std::countr_one(host_.held) == state_.rumours_sent_};
    const bool is_set = step.act == Act::set && item == number;
    if (writes_value && !is_set && !is_hash && !is_string) before_creating();
    write(step, item, std::int64_t{1} << index);
    host_.seen |= static_cast<Commands>(1u << index);
    if (command_->has_base) host_.bases_seen |= static_cast<Commands>(1u << index);
    ++state_.commands_run_;
    return true;
  }

  // False: the rumour is refused.
  bool hear(RecordId id) {
    const auto& [place, record] = pool[id];
    const auto ours = host_.records[place];
    const bool amends_ours =
        ours != 0 && record.head.is_amended() && record.head.stamp <= head_of(ours).stamp;
    const bool is_fresh =
        types::is_fresh_amendment(record.head, is_share(place), state_.complete_) &&
        (ours == 0 || is_passed(ours, host_.horizon));
    if (!is_fresh &&
        !stability::takes_rumour(host_.horizon, record.head.stamp.hlc, amends_ours, true)) {
      return false;
    }
    if (place == base_place) {
      if (holds(Rule::base_beyond_horizon) && types::is_beyond(record.head, host_.horizon)) {
        return false;
      }
      if (holds(Rule::set_beyond_horizon) && base() &&
          types::may_revive_shares(record, *base(), host_.horizon, state_.complete_)) {
        return false;
      }
    }
    take(id);
    return !is_share(place) || !is_dead(id);
  }

  // What a session finds at this place; zero: nothing.
  RecordId offer(std::size_t place) const {
    const auto id = host_.records[place];
    return id == 0 || is_passed(id, host_.horizon) || is_dead(id) ? 0 : id;
  }

  void take_from_session(RecordId id) {
    const auto before = host_.records;
    take(id);
    // A share may have been removed here while a SET was on its way.
    const bool is_below = head_of(id).made().hlc <= host_.horizon && !is_share(pool[id].place);
    if (is_below && host_.records != before) ++state_.gains_below_horizon_;
  }

  void sweep() {
    for (auto& id : host_.records) {
      if (id != 0 && is_dead(id)) id = 0;
    }
    forget_dead_shares();
    entry_.is_removing = false;
    follow_base();
  }

 private:
  bool holds(Rule rule) const { return rule != left_out_; }

  std::optional<core::RecordHead> base() const {
    const auto id = host_.records[base_place];
    return id == 0 ? std::nullopt : std::optional{head_of(id)};
  }

  void follow_base() {
    entry_.follow(base(), state_.now_ms(), host_.horizon);
    host_.dead = entry_.dead;
    host_.is_removing = entry_.is_removing;
    host_.base_expiry_ms = entry_.base_expiry_ms;
    host_.base_made = entry_.base_made;
  }

  bool is_dead(RecordId id) const {
    const auto& [place, record] = pool[id];
    return place != base_place && !record.head.tombstone &&
           entry_.dead.ends(is_share(place), record.head.stamp);
  }

  // Another base record may let them count again. Then the trees differ until the host has them
  // back.
  void forget_dead_shares() {
    for (std::size_t i = 0; i < state_.rumours_sent_; ++i) {
      const auto id = state_.rumours_[i];
      const bool is_above = head_of(id).made().hlc > host_.horizon;
      if (is_above && is_share(pool[id].place) && is_dead(id)) host_.held &= ~(1ull << i);
    }
  }

  void note_seen(RecordId id) {
    const auto& [place, record] = pool[id];
    if (is_share(place)) {
      host_.seen |= commands_in(types::Share::decode(record.value)->sum);
      return;
    }
    for (std::size_t i = 0; i < state_.commands_run_; ++i) {
      const auto& command = state_.commands_[i];
      const auto at = core::Hlc::from_ms(command.at_ms);
      const auto bit = static_cast<Commands>(1u << i);
      if (at == record.head.stamp.hlc) host_.seen |= bit;
      if (at == record.head.made().hlc && place == base_place) {
        host_.bases_seen |= bit | command.bases_seen;
      }
    }
  }

  void take(RecordId id) {
    const auto& [place, record] = pool[id];
    note_seen(id);
    const auto ours = host_.records[place];
    if (ours == id || (holds(Rule::no_late_elements) && is_dead(id))) return;
    if (ours == 0) return store(id);
    const auto& held = pool[ours].record;
    if (is_share(place) && held.head.stamp == record.head.stamp && holds(Rule::shares_join)) {
      return store(pool.id_of(place, types::join_shares(key_at(place), held, record)));
    }
    if (core::wins_over(record, held)) store(id);
  }

  void store(RecordId id) {
    const auto& [place, record] = pool[id];
    host_.records[place] = id;
    if (place == base_place) return follow_base();
    if (record.head.tombstone) {
      host_.removed_at = std::max(host_.removed_at, record.head.made().hlc);
    }
  }

  void send(std::size_t place, core::Record record) {
    const auto id = pool.id_of(place, std::move(record));
    store(id);
    if (place == base_place) command_->has_base = true;
    STARLING_ASSERT(state_.rumours_sent_ < rumours_max);
    host_.held |= std::uint64_t{1} << state_.rumours_sent_;
    state_.rumours_[state_.rumours_sent_++] = id;
  }

  void write(const Step& step, Item item, std::int64_t amount) {
    if (step.act == Act::increment) return add(item, amount);
    if (step.act == Act::persist) return amend(0);
    if (step.act == Act::expire) {
      command_->expiry_ms = static_cast<std::uint16_t>((state_.waits_ + step.what) * wait_ms);
      return amend(command_->expiry_ms);
    }
    core::Record record{{.stamp = stamp_, .tombstone = step.act == Act::erase}};
    if (step.act == Act::set) record.value = std::to_string(amount);
    if (item == number && base() &&
        types::keeps_ended_shares(*base(), state_.now_ms(), host_.horizon)) {
      record.context = {types::stamp_of_ended_shares(*base())};
    }
    const auto end = item == number ? places : place_of(item) + places_of_item;
    take_shares(place_of(item), end);
    send(place_of(item), std::move(record));
  }

  void take_shares(std::size_t begin, std::size_t end, core::Hlc begun_up_to = {~0ull}) {
    for (auto place = begin; place < end; ++place) {
      const auto id = host_.records[place];
      if (!is_share(place) || id == 0) continue;
      auto share = *types::Share::decode(pool[id].record.value);
      if (!share.has_gain() || head_of(id).stamp.hlc > begun_up_to) continue;
      share.take_all();
      send_share(place, share, head_of(id).stamp);
    }
  }

  void send_share(std::size_t place, const types::Share& share, const core::Stamp& since) {
    send(place, {{.stamp = since,
                  .expiry_ms = share.record_expiry_ms(),
                  .amended = since == stamp_ ? core::Stamp{} : stamp_},
                 share.encode()});
  }

  void add(Item item, std::int64_t amount) {
    const auto place = place_of(item) + 1 + index_;
    types::Share share;
    auto since = stamp_;
    if (const auto id = host_.records[place]; id != 0) {
      const auto old = *types::Share::decode(pool[id].record.value);
      if (old.has_gain() &&
          !entry_.floors_under(base(), state_.now_ms()).ends(true, head_of(id).stamp)) {
        share = old;
        since = head_of(id).stamp;
      }
    }
    share.sum = share.sum + types::Decimal::from_integer(amount);
    share.added_at = stamp_.hlc;
    send_share(place, share, since);
  }

  void amend(std::uint64_t expiry_ms) {
    const auto old = base();
    auto stamp = types::stamp_to_amend(old, state_.now_ms(), host_.horizon);
    if (stamp.origin == core::origin_of_expiry && stamp != old->stamp) {
      if (holds(Rule::expire_takes_shares)) take_shares(0, places, stamp.hlc);
      if (!holds(Rule::floor_after_expiry) && old->tombstone) stamp = old->stamp;
    }
    core::Record record{{.stamp = stamp, .tombstone = true}};
    if (old && old->stamp == stamp) record = pool[host_.records[base_place]].record;
    record.head.expiry_ms = expiry_ms;
    record.head.amended = stamp_;
    send(base_place, std::move(record));
  }

  void before_creating() {
    if (state_.expiry_ms(index_) == 0 || !holds(Rule::creation_ends_ttl)) return;
    const auto amended = base()->made().hlc;
    if (host_.removed_at > amended || host_.horizon >= amended) amend(0);
  }

  State& state_;
  Host& host_;
  const std::size_t index_;
  const Rule left_out_;
  types::KeyMetadata entry_;
  core::Stamp stamp_;  // Of the command that runs.
  Command* command_ = nullptr;
};

// Commands have the even milliseconds.
std::uint64_t State::now_ms() const { return waits_ * wait_ms + 2u * commands_run_ + 1; }

std::uint64_t State::expiry_ms(std::size_t host) const {
  const auto id = hosts_[host].records[base_place];
  return id == 0 || head_of(id).is_expired(now_ms()) ? 0 : head_of(id).expiry_ms;
}

Values State::read(std::size_t host) const {
  auto copy = *this;
  const Turn turn{copy, host, Rule::none};
  return {turn.read(number), turn.read(field_f), turn.read(field_g)};
}

// The newest reading up to which all hosts hold everything.
core::Hlc State::held_by_all() const {
  const auto first =
      static_cast<std::size_t>(std::countr_one(hosts_[0].held & hosts_[1].held & hosts_[2].held));
  return core::Hlc::from_ms(first < rumours_sent_ ? head_of(rumours_[first]).made().hlc.ms() - 1
                                                  : now_ms());
}

bool State::apply(const Step& step, Rule left_out) {
  auto& host = hosts_[step.host];
  switch (step.act) {
    case Act::wait:
      ++waits_;
      return true;
    case Act::hear:
      if (step.what >= rumours_sent_) return false;
      if (!Turn{*this, step.host, left_out}.hear(rumours_[step.what])) return false;
      host.held |= std::uint64_t{1} << step.what;
      return true;
    case Act::give:
    case Act::repair:
      return repair(step, left_out);
    case Act::acknowledge:
      acknowledge(left_out);
      return true;
    case Act::move_horizon:
      return std::exchange(host.horizon, horizon_) != horizon_;
    case Act::sweep:
      Turn{*this, step.host, left_out}.sweep();
      return true;
    case Act::purge:
      // The store purges without a look at the key metadata.
      std::ranges::replace_if(
          host.records, [&](RecordId id) { return id != 0 && is_passed(id, host.horizon); }, 0);
      return true;
    default:
      return commands_run_ < commands_max && rumours_sent_ + places <= rumours_max &&
             Turn{*this, step.host, left_out}.run(step);
  }
}

bool State::repair(const Step& step, Rule left_out) {
  auto& one = hosts_[step.host];
  auto& other = hosts_[step.peer];
  if (step.host == step.peer || one.horizon != other.horizon) return false;
  Turn ours{*this, step.host, left_out};
  Turn theirs{*this, step.peer, left_out};
  const auto give = [](const Turn& from, Turn& to, std::size_t place) {
    const auto id = from.offer(place);
    if (id != 0) to.take_from_session(id);
  };
  if (step.act == Act::give) {
    give(ours, theirs, step.what);
    return true;
  }
  for (std::size_t place = 0; place < places; ++place) {
    give(ours, theirs, place);
    give(theirs, ours, place);
  }
  one.held = other.held = one.held | other.held;
  one.seen = other.seen = one.seen | other.seen;
  one.bases_seen = other.bases_seen = one.bases_seen | other.bases_seen;
  return true;
}

void State::acknowledge(Rule left_out) {
  const auto held = held_by_all();
  const auto settled = settling_.on_reached(held, core::Hlc::from_ms(now_ms()), 0);
  const auto next = left_out == Rule::settled_horizon ? held : settled;
  if (next <= horizon_) return;
  horizon_ = next;
  complete_ = held;
}

void State::finish(Rule left_out) {
  const auto for_all = [&](Act act) {
    for (std::uint8_t host = 0; host < hosts; ++host) {
      apply({act, host, 0, static_cast<std::uint8_t>((host + 1) % hosts)}, left_out);
    }
  };
  for_all(Act::move_horizon);
  for_all(Act::repair);
  for_all(Act::sweep);
  for_all(Act::repair);
  if (are_equal()) return;
  // A share may be dead only on the hosts that still have the base record.
  for_all(Act::purge);
  for_all(Act::sweep);
  for_all(Act::repair);
}

void State::pass_everything(Rule left_out) {
  horizon_ = core::Hlc::from_ms(now_ms());
  for (std::uint8_t host = 0; host < hosts; ++host) {
    for (const auto act : {Act::move_horizon, Act::purge, Act::sweep}) apply({act, host}, left_out);
  }
}

bool State::are_equal() const {
  const auto tree_of = [](const Host& host) {
    auto tree = host.records;
    std::ranges::replace_if(
        tree, [&](RecordId id) { return id != 0 && is_passed(id, host.horizon); }, 0);
    return tree;
  };
  return tree_of(hosts_[0]) == tree_of(hosts_[1]) && tree_of(hosts_[0]) == tree_of(hosts_[2]);
}

std::string text_of(const Step& step) {
  constexpr const char* acts[] = {"set",          "increment", "erase", "expire", "persist",
                                  "wait",         "hear",      "give",  "repair", "acknowledge",
                                  "move_horizon", "sweep",     "purge"};
  return std::string{"{"} + acts[static_cast<std::size_t>(step.act)] + ", " +
         std::to_string(step.host) + ", " + std::to_string(step.what) + ", " +
         std::to_string(step.peer) + "}";
}

}
