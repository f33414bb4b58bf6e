#include "policy/corrector.h"

namespace starling::policy {

void Corrector::set_documents(const Documents& documents, const MemberReport& before) {
  std::vector<Specification> newest;
  for (const auto& [id, versions] : documents.specifications) {
    newest.push_back(versions.rbegin()->second.specification);
  }
  // After a restart: this node has followed a version already, and need not try it again.
  if (enforcer_.standings().empty()) {
    for (const auto& followed : before.followed) {
      const auto versions = documents.specifications.find(followed.id);
      if (versions == documents.specifications.end()) continue;
      const auto version = versions->second.find(followed.version);
      if (version != versions->second.end()) enforcer_.remember(version->second.specification);
    }
  }
  enforcer_.set_specifications(newest);
  judged_at_.reset();
}

std::optional<std::vector<CorrectionEntry>> Corrector::on_time(Facts& facts, core::Instant now) {
  const auto& counters = facts.node.counters;
  damage_.look(counters.corrupt_records + counters.leaves_corrected, now);
  facts.damage_last_hour = damage_.last_hour();
  if (judged_at_ && now - *judged_at_ < cycle) return std::nullopt;
  judged_at_ = now;
  const std::pair before{enforcer_.must_refuse_writes(), enforcer_.must_slow_repair()};
  // Also without documents: what removed documents have set must end.
  auto acts = enforcer_.on_cycle(facts, now);
  for (const auto& act : acts) perform(act);
  const node::Restrict after{.refuses_writes = enforcer_.must_refuse_writes(),
                             .slows_repair = enforcer_.must_slow_repair()};
  if (before != std::pair{after.refuses_writes, after.slows_repair}) submit_(after);
  return acts;
}

void Corrector::perform(const CorrectionEntry& act) {
  if (act.is_dry_run) return;
  if (act.correction == Correction::exchange && act.peer) {
    submit_(node::RepairNow{act.peer});
  } else if (act.correction == Correction::verify && !is_verifying_) {
    verify(core::all_keys());
  }
}

void Corrector::verify(core::Range range) {
  is_verifying_ = true;
  const auto go_on = [this](node::LocalReply reply) {
    is_verifying_ = false;
    auto* const verified = std::get_if<node::Verified>(&reply);
    if (verified != nullptr && !verified->rest.is_empty()) verify(std::move(verified->rest));
  };
  submit_(node::LocalVerify{{{}, go_on}, std::move(range), true});
}

}
