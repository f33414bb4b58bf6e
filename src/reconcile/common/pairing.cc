#include "reconcile/common/pairing.h"

#include <algorithm>

#include "merkle/hash.h"

namespace starling::reconcile {

Pairing::Pairing(std::vector<Item> theirs)
    : theirs_{std::move(theirs)}, marks_(theirs_.size(), Mark::unpaired) {
  by_key_.reserve(theirs_.size());
  for (std::uint32_t index = 0; index < theirs_.size(); ++index) {
    by_key_.emplace_back(theirs_[index].key, index);
  }
  std::ranges::sort(by_key_);
}

// `index` refers to by_key_.
bool Pairing::is_ambiguous(std::size_t index) const {
  return index + 1 < by_key_.size() && by_key_[index + 1].first == by_key_[index].first;
}

bool Pairing::may_be_newer(const OurRecord& ours, std::size_t index) const {
  return !is_ambiguous(index) && ours.head.stamp.hlc >= theirs_[by_key_[index].second].hlc;
}

std::vector<Differing> Pairing::compare(std::vector<OurRecord> ours) {
  std::vector<Differing> differing;
  for (auto& record : ours) {
    const auto found = std::ranges::lower_bound(by_key_, record.hash, {},
                                                &std::pair<std::uint32_t, std::uint32_t>::first);
    const auto index = static_cast<std::size_t>(found - by_key_.begin());
    const bool is_paired = found != by_key_.end() && found->first == record.hash;
    // A record that left the tree differs only if the peer may hold an older version.
    if (record.is_left_out && !(is_paired && may_be_newer(record, index))) continue;
    if (!is_paired) {
      differing.push_back({std::move(record), Ahead::only_ours});
      continue;
    }
    auto& mark = marks_[found->second];
    if (mark != Mark::unpaired || is_ambiguous(index)) {
      mark = Mark::theirs_ahead;
      differing.push_back({std::move(record), Ahead::ambiguous});
      continue;
    }
    const auto& item = theirs_[found->second];
    if (record.head.stamp.hlc > item.hlc) {
      mark = Mark::ours_ahead;
      differing.push_back({std::move(record), Ahead::ours});
    } else if (record.head.stamp.hlc < item.hlc) {
      mark = Mark::theirs_ahead;
      differing.push_back({std::move(record), Ahead::theirs});
    } else if (merkle::rest_hash(record.head) != item.rest) {
      mark = Mark::theirs_ahead;
      differing.push_back({std::move(record), Ahead::both});
    } else {
      mark = Mark::equal;
    }
  }
  return differing;
}

std::vector<std::uint32_t> Pairing::theirs_differing(const stability::RepairTerms& terms) const {
  std::vector<std::uint32_t> keys;
  for (std::size_t index = 0; index < theirs_.size(); ++index) {
    const auto mark = marks_[index];
    if (mark == Mark::equal || mark == Mark::ours_ahead) continue;
    if (terms.may_ask_for(theirs_[index].hlc)) keys.push_back(theirs_[index].key);
  }
  return keys;
}

std::size_t Pairing::theirs_kept_back(const stability::RepairTerms& terms) const {
  std::size_t count = 0;
  for (std::size_t index = 0; index < theirs_.size(); ++index) {
    const bool is_wanted = marks_[index] == Mark::unpaired || marks_[index] == Mark::theirs_ahead;
    if (is_wanted && !terms.may_ask_for(theirs_[index].hlc)) ++count;
  }
  return count;
}

std::size_t Pairing::only_theirs() const {
  return static_cast<std::size_t>(std::ranges::count(marks_, Mark::unpaired));
}

}
