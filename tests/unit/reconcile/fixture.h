#pragma once
// A small filled index and helpers shared by the tests of this folder.

#include <cstdint>
#include <string>
#include <vector>

#include "core/key.h"
#include "support/reconcile_pair.h"

namespace starling::testing {

inline core::Bytes numbered_key(std::uint64_t number) {
  return core::encode_key("key/" + std::to_string(100'000 + number));
}

inline Records numbered_records(std::uint64_t count) {
  Records records;
  for (std::uint64_t i = 0; i < count; ++i) {
    records[numbered_key(i)] = value_record(core::Hlc::from_ms(1 + i).value, 1, "value");
  }
  return records;
}

// A store and its index at a cut above every stamp.
struct Filled {
  explicit Filled(const Records& records, std::size_t sketch_cells = 0, core::Hlc passed = {})
      : side{{1}, records, 1, 0, passed, sketch_cells} {
    side.index.advance(core::Hlc::from_ms(loaded_until_ms));
  }
  explicit Filled(std::uint64_t count) : Filled{numbered_records(count)} {}

  const merkle::Index& index() const { return side.index; }
  reconcile::Basis basis(std::uint64_t salt = 77) const { return {side.index.newest_cut(), salt}; }
  // The index drops the cut of basis().
  void age() { side.index.advance(core::Hlc::from_ms(loaded_until_ms + 60'000)); }
  std::uint32_t hash(const core::Bytes& key) const {
    return reconcile::short_hash(side.index.digest_key().key_hash(key));
  }
  reconcile::Item item(const core::Bytes& key) const {
    const auto& head = side.store.at(key).head;
    return {hash(key), head.stamp.hlc, merkle::rest_hash(head)};
  }

  Side side;
};

// Returns the effects of one kind, in order.
template <typename One>
std::vector<One> only(const reconcile::Effects& effects) {
  std::vector<One> found;
  for (const auto& effect : effects) {
    if (const auto* one = std::get_if<One>(&effect)) found.push_back(*one);
  }
  return found;
}
template <typename One>
std::vector<One> sent(const reconcile::Effects& effects) {
  std::vector<One> found;
  for (const auto& send : only<reconcile::Send>(effects)) {
    if (const auto* one = std::get_if<One>(&send.message)) found.push_back(*one);
  }
  return found;
}

inline void no_next_step(core::Instant, reconcile::Effects&) {}

// Answers a request that leads to no further one.
template <typename Request, typename Result>
void answer(const Request& request, Result result) {
  reconcile::Effects none;
  request.done({}, none, std::move(result));
}

// Answers listings until the job asks for none, and returns the other effects of its last step.
template <typename Job>
reconcile::Effects serve(Job& job, const Side& side, core::Instant now) {
  for (;;) {
    reconcile::Effects effects;
    if (!job.is_done()) job.ask(effects, no_next_step);
    const auto asked = only<reconcile::List>(effects);
    if (asked.empty()) return effects;
    for (const auto& list : asked) {
      auto listing = side.list(list.range, list.options);
      answer(list, listing);
      job.handle_answers(now);
    }
  }
}

}
