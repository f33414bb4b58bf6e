#include "reconcile/common/exchange.h"

#include <algorithm>
#include <iterator>
#include <ranges>
#include <utility>

#include "core/key.h"
#include "core/limits.h"
#include "reconcile/common/division.h"
#include "reconcile/common/size.h"
#include "reconcile/limits.h"

namespace starling::reconcile {
namespace {

using core::Errc;
using core::fail;

// A list of this many hashes is cheap to send again, and can share a question with other lists.
constexpr std::size_t unsplit_keys_max = 128;

// Keys that share a hash must stay in one question, or the peer might send the first key twice and
// never the second.
bool should_split(std::vector<std::uint32_t> hashes) {
  if (hashes.size() <= unsplit_keys_max) return false;
  std::ranges::sort(hashes);
  return std::ranges::adjacent_find(hashes) == hashes.end();
}

}

bool is_removable(core::BytesView key) {
  return core::is_element(key) || core::space_of(key) == core::siblings;
}

std::optional<core::Stamp> generation_of(core::BytesView key, const core::Record& record) {
  if (!core::is_element(key) || record.head.is_dead_when_made()) return std::nullopt;
  const auto element = core::split_element(key);
  if (element.is_ttl) return std::nullopt;
  if (element.is_share) return element.generation().id;
  core::BytesView value = record.value;
  return core::take_generation(value).transform([](const auto& found) { return found.id; });
}

void Pulls::want(Wish wish) {
  if (wish.records() == 0) return;
  keys_waiting_ += wish.records();
  wishes_.push_back(std::move(wish));
}

void Pulls::wait_first(Wish wish) {
  keys_waiting_ += wish.records();
  wishes_.push_front(std::move(wish));
}

// Takes the whole first wish, or at most `capacity` of its keys if it is split.
Pulls::Wish Pulls::take_first(std::size_t capacity) {
  auto wish = std::move(wishes_.front());
  wishes_.pop_front();
  keys_waiting_ -= wish.records();
  if (wish.is_split && wish.wanted.keys.size() > capacity) {
    auto rest = wish;
    auto& keys = rest.wanted.keys;
    keys.erase(keys.begin(), keys.begin() + static_cast<std::ptrdiff_t>(capacity));
    wait_first(std::move(rest));
    wish.wanted.keys.resize(capacity);
  }
  return wish;
}

bool Pulls::may_get_large() const {
  return std::ranges::any_of(questions_, [](const auto& one) { return !one.second.defers_large; });
}

bool Pulls::has_question() const {
  return keys_waiting_ > 0 && !(expects_large_ && may_get_large());
}

std::optional<Pull> Pulls::take_question(std::uint32_t request) {
  if (wishes_.empty()) return std::nullopt;
  Question question{.defers_large = may_get_large()};
  auto capacity = keys_per_question();
  const bool is_stream = wishes_.front().streamed > 0;
  // Outlines are a little larger than asked for, and the rest of an answer would come out of order.
  if (is_stream) capacity -= capacity / 4;
  std::size_t bytes = 0;
  while (capacity > 0 && !wishes_.empty() && bytes < core::limits::batch_bytes_max &&
         question.wishes.size() < core::limits::ranges_per_message_max) {
    const auto count = wishes_.front().records();
    const bool is_split = wishes_.front().is_split;
    if ((is_split || count > capacity) && !question.wishes.empty()) break;
    if (is_stream != (wishes_.front().streamed > 0)) break;
    auto part = take_first(capacity);
    capacity -= std::min(capacity, count);
    bytes += size_of(part.wanted);
    question.round = std::max(question.round, part.round + 1);
    question.wishes.push_back(std::move(part));
    if (is_split) break;
  }
  std::ranges::sort(question.wishes, {}, [](const Wish& wish) { return wish.wanted.range.begin; });
  Pull pull{.request = request, .defers_large = question.defers_large};
  // Without a margin, a part with slightly larger records would need another round trip.
  const auto bytes_max = batch_bytes_ + (question.wishes.front().is_split ? batch_bytes_ / 4 : 0);
  if (bytes_max < core::limits::batch_bytes_max) {
    pull.bytes_max = static_cast<std::uint32_t>(bytes_max);
  }
  for (const auto& wish : question.wishes) pull.wanted.push_back(wish.wanted);
  questions_.emplace(request, std::move(question));
  return pull;
}

std::size_t Pulls::keys_per_question() const {
  return std::clamp(batch_bytes_ / record_bytes_, std::size_t{1}, core::limits::batch_records_max);
}

std::uint64_t Pulls::expected_bytes() const {
  return std::min(keys_waiting_, keys_per_question()) * record_bytes_;
}

core::Result<Pulls::Position> Pulls::check(const Question& question, const PullReply& reply) const {
  if (!reply.is_complete && reply.records.empty() && !question.defers_large) {
    return fail(Errc::malformed, "an incomplete answer without records");
  }
  Position at;
  const core::Bytes* last = nullptr;
  for (const auto& [key, record] : reply.records) {
    if (last != nullptr && key <= *last) return fail(Errc::malformed, "records out of order");
    last = &key;
    while (at.wish < question.wishes.size() &&
           !question.wishes[at.wish].wanted.range.contains(key)) {
      at = {at.wish + 1, 0};
    }
    if (at.wish == question.wishes.size()) return fail(Errc::unexpected, "an unrequested record");
    const auto& keys = question.wishes[at.wish].wanted.keys;
    if (keys.empty()) {
      ++at.key;
      continue;
    }
    const auto hash = short_hash(key_.key_hash(key));
    const auto from = keys.begin() + static_cast<std::ptrdiff_t>(at.key);
    if (const auto found = std::find(from, keys.end(), hash); found != keys.end()) {
      at.key = static_cast<std::size_t>(found - keys.begin()) + 1;
    } else if (std::find(keys.begin(), from, hash) == from) {
      return fail(Errc::unexpected, "an unrequested record");
    }  // Otherwise two keys share a hash, and the second came where the first was expected.
  }
  return at;
}

core::Result<std::vector<core::Range>> Pulls::on_reply(const PullReply& reply) {
  const auto found = questions_.find(reply.request);
  if (found == questions_.end()) return fail(Errc::unexpected, "unrequested records");
  const auto at = STARLING_TRY(check(found->second, reply));

  // Every check has passed. From here on nothing can fail.
  auto question = std::move(found->second);
  questions_.erase(found);
  rounds_ = std::max(rounds_, question.round);
  std::size_t bytes = 0;
  for (const auto& record : reply.records) bytes += size_of(record);
  if (bytes > 0) record_bytes_ = bytes / reply.records.size();
  auto& wishes = question.wishes;
  std::vector<core::Range> to_list;
  if (!question.defers_large) expects_large_ = bytes > core::limits::large_message_bytes;
  if (!reply.is_complete && reply.records.empty()) {
    expects_large_ = true;
    for (auto& wish : std::views::reverse(wishes)) wait_first(std::move(wish));
  } else if (reply.withholds && wishes.front().streamed > 0) {
    for (auto& wish : wishes) to_list.push_back(std::move(wish.wanted.range));
  } else if (!reply.is_complete) {
    while (wishes.size() > at.wish + 1) {
      wishes.back().round = question.round;
      wait_first(std::move(wishes.back()));
      wishes.pop_back();
    }
    auto rest = std::move(wishes.back());
    rest.round = question.round;
    rest.wanted.range.begin = reply.records.back().key + '\0';
    auto& keys = rest.wanted.keys;
    if (rest.streamed > 0) {
      const auto expected = std::min(at.key, rest.streamed - 1);
      rest.streamed -= expected;
      rest.surplus += at.key - expected;
    } else {
      keys.erase(keys.begin(), keys.begin() + static_cast<std::ptrdiff_t>(at.key));
      rest.is_split = rest.is_split || should_split(keys);
    }
    if (rest.records() == 0 || rest.wanted.range.is_empty()) return to_list;
    if (rest.surplus > limits::stream_surplus_max) {
      was_outgrown_ = true;
      to_list.push_back(std::move(rest.wanted.range));
    } else {
      wait_first(std::move(rest));
    }
  }
  return to_list;
}

std::vector<Pushes::Offer> Pushes::take_batch() {
  const auto end = offers_.begin() + static_cast<std::ptrdiff_t>(next_batch().records);
  std::vector<Offer> batch{std::move_iterator{offers_.begin()}, std::move_iterator{end}};
  offers_.erase(offers_.begin(), end);
  for (const auto& offer : batch) key_bytes_ -= offer.key.size();
  return batch;
}

Pushes::Extent Pushes::next_batch() const {
  Extent batch;
  for (const auto& offer : offers_) {
    const auto bytes = offer.key.size() + offer.bytes;
    const bool is_full = batch.records == core::limits::batch_records_max ||
                         (batch.records > 0 && batch.bytes + bytes > batch_bytes_);
    if (is_full) break;
    ++batch.records;
    batch.bytes += bytes;
  }
  return batch;
}

std::vector<ports::KeyedRecord> Pushes::fit(std::vector<ports::KeyedRecord> records,
                                            std::uint64_t round) {
  std::size_t bytes = 0;
  std::size_t count = 0;
  while (count < records.size()) {
    bytes += size_of(records[count]);
    if (count > 0 && bytes > 2 * core::limits::batch_bytes_max) break;
    ++count;
  }
  for (auto i = count; i < records.size(); ++i) {
    key_bytes_ += records[i].key.size();
    offers_.push_front({std::move(records[i].key), records[i].record.value.size(), round});
  }
  records.resize(count);
  return records;
}

}
