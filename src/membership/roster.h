#pragma once
// The roster lists the members whose records count (stability/membership_history.h), with their
// names and addresses. Every heartbeat and session carries the roster's hash, because roots
// computed under different rosters are not comparable.
//
// A node keeps several copies of its roster, so the contents are shared and copied on write.

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "core/bytes.h"
#include "core/id_map.h"
#include "core/limits.h"
#include "core/result.h"
#include "membership/limits.h"
#include "membership/messages.h"
#include "stability/membership_history.h"

namespace starling::membership {

// Name and id, for display.
std::string called(const Contact& member);

// `release` is the version of a node's program, such as "0.4.0".
inline bool is_release_0_4(std::string_view release) { return release.starts_with("0.4."); }

// An operator can forget this many members. Both sides of a partition may do so and must still be
// able to unite, so a roster holds twice as many.
inline constexpr std::size_t forgotten_max = limits::roster_forgotten_max;
inline constexpr std::size_t forgotten_held_max = 2 * forgotten_max;
// Removals that may be automated stop earlier, so that an operator can still remove every member.
constexpr std::size_t forgotten_max_for(stability::RemovalReason reason) {
  const bool is_by_operator = reason >= stability::RemovalReason::forgotten;
  return is_by_operator ? forgotten_max : forgotten_max - core::limits::roster_members_max;
}

class Roster {
 public:
  Roster() : shared_{std::make_shared<Shared>()} {}
  // Also used for moving, so that no roster is left without contents.
  Roster(const Roster&) = default;
  Roster& operator=(const Roster&) = default;
  // The roster of a new cluster: it has one member and an empty history, and is upgraded.
  explicit Roster(const Contact& alone);
  // Fails on an id that is zero, repeated or out of order, on too many entries, and on a text that
  // is too long.
  static core::Result<Roster> from(RosterContents contents);
  // Returns only the forgotten ids and revoked tokens of `roster`, which a node keeps when it
  // returns. Ids that are members in `there` are left out. No id is marked as expelled, because
  // that mark needs the list of members, and no key may return. Of a removal that `there`
  // overrules, only the revocation of the return key remains.
  static Roster of_forgotten(const Roster& roster, const Roster& there = {});
  // Returns the members and forgotten ids of both rosters. To merge two clusters, use
  // stability/history_merge.h instead.
  Roster with(const Roster& other) const;

  const stability::MembershipHistory& membership_history() const { return shared_->history; }
  bool contains(core::NodeId id) const { return shared_->history.contains(id); }
  std::vector<core::NodeId> ids() const;
  std::size_t size() const { return shared_->contacts.size(); }
  std::size_t forgotten_count() const { return shared_->history.intervals().size() - size(); }
  std::uint64_t hash() const { return shared_->history.hash(); }
  // In order of ids; exactly one contact for each member.
  const core::IdMap<Contact>& contacts() const { return shared_->contacts; }
  const TokenTable& tokens() const { return shared_->tokens; }
  // Revoking a token also revokes all return keys.
  void set_tokens(TokenTable tokens);
  // Null when `id` is not a member; valid until the roster changes.
  const Contact* find(core::NodeId id) const;
  // The members with this name, id (in hexadecimal digits) or address. May be none or several; an
  // id gives at most one.
  std::vector<core::NodeId> called(std::string_view text) const;
  // The members and forgotten ids of these parts.
  RosterContents contents(PartSet parts = all_parts) const;
  // The hashes cover all that hash() and hash_of_keys() cover.
  PartHashes parts() const;
  // The roster of another node, which has sent the parts `sent` of it. All other parts are taken
  // from this roster. Fails as from() does, and if the result does not have the hashes `theirs`.
  core::Result<Roster> rebuild(const RosterContents& contents, PartSet sent,
                               const PartHashes& theirs) const;

  // Replaces the membership history, taking the contacts of new members and any newer keys from
  // `theirs`. Fails without changing anything if the history is too large for a roster. Also merges
  // the tokens. If one roster is missing an expulsion, its tokens are revoked, unless the other
  // roster has every expulsion and still lists them as valid.
  core::Result<void> follow(stability::MembershipHistory membership_history,
                            const Roster& theirs = {});
  // Updates a member's name and address, ignoring empty values. The key, image and host are set
  // only if none is known. Returns true if anything changed.
  bool set_contact(const Contact& present);
  void set_image(core::NodeId id, Image image);
  // Replaces a member's keys. Returns true if they changed.
  bool set_keys(const Contact& member);
  // Merges `standing` into the member's standing. Returns true if it changed.
  bool raise_standing(core::NodeId id, VoterStanding standing);
  // Records which member forgot a node, unless that is already known.
  void add_removal(const Removal& removal) { to_change().add_removals({{removal.id, removal.by}}); }
  const std::set<Expulsion>& expulsions() const { return shared_->expulsions; }
  // Increases with every expulsion, even when expulsions() is full.
  std::size_t expulsion_count() const;
  // Also revokes all return keys.
  void add_expulsion(const Expulsion& expulsion);
  // Revokes all tokens and records the expulsion of an unknown host. This is needed because a
  // backup is missing any later revocations and expulsions.
  void distrust_tokens();
  // Zero if it is not known.
  core::NodeId forgotten_by(core::NodeId id) const;

  // Whether all members run release 0.5 or later. Once set, it stays set and spreads with every
  // merge, and nodes of release 0.4 are refused.
  bool is_upgraded() const { return shared_->is_upgraded; }
  void set_upgraded() { to_change().is_upgraded = true; }

  // The hash of the key that may vouch for the next id of a host that was removed as absent. Empty
  // if there is none. See "Returning on the old key" in README.md.
  core::BytesView return_key(core::NodeId id) const;
  // Those that are not revoked, in order of ids.
  std::vector<ReturnKey> valid_return_keys() const;
  // Whether a host that was removed to let the members purge may still return.
  bool awaits_return_after_purge() const;
  // Has no effect unless the member was removed as absent, and the roster is upgraded.
  void add_return_key(const Contact& removed);
  void revoke_return_key(core::NodeId id);

  // Covers what hash() does not: the tokens, the expulsions, the return keys, is_upgraded(), and
  // the keys and standings of all members.
  std::uint32_t hash_of_keys() const;

  // The stored form, little-endian: a format byte (7), the number of
  // members (2). Each member, in order of ids: id, since, lost, former (8 each), then the lengths
  // (1, 2, 1) and bytes of name, address and key, the id of its inviter (8), the number of changes
  // of its key (1), and for each one its key and when it was seen (8 each). Then the number of
  // forgotten ids (2), and for each one id, since, until, lost, former (8 each), and why it was
  // removed (1). Then the invitation (8), steps (4) and tenure (1) of each member, the number of
  // removals (2), and the two ids of each. Then the number of tokens (2), and for each its id (8),
  // key (32), the length (1) and bytes of its answer key, and its state (1). Last, the number of
  // expulsions (2), and the three numbers of each.
  //
  // Format 8 continues with is_upgraded() (1), and received, newest, newest_at_removal and
  // returns_after (8 each) of each forgotten id. Then the number of return keys (2), and for each
  // its id (8), the lengths (1 each) and bytes of its key and name, the number of replaced keys
  // (1), each of them (8), and its image. Last, the host (8) and image of each member. An image is
  // the length (1) and bytes of its key, and unless that is empty, its id (8) and kind (1). A
  // roster that is not upgraded has format 7 if it can, so that a host of release 0.4 can join
  // during an upgrade.
  core::Bytes encode() const;
  static core::Result<Roster> decode(core::BytesView bytes);

  friend bool operator==(const Roster& a, const Roster& b) {
    return a.shared_ == b.shared_ || *a.shared_ == *b.shared_;
  }

 private:
  struct Shared {
    stability::MembershipHistory history;
    core::IdMap<Contact> contacts;
    std::map<core::NodeId, core::NodeId> removals{};  // See Removal.
    TokenTable tokens{};
    std::set<Expulsion> expulsions{};
    std::map<core::NodeId, ReturnKey> return_keys{};
    bool is_upgraded = false;

    void merge_return_key(const ReturnKey& other);
    void revoke_return_keys();
    void revoke_keys_with_successors();
    void drop_superseded_images();
    void add_expulsions(const std::set<Expulsion>& more);
    void add_removals(const std::map<core::NodeId, core::NodeId>& more);
    friend bool operator==(const Shared&, const Shared&) = default;
  };
  Shared& to_change();
  // Adds this roster's return keys to `merged`, which is its union with `other`.
  void pass_return_keys(const Roster& other, Shared& merged) const;

  std::shared_ptr<Shared> shared_;  // Shared with copies of this roster. Never null.
};

// Whether `other` has an expulsion that `roster` is missing. The marks decide, because an expelled
// host can forge everything else: it can repeat its own expulsion, but never sees the real mark.
bool has_missed_expulsion(const Roster& roster, const Roster& other);

// An expelled host remains a member for nodes that have missed its expulsion, and can put any key
// into their rosters, with any account of where it came from. Such a roster therefore vouches for
// nobody. Returns, in order of ids, the members for which `unaware` has a key that `aware` has
// never seen: new ids, and changes of keys. Empty if `unaware` has not missed an expulsion.
std::vector<core::NodeId> unvouched_members(const Roster& aware, const Roster& unaware);

// The expelled ids, and all earlier ids of their stores.
std::set<core::NodeId> ids_of_expelled_hosts(const Roster& roster);
// The members whose stores once had the id `former`, and were not expelled since. Copies of a store
// count, too.
std::vector<Contact> successors_of(core::NodeId former, const Roster& roster);

}
