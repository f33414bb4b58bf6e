#pragma once
// A node's secrets: its private key and the cluster secret. They are stored in the data directory,
// in files that only the daemon's user can read:
//
//   node.key            the key; the store has its hash
//   cluster.secret      32 bytes, equal on all members; it keys the hashes of the Merkle tree
//   node.key.next, …    pending replacements; renamed once the store has the new key's hash
//   invitations         the invitations that this node created; see invitations.h
//   joined-with         the id of the invitation that this host has used last
//   admission           "confirmed" or "unconfirmed"; see Admission
//   decision.next       the decision of the inviter, until the store has it
//   restored-from       the id of the cluster that a restored store has yet to join
//   identity.copy       see identity_copy.h
//   satellite           see satellite_enrolment.h
//   host, host.birth    see host_check.h
//   clients.crt, .key   the certificate for applications, unless another is configured
//
// All functions block.

#include <cstdint>
#include <filesystem>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "config/settings.h"
#include "core/bytes.h"
#include "core/result.h"
#include "identity/invitation.h"
#include "identity/node_key.h"
#include "identity/tls.h"
#include "identity/voucher.h"
#include "membership/roster.h"
#include "merkle/hash.h"
#include "node/api/entry.h"
#include "ports/store.h"
#include "resp/dispatch/users.h"
#include "wire/hello.h"

namespace starling::app {

// Whether this node knows that it has joined the real cluster. See "Who vouches for a key" in
// identity/README.md.
enum class Admission : std::uint8_t {
  confirmed,    // Also a founder, and a store from release 0.4, which kept no record of it.
  unconfirmed,  // Its inviter may have been a former member that posed as the cluster.
};

struct Credentials {
  core::NodeId id;
  identity::NodeKey key;
  core::Bytes secret;
  core::Bytes vouchers;          // For peers that do not know the key yet; may be empty.
  std::uint64_t invitation = 0;  // The id of the one that this host has used last; 0: none.
  // Set while a restored store waits to join this cluster. Meanwhile `secret` is a new one.
  std::optional<core::ClusterId> restored_from{};
  Admission admission = Admission::confirmed;
};

// Does not block. Satellites get this key. It does not reveal a secret that release 0.5 or later
// has made for a cluster without older members.
merkle::DigestKey digest_key_of(core::BytesView secret);

// For vouchers. Does not block.
identity::KnownExpulsions expulsions_in(const membership::Roster& roster);

// Files that only the daemon's user can read. None: there is no such file. A write is atomic and
// durable.
core::Result<std::optional<core::Bytes>> read_private(const std::filesystem::path& path);
core::Result<void> write_private(const std::filesystem::path& path, core::BytesView bytes);

// See Credentials::restored_from. None: the store begins a new cluster.
core::Result<void> set_restored_from(const std::string& data_dir,
                                     std::optional<core::ClusterId> cluster);
// The hash of the key in node.key; empty if there is none.
core::Bytes hash_of_key_file(const std::string& data_dir);

using KeyMaker = std::function<core::Result<identity::NodeKey>()>;

// Reads the credentials and creates any that are missing. If the store is new or restored, or its
// node requested a new id, assigns it the id derived from the key. `make_key` generates the key for
// a store that had an id before.
core::Result<Credentials> recall_credentials(ports::Store& store, const std::string& data_dir,
                                             const KeyMaker& make_key = identity::NodeKey::make);

// The decision that the inviter has sent, for the start as a member. Empty: there is none.
core::Result<void> set_next_decision(const std::string& data_dir, core::BytesView decision);
core::Result<core::Bytes> next_decision(const std::string& data_dir);

// Removes the key, the cluster secret, and all other files above that describe a membership.
core::Result<void> discard_credentials(const std::string& data_dir);
// Removes the secret of a cluster that this node does not join after all.
void discard_next_secret(const std::string& data_dir);
// Removes a next key that an earlier attempt has left. Somebody may have copied it since.
core::Result<void> discard_next_key(const std::string& data_dir, const Credentials& present);
// Generates this node's next key and a voucher for it, signed with the current key. The new key
// takes effect once the store has its hash and finish_change() has been called.
core::Result<Credentials> prepare_rotation(const std::string& data_dir, const Credentials& present);
core::Result<void> finish_change(const std::string& data_dir, core::BytesView key);

// Returns the key for this node's next id. The key is saved so that an invitation can be presented
// again if the response is lost. A restart removes it, unless a member may have accepted it.
core::Result<identity::NodeKey> next_key(const std::string& data_dir);
// The same, but never a key that was shown with another invitation. Zero stands for a token.
core::Result<identity::NodeKey> next_key_for(const std::string& data_dir,
                                             const Credentials& present, std::uint64_t invitation);
// Call it before the invitation is shown: the member then counts it as used by the next key.
core::Result<void> bind_next_key(const std::string& data_dir, std::uint64_t invitation);
// Keeps the secret of the cluster that this node is about to join, and how it was admitted.
core::Result<void> keep_next_secret(const std::string& data_dir, core::BytesView secret,
                                    std::uint64_t invitation = 0,
                                    Admission admission = Admission::confirmed);
// Records that the present membership is confirmed.
core::Result<void> confirm_admission(const std::string& data_dir);

// Makes the certificate if there is none. Operators give `clients.crt` to the clients.
core::Result<identity::Certificate> recall_client_certificate(
    const std::string& data_dir, const std::string& title, const std::vector<std::string>& names);

// The users of clients, from the files that the settings name. Refuses a user without a password if
// clients beyond loopback can connect, unless the settings allow insecure clients.
core::Result<resp::Users> read_users(const config::RespOptions& options);

}
