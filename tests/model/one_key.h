#pragma once
// Three hosts and one key with elements and shares. The real code of src/types decides what is
// dead, what a key reads as, which base record EXPIRE writes, and how shares join. The model adds
// commands, rumours that arrive late or twice, sessions, and a horizon that each host hears of at
// its own time.
//
// Command number i writes or adds 2^i. So the value that a host reads tells which commands count.

#include <array>
#include <cstdint>
#include <string>

#include "core/record.h"
#include "stability/settling.h"
#include "types/key_metadata.h"

namespace starling::model::one_key {

inline constexpr std::size_t hosts = 3;
inline constexpr std::size_t commands_max = 10;
inline constexpr std::size_t rumours_max = 64;

// What can be read: the key as a string, and two fields. The model lets both types live side by
// side.
enum Item : std::uint8_t { number, field_f, field_g, items };
// Each item has a record of its own, and one share for each host. That of `number` is the base
// record.
inline constexpr std::size_t places_of_item = 1 + hosts;
inline constexpr std::size_t places = items * places_of_item;

enum class Rule : std::uint8_t {
  none,
  settled_horizon,
  base_beyond_horizon,
  floor_after_expiry,
  expire_takes_shares,
  set_beyond_horizon,
  shares_join,
  no_late_elements,
  creation_ends_ttl,
};

enum class Act : std::uint8_t {
  set,  // SET or HSET.
  increment,
  erase,  // DEL or HDEL.
  expire,
  persist,
  wait,         // Until the shortest TTL ends.
  hear,         // A rumour.
  give,         // One record, in a session that then breaks.
  repair,       // A whole session.
  acknowledge,  // All members are known to hold everything up to some time.
  move_horizon,
  sweep,
  purge,
};
struct Step {
  Act act;
  std::uint8_t host = 0;
  // The item of a command; for how many waits a TTL lasts; the number of a rumour; a place.
  std::uint8_t what = 0;
  std::uint8_t peer = 0;
};
std::string text_of(const Step& step);

using Commands = std::uint16_t;  // A set, by their numbers.
using Values = std::array<Commands, items>;
using RecordId = std::uint32_t;  // Equal records have one id. Zero: no record.

struct Command {
  Step step;
  std::uint16_t at_ms;
  std::uint16_t expiry_ms;  // Of EXPIRE.
  Commands seen;            // Its host had got their values, removals or increments.
  Commands bases_seen;  // Its host had got their base records, or base records of commands that had
                        // seen these.
  Commands read;        // These counted for its item.
  bool has_base;        // It has written the base record.
  bool held_all;        // Its host held all records that had been written.
};

// A value without padding: the search compares states by their bytes.
class State {
 public:
  // False, and the state is of no use any more, if the step is impossible.
  bool apply(const Step& step, Rule left_out);
  // All hosts get the newest horizon, and repair each other.
  void finish(Rule left_out);
  // After finish(): the horizon passes all records, and the hosts purge and sweep.
  void pass_everything(Rule left_out);

  Values read(std::size_t host) const;
  Commands seen_by(std::size_t host) const { return hosts_[host].seen; }
  std::size_t commands() const { return commands_run_; }
  const Command& command(std::size_t index) const { return commands_[index]; }
  std::size_t rumours() const { return rumours_sent_; }
  std::uint64_t now_ms() const;
  bool has_horizon() const { return horizon_ != core::Hlc{}; }
  bool are_equal() const;
  bool has_gained_below_horizon() const { return gains_below_horizon_ > 0; }
  // Of the TTL that is running; 0: none.
  std::uint64_t expiry_ms(std::size_t host) const;

 private:
  struct Host {
    std::array<RecordId, places> records;
    core::Hlc horizon;
    std::uint64_t held;  // Rumours: it holds these records, or what has replaced them.
    Commands seen;
    Commands bases_seen;
    // The parts of its metadata entry that decide about floors.
    std::uint32_t is_removing;
    types::Floors dead;
    std::uint64_t base_expiry_ms;
    core::Hlc base_made;
    core::Hlc removed_at;
  };
  class Turn;

  core::Hlc held_by_all() const;
  bool repair(const Step& step, Rule left_out);
  void acknowledge(Rule left_out);

  std::array<Host, hosts> hosts_{};
  std::array<Command, commands_max> commands_{};
  std::array<RecordId, rumours_max> rumours_{};
  std::uint16_t commands_run_ = 0;
  std::uint16_t rumours_sent_ = 0;
  std::uint16_t waits_ = 0;
  std::uint16_t gains_below_horizon_ = 0;
  stability::Settling settling_;
  core::Hlc horizon_{};   // The newest one of any host.
  core::Hlc complete_{};  // All hosts had acknowledged so much when it moved.
};

// The law that the state breaks, now or when everything has been delivered; empty: none.
std::string broken_law(const State& state, Rule left_out);

}
