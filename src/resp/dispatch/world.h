#pragma once
// The two interfaces through which commands reach the rest of the daemon.

#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <variant>

#include "core/result.h"
#include "core/time.h"
#include "identity/invitation.h"
#include "identity/satellite_invitation.h"
#include "node/api/event.h"
#include "node/api/status.h"
#include "policy/anchors.h"
#include "policy/decision.h"
#include "policy/documents.h"
#include "policy/pop_permissions.h"
#include "policy/satellite_documents.h"
#include "reports/measurements.h"
#include "satellite/status.h"

namespace starling::resp {

// The node and the clocks.
class World {
 public:
  virtual ~World() = default;

  // The node has handled the event when this returns. Replies come later.
  virtual void submit(node::Event event) = 0;
  // These three are those of node::Node.
  virtual void prefetch(core::BytesView key, crdt::Type type, core::BytesView name) = 0;
  virtual std::optional<node::Ran> run(node::LocalCall& call) = 0;
  virtual bool is_loading() const = 0;
  // False: the node is behind or has to join again, so it may hold items that were popped long ago.
  virtual bool has_caught_up() const = 0;
  // What the other members have published as their allow_pops.
  virtual std::vector<policy::PopPermissions> pop_permissions_of_others() const { return {}; }
  // On a member: the name of a scope whose satellites mirror keys of this database.
  virtual std::optional<std::string> scope_in(core::Space) const { return std::nullopt; }
  // These three are those of policy::SatelliteDirectory. The second requires the first.
  virtual bool has_write_prefixes() const { return false; }
  virtual std::optional<std::string> writer_of(core::Space, std::optional<core::BytesView>) const {
    return std::nullopt;
  }
  virtual std::function<bool(core::BytesView)> upload_filter(const core::Range&) const {
    return {};
  }

  // It does not change while the process runs. Only a satellite may be asked the next two, which
  // are those of satellite::Mirror and node::Node.
  virtual bool is_satellite() const { return false; }
  virtual const satellite::Scope* scope() const { return nullptr; }
  virtual satellite::Access access_to(core::Space, core::BytesView /*user_key*/) const {
    return satellite::Access::full;
  }

  virtual core::Now now() const = 0;
  virtual node::Status status() const = 0;
  virtual reports::Measurements measure() const = 0;  // Also contains the status.
  // The documents of the fleet. Valid until the next event.
  virtual const policy::Documents& documents() const = 0;
};

struct InvitationRequest {
  enum class Act { make, list, revoke };
  Act act = Act::make;
  std::uint16_t uses = 1;  // This and the next: to make one.
  std::chrono::seconds valid_for = std::chrono::hours{1};
  std::uint64_t id = 0;  // To revoke one.
};

struct TokenCommand {
  enum class Act { add, list, revoke };
  Act act = Act::list;
  std::string token{};   // To add. Secret.
  std::uint64_t id = 0;  // To revoke.
};

struct JoinOptions {
  bool keeps_data = false;
  bool is_forced = false;  // Also if the inviter has missed a removal.
  std::string decision{};  // The first digits of the hash of the decision to follow; empty: any.
};

// Joins the cluster of the member that made the invitation. Refused if this node holds keys, unless
// `keeps_data`.
struct JoinRequest {
  identity::Invitation invitation;
  JoinOptions options;
};

// Makes this node a satellite.
struct SatelliteJoinRequest {
  identity::SatelliteInvitation invitation;
  bool keeps_data = false;  // A satellite uploads its own keys under the new admission.
};

struct BackupRequest {
  std::string folder;  // Empty: inside the data directory.
};

struct KeyRotation {};

struct DocumentRequest {
  policy::Action action;
  std::string text;  // A document of the fleet, or the id of one.
};

// This node's observations of the last minutes, signed by it: lines of JSON.
struct ReportRequest {
  std::size_t minutes = 0;
  bool is_full = false;
  std::string verification{};  // JSON: the last verification of the whole store; empty: none.
};

struct SatelliteOrder {
  // The questions come first. They are answered with JSON.
  enum class Act {
    list,
    list_scopes,
    list_invitations,
    progress,
    set_scope,
    invite,
    revoke,
    move,
    remove
  };

  Act act = Act::list;
  policy::ScopeDocument scope{};  // Only its name, except to set it.
  std::string name{};             // Of a satellite.
  std::optional<std::chrono::seconds> valid_for = std::chrono::hours{1};  // None: for ever.
  std::uint64_t invitation = 0;                                           // To revoke.
  std::uint64_t position = 0;  // See api::SatelliteProgress. Zero: the present one.
  bool expels = false;

  bool is_question() const { return act <= Act::progress; }
  // Whether the order can give a host access to more data.
  bool can_admit() const { return act == Act::set_scope || act == Act::invite || act == Act::move; }
};

using AdminRequest =
    std::variant<InvitationRequest, TokenCommand, JoinRequest, SatelliteJoinRequest, BackupRequest,
                 KeyRotation, DocumentRequest, ReportRequest, policy::AnchorRequest,
                 policy::VoteOrder, SatelliteOrder>;

// The operator's commands that need more than the node.
class Administration {
 public:
  enum class View {
    monitor,          // The data for the web page.
    passive_monitor,  // The same, but the request starts no comparisons.
    history,          // The last 24 hours.
    rules             // The specifications of the fleet, and the members' compliance with them.
  };

  virtual ~Administration() = default;

  // Answered by node::AdminResult.
  virtual void carry_out(const node::ReplyTo& reply_to, const AdminRequest& request) = 0;
  // Returns JSON.
  virtual std::string show(View view) = 0;
  // Rereads the ACL file and passes the users to RespServer::reload.
  virtual core::Result<void> load_users() = 0;
};

}
