#pragma once
// Implements diff::Host, which gives comparisons read-only access to this node.

#include "diff/host.h"
#include "node/context/shared.h"

namespace starling::node {

class DiffHost final : public diff::Host {
 public:
  // `shared` outlives this.
  explicit DiffHost(Shared& shared) : shared_{shared}, storage_{shared.replica.storage} {}

  core::NodeId id() const override { return shared_.options.id; }
  core::Instant instant() const override { return shared_.clock.instant(); }
  core::Hlc hlc() const override { return shared_.clock.hlc(); }
  std::uint64_t now_ms() const override { return shared_.clock.hlc().ms(); }
  bool is_ready() const override;
  diff::NodeState state() const override;
  const merkle::Index& index() const override { return storage_.index; }
  const core::ConflictRules& conflict_rules() const override { return storage_.conflict_rules(); }
  core::Hlc aged_up_to(core::BytesView key) const override;
  void list(const core::Range& range, ports::ListOptions options,
            std::move_only_function<void(ports::Listing)> done) override;
  void look_up(diff::Look look, std::move_only_function<void(diff::Looked)> done) override;

 private:
  Shared& shared_;
  replica::Storage& storage_;
};

}
