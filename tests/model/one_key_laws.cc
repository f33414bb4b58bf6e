// The laws of TTLs in src/crdt/README.md.

#include <bit>
#include <utility>

#include "model/one_key.h"

namespace starling::model::one_key {
namespace {

Commands later_than(std::size_t command) { return ~Commands{0} << (command + 1); }
bool is_among(std::size_t command, Commands set) { return (set >> command & 1) != 0; }

}

std::vector<std::size_t> numbers_in(Commands set) {
  std::vector<std::size_t> numbers;
  for (; set != 0; set &= set - 1) numbers.push_back(std::countr_zero(set));
  return numbers;
}

Laws::Laws(Item item, std::vector<Command> log)
    : log_{std::move(log)}, may_(log_.size()), must_(log_.size()) {
  for (std::size_t at = 0; at < log_.size(); ++at) {
    if (log_[at].end_ms != 0) ttls_ |= 1U << at;
    have_all_ttls_ &= log_[at].end_ms != never;
    if (log_[at].act <= Act::set) relate(item, at);
  }
}

void Laws::relate(Item item, std::size_t number) {
  const auto& write = log_[number];
  const Commands bit = 1U << number;
  writes_ |= bit;
  bool has_got_ttl = !write.creates;
  for (std::size_t at = 0; at < log_.size(); ++at) {
    const auto& other = log_[at];
    const bool is_of_same_field = item == Item::hash && other.field == write.field;
    if (item != Item::hash && write.act == Act::add) {
      replaced_ |= other.took & bit;
    } else if (at > number &&
               (other.act == Act::erase || other.act == Act::set || is_of_same_field)) {
      replaced_ |= bit;
    }
    if ((other.end_ms != 0 || other.reuses) && (other.origins & write.origins) != 0) {
      may_[number] |= 1U << at;
    }
    if (other.end_ms == 0) continue;
    for (const auto seen : numbers_in(other.sure)) {
      const bool is_same_key =
          std::has_single_bit(write.origins) && log_[seen].origins == write.origins;
      if (seen == number || is_same_key) must_[number] |= 1U << at;
    }
    has_got_ttl |= other.host == write.host && is_among(number, other.read);
  }
  have_all_ttls_ &= has_got_ttl;
}

std::string Laws::broken_by(const View& view, std::uint64_t now_ms) const {
  if (have_all_ttls_ && view.end_ms == never) return "the key has no TTL";
  if ((view.writes & replaced_) != 0) return "deleted data are back";
  Commands ended = 0;
  for (const auto ttl : numbers_in(ttls_)) ended |= Commands{log_[ttl].end_ms <= now_ms} << ttl;
  for (const auto number : numbers_in(writes_ & ~replaced_)) {
    const auto may = may_[number];
    if (is_among(number, view.writes)) {
      for (const auto ttl : numbers_in(must_[number] & ended)) {
        if ((may & ~ended & later_than(ttl)) == 0) return "expired data are back";
      }
      continue;
    }
    for (const auto ttl : numbers_in(ttls_ & ~ended)) {
      if (is_among(number, log_[ttl].sure) && (ended & later_than(ttl)) == 0) {
        return "prolonged data are lost";
      }
      if (is_among(ttl, must_[number]) && (may & ended & later_than(ttl)) == 0) {
        return "the later TTL does not hold";
      }
    }
    if ((may & ended) == 0) return "a write is lost, and no TTL of its key has ended";
    const auto& write = log_[number];
    if (write.told_ms > now_ms && write.end_ms == 0 && (may & ended & ~write.heard) == 0) {
      return "a write ends before the TTL that its host reported";
    }
  }
  return {};
}

std::string Laws::broken_in_the_end(Commands kept) const {
  for (const auto number : numbers_in(writes_ & ~replaced_ & ~kept)) {
    bool was_in_time = false;
    for (const auto ttl : numbers_in(may_[number] & ttls_)) {
      was_in_time |= log_[ttl].end_ms != never && log_[number].at_ms < log_[ttl].end_ms &&
                     (must_[number] & later_than(ttl)) == 0;
    }
    if (!was_in_time) return "a write after the end is in no journal";
  }
  return {};
}

}
