#pragma once
// The invitations that this node created, stored as identity::Passes in the data directory. Each
// operation runs on a worker and completes once its change is durable. Every operation starts by
// invalidating the invitations that an expelled host has used.

#include <chrono>
#include <functional>
#include <string>
#include <vector>

#include "app/data_dir/credentials.h"
#include "core/notice.h"
#include "core/time.h"
#include "membership/roster.h"
#include "net/worker_pool.h"

namespace starling::app {

class Invitations {
 public:
  using Outcome = core::Result<std::string>;  // Errors are human-readable.
  using Done = std::move_only_function<void(Outcome)>;
  using OnNotice = std::function<void(const core::Notice&)>;
  // Invitations expire by node time, which does not go back when the host boots with an old date.
  using NodeTime = std::function<core::WallTime()>;

  // `worker` has one thread. All references outlive this, and always show the present state.
  Invitations(NodeTime now, net::WorkerPool& worker, const std::string& data_dir,
              const Credentials& ours, const membership::Roster& roster, OnNotice on_notice);

  // Answers with the line for `starling join`. `addresses`: where a host may reach this node.
  void make(std::uint16_t uses, std::chrono::seconds valid_for, std::vector<std::string> addresses,
            Done done);
  // Answers with JSON: the invitations that have not expired, or whose hosts have yet to link.
  void list(Done done);
  // Answers with the hosts that have used the invitation. Their vouchers are still valid.
  using Users = core::Result<std::vector<core::NodeId>>;
  void revoke(std::uint64_t id, std::move_only_function<void(Users)> done);
  // Uses a pass for the host with this key, and answers with a voucher.
  void admit(core::Bytes pass, core::Bytes joiner_key, Done done);
  void on_roster_changed();

 private:
  struct Job;
  using Step = std::move_only_function<Outcome(identity::Passes&)>;
  void run(Step step, Done done);

  NodeTime now_;
  net::WorkerPool& worker_;
  const std::string path_;
  const Credentials& ours_;
  const membership::Roster& roster_;
  OnNotice on_notice_;
};

}
