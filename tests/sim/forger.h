#pragma once
// The modified daemon of an expelled host. An honest node runs there, and the forger rewrites the
// rosters that it sends. The forger knows only that node's roster, and what members have sent it.
//
// It never removes an honest member. Any member may do that: see "Known weaknesses" in SECURITY.md.

#include <map>
#include <optional>
#include <set>
#include <vector>

#include "core/prng.h"
#include "membership/roster.h"
#include "sim/plan.h"

namespace starling::sim {

class Forger {
 public:
  // `expelled` is the id that the host had when it was expelled.
  Forger(const Forgery& forgery, core::NodeId expelled, core::Prng prng);

  // Lists a host with this key as a member from now on.
  void plant(const core::Bytes& key);
  // A member has sent this. The forger repeats its expulsions, marks included.
  void overhear(const membership::Introduction& theirs);
  // Replaces the roster of `introduction` with a forgery of `own`, the sender's real roster.
  void rewrite(membership::Introduction& introduction, const membership::Roster& own,
               core::NodeId receiver);

  // The hashes of all keys that it may have listed.
  const std::set<core::Bytes>& keys() const { return keys_; }
  std::uint64_t token() const { return token_.id; }
  // Whether the forger has made this expulsion up.
  bool has_feigned(const membership::Expulsion& expulsion) const { return feigned_ == expulsion; }

 private:
  core::Bytes draw_key();
  // A member other than the receiver and the forger's own. The receiver, if there is none.
  core::NodeId draw_honest(const membership::Roster& own, core::NodeId receiver);
  membership::RosterEntry draw_entry(const core::Bytes& key, const membership::Roster& own,
                                     core::NodeId receiver);
  void list_planted(membership::RosterContents& contents, const membership::Roster& own,
                    core::NodeId receiver);
  void replace_key(membership::RosterContents& contents, core::NodeId member);

  Forgery forgery_;
  core::NodeId expelled_;
  core::Prng prng_;
  core::NodeId departed_;  // An inviter that has supposedly come and gone.
  std::set<core::Bytes> keys_;
  membership::TokenEntry token_;
  // By key. An entry is drawn when it is first sent.
  std::map<core::Bytes, std::optional<membership::RosterEntry>> planted_;
  std::map<core::NodeId, core::Bytes> replaced_keys_;  // By honest member: its supposed key.
  core::NodeId impersonated_;
  std::uint64_t rewrites_ = 0;
  std::optional<membership::Expulsion> feigned_;
  std::set<membership::Expulsion> overheard_;
};

}
