#include "satellite/changed_rows.h"

#include <cstdint>
#include <utility>

#include "core/time.h"
#include "satellite/limits.h"

namespace starling::satellite {
namespace {

std::size_t memory_for(core::BytesView name) { return name.size() + 96; }

}

ChangedRows::Key& ChangedRows::Round::add(RowName row, core::Hlc made) {
  core::keep_earlier(oldest, std::optional{made});
  auto found = keys.find(row.key);
  if (found == keys.end()) {
    found = keys.try_emplace(core::Bytes{row.key}).first;
    bytes += memory_for(row.key);
  }
  if (row.sub_key && found->second.sub_keys.emplace(*row.sub_key).second)
    bytes += memory_for(*row.sub_key);
  return found->second;
}

void ChangedRows::Round::add_all(const Keys::value_type& key, core::Hlc made) {
  add({key.first}, made).is_replaced |= key.second.is_replaced;
  for (const auto& sub_key : key.second.sub_keys) add({key.first, sub_key}, made);
}

bool ChangedRows::is_full() const { return bytes() > limits::changed_rows_bytes_max; }

bool ChangedRows::is_nearly_full() const {
  return bytes() > limits::changed_rows_bytes_max / 4 * 3;
}

const ChangedRows::Keys& ChangedRows::round() {
  if (round_.keys.empty()) round_ = std::exchange(next_, {});
  return round_.keys;
}

void ChangedRows::on_sent(const core::Bytes& key, std::size_t sub_keys) {
  const auto found = round_.keys.find(key);
  auto& unsent = found->second.sub_keys;
  for (; sub_keys > 0 && !unsent.empty(); --sub_keys)
    round_.bytes -= memory_for(unsent.extract(unsent.begin()).value());
  if (!unsent.empty()) return;
  round_.bytes -= memory_for(key);
  round_.keys.erase(found);
  if (round_.keys.empty()) round_.oldest.reset();
}

void ChangedRows::on_refused(const core::Bytes& key) {
  refused_.add_all(*round_.keys.find(key), *round_.oldest);
  on_sent(key, SIZE_MAX);
}

void ChangedRows::retry_refused() {
  for (const auto& key : refused_.keys) next_.add_all(key, *refused_.oldest);
  refused_ = {};
}

std::size_t ChangedRows::elements_of(const core::Bytes& key) const {
  std::size_t count = 0;
  for (const auto* const round : {&round_, &next_, &refused_}) {
    if (const auto found = round->keys.find(key); found != round->keys.end())
      count += found->second.sub_keys.size();
  }
  return count;
}

std::size_t ChangedRows::keys() const {
  return round_.keys.size() + next_.keys.size() + refused_.keys.size();
}

std::optional<core::Hlc> ChangedRows::oldest_to_send() const {
  auto earliest = round_.oldest;
  core::keep_earlier(earliest, next_.oldest);
  return earliest;
}

std::optional<core::Hlc> ChangedRows::oldest() const {
  auto earliest = oldest_to_send();
  core::keep_earlier(earliest, refused_.oldest);
  return earliest;
}

const core::Bytes* ChangedRows::first_refused() const {
  return refused_.keys.empty() ? nullptr : &refused_.keys.begin()->first;
}

}
