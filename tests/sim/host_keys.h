#pragma once
// The data directory of one simulated host, without its store: real keys in the real files of
// app/data_dir/credentials.h. Keys and secrets are drawn from the seed, so that a run repeats
// exactly.

#include <map>
#include <optional>
#include <string>

#include "app/data_dir/credentials.h"
#include "core/prng.h"
#include "membership/roster.h"
#include "support/temporary_directory.h"

namespace starling::sim {

class HostKeys {
 public:
  using Files = std::map<std::string, core::Bytes>;  // By name.

  explicit HostKeys(core::Prng prng);

  // What the daemon does before it makes its node: gives the store an id that belongs to its key.
  void recall(ports::Store& store);
  // Valid after recall().
  const app::Credentials& present() const { return *present_; }

  // The id of a host with an empty disk, once it starts.
  core::NodeId first_id() { return next().id(); }

  // Before the first recall(): this host is in the cluster of the other one.
  void share_secret(const HostKeys& other);

  // For copies of the disk.
  Files files() const;
  void replace_files(const Files& files);

  // A member accepts the invitation that this host shows, or its token if that is not zero.
  struct Joined {
    core::Bytes key;  // The hash of the key that this host has from its next start on.
    wire::Welcome welcome;
  };
  Joined join(const HostKeys& member, const membership::Roster& roster, std::uint64_t token,
              core::WallTime now);

  // The credentials to change to, until the node says that its new key is in force. Its process
  // may end meanwhile.
  const app::Credentials& begin_change();
  void end_change();
  void give_up_change() { changing_to_.reset(); }
  bool is_changing() const { return changing_to_.has_value(); }

 private:
  identity::NodeKey next();
  void draw_next();

  const testing::TemporaryDirectory folder_;
  core::Prng prng_;
  std::optional<app::Credentials> present_;
  std::optional<app::Credentials> changing_to_;
};

}
