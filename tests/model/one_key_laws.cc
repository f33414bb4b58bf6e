// The laws of src/types/README.md. They look only at the commands, at what each host had seen when
// it ran one, and at what the hosts read. They know nothing of floors and shares.

#include <bit>
#include <ranges>

#include "model/one_key.h"

namespace starling::model::one_key {
namespace {

constexpr bool contains(Commands set, std::size_t index) { return (set >> index & 1) != 0; }

class Laws {
 public:
  explicit Laws(const State& state) : state_{state} {}

  bool is_write(std::size_t w) const { return act(w) == Act::set || act(w) == Act::increment; }
  Item item(std::size_t w) const { return static_cast<Item>(at(w).step.what); }

  // Laws 1 and 2, if only the commands `known` had run.
  bool is_replaced(std::size_t w, Commands known = 0xFFFF) const {
    return any([&](std::size_t r) {
      if (!contains(known, r) || !replaces(r) || (item(r) != number && item(r) != item(w))) {
        return false;
      }
      return act(w) == Act::increment ? contains(at(r).seen, w) : r > w;
    });
  }

  // Law 3: some TTL may have ended the write.
  bool may_have_expired(std::size_t w) const {
    return any([&](std::size_t e) { return ends(e, w) && !is_cancelled(e); });
  }

  // Law 4: a TTL has ended the write, and no host had prolonged it.
  bool has_expired(std::size_t w) const {
    return any([&](std::size_t e) {
      const auto is_missed = [&](std::size_t c) {
        return replaces_key(c) && c > e && !contains(at(c).seen, w);
      };
      return ends(e, w) && at(w).at_ms < at(e).expiry_ms && is_unopposed(e) &&
             !(act(w) == Act::increment && any(is_missed)) && !(replaces_key(w) && w > e);
    });
  }

  // Law 6. The last command has created the key, and each command had seen all earlier ones.
  bool has_created_key_in_sequence() const {
    const auto last = state_.commands() - 1;
    const auto was_unaware = [&](std::size_t c) { return !at(c).held_all; };
    const auto is_older = [&](std::size_t w) {
      return w < last && is_write(w) && !is_replaced(w, static_cast<Commands>(~(1u << last)));
    };
    return state_.commands() > 0 && is_write(last) && !any(was_unaware) && !any(is_older);
  }

 private:
  const Command& at(std::size_t index) const { return state_.command(index); }
  Act act(std::size_t index) const { return at(index).step.act; }
  bool has_seen_base(std::size_t later, std::size_t earlier) const {
    return contains(at(later).bases_seen, earlier);
  }
  bool replaces(std::size_t r) const { return act(r) == Act::set || act(r) == Act::erase; }
  bool replaces_key(std::size_t r) const { return replaces(r) && item(r) == number; }
  bool any(const auto& holds) const {
    return std::ranges::any_of(std::views::iota(std::size_t{0}, state_.commands()), holds);
  }

  // Increments of one host end together, if the earlier ones still counted at the later ones.
  std::uint64_t began_ms(std::size_t w) const {
    for (std::size_t earlier = 0; act(w) == Act::increment && earlier < w; ++earlier) {
      const bool is_its_own =
          act(earlier) == Act::increment && at(earlier).step.host == at(w).step.host;
      if (is_its_own && contains(at(w).read, earlier)) return began_ms(earlier);
    }
    return at(w).at_ms;
  }

  bool ends(std::size_t e, std::size_t w) const {
    return act(e) == Act::expire && at(e).expiry_ms <= state_.now_ms() &&
           began_ms(w) < at(e).expiry_ms;
  }

  // Another command has taken the place of the TTL, and no host has acted on its end.
  bool is_cancelled(std::size_t e) const {
    return any([&](std::size_t c) {
      const bool is_in_time = at(c).has_base && at(c).at_ms < at(e).expiry_ms;
      const auto is_unaware = [&](std::size_t o) {
        return at(o).at_ms > at(e).expiry_ms && has_seen_base(o, e) && !has_seen_base(o, c);
      };
      return is_in_time && (has_seen_base(c, e) || beats_unseen(c, e)) && !any(is_unaware);
    });
  }

  // Law 3: EXPIRE never beats a SET or DEL that its node had not seen. But it does if its node had
  // seen a later one, or a later end of a TTL.
  bool beats_unseen(std::size_t c, std::size_t e) const {
    const auto is_later = [&](std::size_t o) {
      const bool has_ended = at(c).at_ms < at(o).expiry_ms && at(o).expiry_ms < at(e).at_ms;
      return has_seen_base(e, o) && (has_ended || (replaces_key(o) && o >= c));
    };
    return replaces_key(c) && !any(is_later);
  }

  // Its host had seen all earlier changes of the base record, and all others came after its end.
  bool is_unopposed(std::size_t e) const {
    return !any([&](std::size_t c) {
      const bool is_after_end = has_seen_base(c, e) && at(c).at_ms > at(e).expiry_ms;
      return c != e && at(c).has_base && !has_seen_base(e, c) && !is_after_end;
    });
  }

  const State& state_;
};

// A replacement reaches a host in parts, so increments may count there a little longer.
std::string broken_now(const State& state) {
  const Laws laws{state};
  for (std::size_t host = 0; host < hosts; ++host) {
    const auto values = state.read(host);
    for (std::size_t w = 0; w < state.commands(); ++w) {
      const bool is_read =
          state.command(w).step.act == Act::set && contains(values[laws.item(w)], w);
      if (is_read && laws.is_replaced(w, state.seen_by(host))) return "a replaced value is read";
    }
  }
  if (laws.has_created_key_in_sequence() &&
      state.expiry_ms(state.command(state.commands() - 1).step.host) != 0) {
    return "a new key has a TTL";
  }
  return {};
}

std::string broken_at_end(const State& state, const Values& values) {
  const Laws laws{state};
  Values possible{};
  for (std::size_t w = 0; w < state.commands(); ++w) {
    if (!laws.is_write(w)) continue;
    possible[laws.item(w)] |= static_cast<Commands>(1u << w);
    const auto name = "command " + std::to_string(w);
    if (!contains(values[laws.item(w)], w)) {
      if (!laws.is_replaced(w) && !laws.may_have_expired(w)) return name + " is lost";
    } else if (laws.is_replaced(w)) {
      return name + " was replaced, and counts";
    } else if (laws.has_expired(w)) {
      return name + " has expired, and counts";
    }
  }
  for (std::size_t item = 0; item < items; ++item) {
    if ((values[item] & ~possible[item]) != 0) return "a command counts twice";
  }
  return {};
}

}

std::string broken_law(const State& state, Rule left_out) {
  if (auto broken = broken_now(state); !broken.empty()) return broken;
  auto end = state;
  end.finish(left_out);
  if (!end.are_equal()) return "repair does not make the hosts equal";
  const auto values = end.read(0);
  if (auto broken = broken_at_end(end, values); !broken.empty()) return broken;
  if (end.has_gained_below_horizon()) return "a host gains a record below its horizon";
  end.pass_everything(left_out);
  for (std::size_t host = 0; host < hosts; ++host) {
    if (end.read(host) != values) return "a purge changes what is read";
  }
  return {};
}

}
