#include "policy/observations.h"

#include <algorithm>
#include <initializer_list>

#include "policy/forecast.h"
#include "text/numbers.h"

namespace starling::policy {
namespace {

// The text of an entry has one field in each line. A later version may add lines.
core::Bytes audit_text(std::initializer_list<std::string_view> fields) {
  core::Bytes text;
  for (const auto field : fields) {
    std::ranges::replace_copy(field, std::back_inserter(text), '\n', ' ');
    text += '\n';
  }
  return text;
}

class AuditFields {
 public:
  explicit AuditFields(core::BytesView text) : rest_{text} {}

  bool is_empty() const { return rest_.empty(); }
  std::string text() {
    const auto field = rest_.substr(0, rest_.find('\n'));
    rest_.remove_prefix(std::min(rest_.size(), field.size() + 1));
    return std::string{field};
  }
  std::int64_t number() { return text::leading_number<std::int64_t>(text()); }

 private:
  core::BytesView rest_;
};

std::string audit_id(const std::string& specification, Check check) {
  return audit_text({specification, kind_of(check).name});
}

}

AuditEntry entry_of(const Violation& violation, core::WallTime now) {
  const auto& [specification, check, from, until, evidence, value, was_corrected] = violation;
  const auto at = std::max(from.ms, until.value_or(now).ms / hour_ms * hour_ms);
  return {AuditKind::violation,
          {at},
          audit_id(specification, check),
          audit_text({std::to_string(from.ms), std::to_string(until ? until->ms : 0), evidence,
                      std::to_string(value), was_corrected ? "1" : "0"})};
}

AuditEntry entry_of(const CorrectionEntry& correction) {
  return {AuditKind::correction, correction.at,
          audit_id(correction.specification, correction.check),
          audit_text({name_of(correction.correction), correction.is_dry_run ? "1" : "0",
                      correction.before, correction.after})};
}

AuditEntry entry_of(const HourMetrics& metrics) {
  auto text = audit_text({std::to_string(metrics.until.ms)});
  for (const auto& [name, value] : metrics.values)
    text += audit_text({name, std::to_string(value)});
  return {AuditKind::metrics, metrics.from, "", std::move(text)};
}

std::int64_t Observations::Noted::end_ms() const {
  // The entry of the next hour comes a moment after that has begun.
  return until ? until->ms : (noted_at.ms / hour_ms + 1) * hour_ms + 60'000;
}

void Observations::add(const AuditEntry& entry) {
  const Key key{entry.at.ms, entry.id};
  AuditFields fields{entry.text};
  if (entry.kind == AuditKind::event) events[key] = entry.text;
  if (entry.kind == AuditKind::metrics) {
    auto& metrics = hours[key] = {entry.at, {fields.number()}};
    while (!fields.is_empty()) metrics.values.insert({fields.text(), fields.number()});
  }

  AuditFields id{entry.id};
  const auto specification = id.text();
  const auto check = std::ranges::find(check_kinds(), id.text(), &CheckKind::name);
  if (check == check_kinds().end()) return;
  if (entry.kind == AuditKind::violation) {
    Noted noted{{specification,
                 check->check,
                 {fields.number()},
                 core::WallTime{fields.number()},
                 fields.text(),
                 fields.number(),
                 fields.number() != 0},
                entry.at};
    if (noted.until->ms == 0) noted.until.reset();
    auto& known = violations[{noted.from.ms, entry.id}];
    if (!known.until) known = std::move(noted);
  } else if (entry.kind == AuditKind::correction) {
    const auto act = correction_named(fields.text());
    if (!act) return;
    corrections[key] = {entry.at,      specification, check->check, *act, fields.number() != 0,
                        fields.text(), fields.text()};
  }
}

core::Result<void> Observations::read(const ports::Snapshot& store, AuditKind kind,
                                      core::WallTime since) {
  const auto entries = STARLING_TRY(read_audit(store, kind, {since.ms - 2 * hour_ms}));
  for (const auto& entry : entries) add(entry);
  return {};
}

void Observations::drop_before(core::WallTime since) {
  std::erase_if(violations, [&](const auto& one) { return one.second.end_ms() < since.ms; });
  std::erase_if(hours, [&](const auto& one) { return one.second.until.ms < since.ms; });
  corrections.erase(corrections.begin(), corrections.lower_bound({since.ms, ""}));
  events.erase(events.begin(), events.lower_bound({since.ms, ""}));
}

}
