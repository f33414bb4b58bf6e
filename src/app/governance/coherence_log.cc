#include "app/governance/coherence_log.h"

#include "core/little_endian.h"
#include "node/api/options.h"
#include "node/limits.h"

namespace starling::app {
namespace {

using node::CoherenceTally;

// In the order in which they are stored.
constexpr std::array tally_fields{&CoherenceTally::writes, &CoherenceTally::late,
                                  &CoherenceTally::times_alone, &CoherenceTally::alone_ms,
                                  &CoherenceTally::answered_alone};

core::Bytes encode_tally(const CoherenceTally& tally) {
  std::vector<core::Bytes> items;
  for (const auto field : tally_fields) items.push_back(core::little_endian(tally.*field));
  return node::encode_meta_list(items);
}

CoherenceTally decode_tally(core::BytesView bytes) {
  const auto items = node::decode_meta_list(bytes);
  CoherenceTally tally;
  for (std::size_t at = 0; at < std::min(items.size(), tally_fields.size()); ++at) {
    tally.*tally_fields[at] = node::decode_meta_number(items[at]);
  }
  return tally;
}

}

core::Result<node::CoherenceHours> CoherenceLog::load(const ports::Snapshot& store) {
  const auto entries = STARLING_TRY(policy::read_audit(store, policy::AuditKind::coherence));
  for (const auto& entry : entries) {
    const std::chrono::milliseconds at{entry.at.ms};
    saved_[std::chrono::floor<std::chrono::hours>(at)] = decode_tally(entry.text);
    if (saved_.size() > node::limits::coherence_hours_max) saved_.erase(saved_.begin());
  }
  return saved_;
}

void CoherenceLog::save(const node::CoherenceHours& hours, core::Instant now, bool is_stopping,
                        AuditLog& audit) {
  const bool is_due = is_stopping || now >= due_at_;
  std::erase_if(saved_, [&](const auto& one) { return !hours.contains(one.first); });
  for (const auto& [hour, tally] : hours) {
    auto& saved = saved_[hour];
    const bool is_worse = tally.late > saved.late || tally.times_alone > saved.times_alone ||
                          tally.answered_alone > saved.answered_alone;
    if (tally == saved || (!is_due && !is_worse)) continue;
    saved = tally;
    due_at_ = now + std::chrono::minutes{1};
    const core::WallTime at{std::chrono::milliseconds{hour}.count()};
    audit.add({policy::AuditKind::coherence, at, "", encode_tally(tally)});
  }
}

}
