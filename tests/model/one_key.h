#pragma once
// Three hosts and one key with TTLs. Each host is a real replica (src/replica) on a map. The model
// adds commands, rumours that arrive late or twice, restarts, and a horizon that each host hears of
// at its own time.
//
// Command number i writes or adds 2^i. So what a host reads tells which commands count.

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

namespace starling::model::one_key {

inline constexpr std::size_t hosts = 3;
inline constexpr std::size_t commands_max = 12;
inline constexpr std::uint64_t tick_ms = 500;  // So a key can expire in the second of its creation.
inline constexpr std::uint64_t never = ~std::uint64_t{0};

// What a command works on.
enum class Item : std::uint8_t {
  hash,    // The key, with a field for each write.
  number,  // The key, as a string with increments.
  field,   // One field with increments, and with a TTL of its own.
};

enum class Act : std::uint8_t {
  add,        // HSET of a new field, INCRBY or HINCRBY.
  overwrite,  // HSET of the field of the first command.
  set,        // SET, or HSET of the one field.
  remove,     // HDEL of the oldest field.
  erase,      // DEL, or HDEL of the one field.
  expire,     // EXPIRE or HEXPIRE; without ticks, PERSIST or HPERSIST.
  tick,
  hear,
  acknowledge,  // All hosts get everything but the last `ticks` commands, and know that.
  learn,        // The host hears of the horizon.
  restart,      // The same, but it is killed after `ticks` turns of its sweep and purge.
};

inline constexpr std::uint64_t all_rumours = ~std::uint64_t{0};
struct Step {
  Act act;
  std::uint8_t host = 0;
  std::uint8_t ticks = 0;   // The TTL that the same call sets; 0: none.
  std::uint64_t hears = 0;  // The rumours that arrive just before, by their numbers modulo 64.
  Item item = Item::hash;
};
std::string text_of(const Step& step);

struct Play {
  // None: the steps name their items. Then only those laws are judged that need no commands.
  std::optional<Item> item{};
  std::uint64_t max_ttl_seconds = 0;
  bool sends_withheld = false;  // A mutant: peers get the values that their writers withhold.
};
// The law that the history breaks, immediately or after repair; empty: none. Steps that are
// impossible are left out.
std::string broken_law(const Play& play, std::span<const Step> steps);

// ---- the laws (one_key_laws.cc) -----------------------------------------------------------------
// They look at the commands and at what is read, never at generations.

using Commands = std::uint32_t;  // A set, by their numbers.
std::vector<std::size_t> numbers_in(Commands set);

struct Command {
  Act act;
  std::size_t host;
  std::uint64_t at_ms;
  std::size_t field;
  std::uint64_t end_ms = 0;   // The TTL that it has set, or `never`; 0: it has set none.
  std::uint64_t told_ms = 0;  // The end that its host reported after it.
  bool creates = false;
  bool reuses = false;   // It has created the key where an earlier TTL still ran.
  Commands read = 0;     // The writes that its host read, itself included.
  Commands sure = 0;     // Those of them whose strings had arrived.
  Commands origins = 0;  // The creations on which it may stand.
  Commands took = 0;     // The increments that it replaces.
  Commands heard = 0;    // The commands of which its host had all records.
};

struct View {
  Commands writes = 0;
  std::uint64_t end_ms = 0;  // 0: the item is absent.
  friend bool operator==(const View&, const View&) = default;
};

class Laws {
 public:
  Laws(Item item, std::vector<Command> log);

  // `view`: what all hosts read at this time, after repair.
  std::string broken_by(const View& view, std::uint64_t now_ms) const;
  // When all TTLs have ended and are purged. `kept`: what is read, or in a journal.
  std::string broken_in_the_end(Commands kept) const;

 private:
  void relate(Item item, std::size_t write);

  std::vector<Command> log_;
  Commands writes_ = 0;
  Commands replaced_ = 0;
  Commands ttls_ = 0;
  // For each write, the commands whose TTL may end it, and those whose TTL must.
  std::vector<Commands> may_;
  std::vector<Commands> must_;
  bool have_all_ttls_ = true;
};

}
