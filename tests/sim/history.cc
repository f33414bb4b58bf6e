#include "sim/history.h"

#include <charconv>
#include <format>

#include "core/assert.h"
#include "core/key.h"
#include "core/prng.h"
#include "support/writes.h"

namespace starling::sim {
namespace {

constexpr char mark = '|';
constexpr std::size_t padding_bytes = 900;

// Most values are small, some are stored in blob files, and a few need several messages.
std::size_t length_of(std::uint64_t write) {
  const auto dice = core::mix(write);
  if (dice % 200 == 0) return 60'000;
  if (dice % 40 == 0) return 5'000;
  return dice % 120;
}

}

std::string stamp_text(const core::Stamp& stamp) {
  return std::format("{}.{}@{}", stamp.hlc.ms(), stamp.hlc.logical(), core::to_text(stamp.origin));
}

std::string text_of_key(core::BytesView key) {
  if (!core::is_element(key)) return core::decode_key(key).value_or(core::Bytes{key});
  const auto split = core::split_element(key);
  return std::format(
      "{} {}:{:.1}{}", text_of_key(split.base), static_cast<char>(split.kind), split.escaped,
      split.suffix.empty()
          ? ""
          : (split.is_share ? " share in " : " TTL of ") + stamp_text(split.first_generation()));
}

std::string rank_text(const Rank& rank) {
  const auto text = stamp_text(rank.stamp);
  return rank.amended != core::Stamp{} ? text + " amended at " + stamp_text(rank.amended) : text;
}

core::Bytes value_of(std::uint64_t write, bool is_padded) {
  auto value = std::to_string(write) + mark;
  const auto filler = static_cast<char>('a' + core::mix(write) % 26);
  value.append(length_of(write), filler);
  if (is_padded) value.append(padding_bytes, mark);
  return value;
}

std::optional<std::uint64_t> write_of(core::BytesView value) {
  std::uint64_t write = 0;
  const auto parsed = std::from_chars(value.data(), value.data() + value.size(), write);
  if (parsed.ec != std::errc{}) return std::nullopt;
  if (value_of(write) != value && value_of(write, true) != value) return std::nullopt;
  return write;
}

std::uint64_t History::begin(Intent intent) {
  const std::uint64_t id = writes_.size() + 1;
  writes_.push_back({.id = id, .intent = std::move(intent)});
  return id;
}

const Write* History::find(std::uint64_t id) const {
  return id == 0 || id > writes_.size() ? nullptr : &writes_[id - 1];
}

void History::ran(std::uint64_t write) {
  const auto& intent = writes_.at(write - 1).intent;
  running_[{intent.host, intent.key}].push_back(write);
}

void History::did_nothing(std::uint64_t write) { writes_.at(write - 1).did_nothing = true; }

void History::acknowledged(std::uint64_t write, std::uint64_t batches_written) {
  auto& acknowledged = writes_.at(write - 1);
  if (acknowledged.fate != Fate::open) return;  // The client hung up before the reply.
  acknowledged.fate = Fate::acknowledged;
  acknowledged.batches = batches_written;
}

void History::refused(std::uint64_t write) {
  auto& refused = writes_.at(write - 1);
  if (refused.fate == Fate::open) refused.fate = Fate::refused;
}

void History::abandoned(std::uint64_t write) {
  auto& abandoned = writes_.at(write - 1);
  if (abandoned.fate == Fate::open) abandoned.fate = Fate::unknown;
}

void History::lose(Exemption why, const std::function<bool(const Write&)>& is_gone) {
  for (auto& write : writes_) {
    if (write.at_least && !write.excuse && is_gone(write)) write.excuse = why;
  }
}

void History::on_new_disk(std::size_t host) {
  for (auto& write : writes_) {
    if (write.intent.host == host) write.batches = 0;
  }
}

// A batch may change one key several times. The last change wins.
void History::on_batch(std::size_t host, const ports::Batch& batch) {
  for (const auto& change : testing::writes_of(batch)) {
    const auto running = running_.find({host, change.key});
    if (running == running_.end()) continue;
    const auto& head = change.after.head;
    const auto& value = change.after.value;
    for (const auto id : running->second) {
      auto& write = writes_.at(id - 1);
      write.at_least = Rank{head};
      const bool is_its_own = write.intent.is_erase       ? head.tombstone
                              : write.intent.is_amendment ? head.is_amended()
                                                          : write_of(value) == id;
      if (!is_its_own) continue;
      write.rank = Rank{head};
      write.may_go = core::purgeable_from(head);
    }
  }
  for (const auto& change : testing::writes_of(batch)) running_.erase({host, change.key});
}

void History::on_down(std::size_t host, std::uint64_t batches_left) {
  std::erase_if(running_, [host](const auto& entry) { return entry.first.first == host; });
  for (auto& write : writes_) {
    if (write.intent.host != host) continue;
    if (write.fate == Fate::open) write.fate = Fate::unknown;
    if (write.fate != Fate::acknowledged || write.intent.level != node::Ack::fast) continue;
    if (write.batches > batches_left) write.excuse = Exemption::power_loss;
  }
}

}
