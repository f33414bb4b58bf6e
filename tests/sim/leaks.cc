#include "sim/leaks.h"

#include <format>

#include "sim/profile.h"
#include "support/writes.h"

namespace starling::sim {

void Leaks::on_batch(std::size_t host, const ports::Batch& changes, core::Instant now,
                     bool is_forgotten) {
  const auto barred = shut_out_.find(host);
  for (const auto& change : testing::writes_of(changes)) {
    const auto made = Rank{change.after.head}.made();
    if (change.is_ours) {
      written_.try_emplace(made, host, now, is_forgotten);
      continue;
    }
    const auto written = written_.find(made);
    if (barred == shut_out_.end() || written == written_.end()) continue;
    const auto& [writer, at, is_by_forgotten] = written->second;
    if (writer == host || at <= barred->second) continue;
    violations_.push_back(
        {Invariant::strangers_read_nothing,
         std::format("host {} has read {}", host, stamp_text(made)),
         is_by_forgotten ? Exemption::unheard_expulsion
                         : excuse_if(admitted_.contains(host), Exemption::admitted_by_stolen_key)});
  }
}

}
