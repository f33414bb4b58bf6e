#pragma once
// Every effect that a node can request. The driver carries them out immediately and in order. This
// is safe because the node holds back effects that depend on the disk until the data is stored.

#include <cstdint>
#include <string>
#include <variant>
#include <vector>

#include "core/notice.h"
#include "node/api/event.h"
#include "node/api/large_variant.h"
#include "node/api/local_api.h"
#include "replica/state/request.h"

namespace starling::node {

struct SendDatagram {
  core::NodeId peer;
  membership::Address to;
  Datagram datagram;
};

// Send over the link to `peer`. Without a link, the transport drops the frame and counts it.
struct SendFrame {
  core::NodeId peer;
  Frame frame;
};

// Dial this address, and reconnect until Undial. Names are resolved at every attempt. Dialling
// pauses while there is a link to `peer` at any address. Several nodes may be dialled at one
// address.
struct Dial {
  membership::Address address;
  core::NodeId peer;  // Zero: whichever node is there.
  // Also make one attempt now, even if there is a link. DialAnswered reports its success.
  bool is_test = false;
};
struct Undial {
  membership::Address address;
  core::NodeId peer;  // As dialled.
};
// Announce this member to all hosts of the local networks (node/overlay/discovery.h).
struct SendBeacon {};
// Close the link: the peer has violated the protocol or does not answer.
struct DropLink {
  core::NodeId peer;
  std::string reason;
  // The peer was forgotten or has a different key. Its datagrams are also rejected from now on,
  // whether or not it has a link.
  bool is_forgotten = false;
};
// Tells the transport whether the link is metered, and so may be silent for long. Follows each
// LinkUp and each change.
struct SetMetered {
  core::NodeId peer;
  bool is_metered = false;
};

// The driver ignores these two if the link has ended.
struct SendOnSatelliteLink {
  satellite::LinkId link;
  satellite::Message message;
};
// The node has already forgotten the link. `reason` is a clause that calls the other end "it". A
// satellite then backs off from that address, as after a refusal.
struct DropSatelliteLink {
  satellite::LinkId link;
  std::string reason;
};

// Requests to the store.
using replica::FetchRecords;
using replica::ListKept;
using replica::ListPast;
using replica::ListPurgeable;
using replica::ListRange;
using replica::SyncStore;
using replica::WriteBatch;

// The store has a new identity or horizon. The process must shut down without telling its peers
// that it leaves, and start again. `reason` is a text for the operator.
struct RestartProcess {
  std::string reason;
  core::Severity severity = core::Severity::alarm;
};

// The store has the hash of this node's new key, so links may use the key.
struct KeyInForce {};

// Deliver a member's Pub/Sub message to the subscribers on this node.
struct Published {
  core::Bytes channel;
  core::Bytes text;
  bool is_sharded = false;
};

// Clients, peers or expiry have changed these keys, and the store has the changes. A change that
// was overwritten before that is left out. Emitted only while an application listens for changes.
struct KeysChanged {
  enum class How : std::uint8_t {
    created,
    written,
    deleted,
    expired,
    expiry_set,
    expiry_removed,
    // The following concern one or more elements of the key.
    element_written,
    element_removed,
    incremented,
    field_expired,
    field_expiry_set,
    field_expiry_removed,
  };
  struct Change {
    core::Bytes key;  // Encoded.
    How how;
    std::uint64_t expiry_ms = 0;
    crdt::Type type = crdt::Type::string;  // Of the elements or shares that have changed.
  };
  std::vector<Change> changes;
  // Every key whose visible value may have changed, even if Redis would emit no event. See Listen.
  struct Touched {
    core::Bytes key;           // Encoded.
    core::Hlc written_here{};  // The stamp of the change; zero unless this node has made it.
  };
  std::vector<Touched> touched{};
  // Keys that are not listed may also have changed, because the conflict rules changed or too many
  // keys expired.
  bool has_more = false;
  // Further keys have expired, and `touched` will name them late or never.
  bool has_late_expiries = false;

  bool is_empty() const {
    return changes.empty() && touched.empty() && !has_more && !has_late_expiries;
  }
};

// A reply to an application, delivered by calling `answer`. Replies may arrive out of order; the
// API layer restores the order for each connection.
struct Reply {
  OnReply answer;
  LocalReply reply;
};

using Effect = LargeVariant<std::variant<
    SendDatagram, SendFrame, Dial, Undial, SendBeacon, DropLink, SetMetered, WriteBatch, SyncStore,
    FetchRecords, ListRange, ListPurgeable, ListKept, ListPast, RestartProcess, KeyInForce, Reply,
    AnswersDue, Published, KeysChanged, SendOnSatelliteLink, DropSatelliteLink, core::Notice>>;
using Effects = std::vector<Effect>;

}
