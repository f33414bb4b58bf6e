#include "node/roster/roster_store.h"

#include "core/assert.h"
#include "node/limits.h"

namespace starling::node {

RosterStore::RosterStore(Shared& shared, HorizonTracker& tracker, membership::Membership& members,
                         Neighbours& neighbours, const Persisted& persisted,
                         OnCommitted on_committed)
    : shared_{shared},
      tracker_{tracker},
      members_{members},
      neighbours_{neighbours},
      on_committed_{std::move(on_committed)},
      image_{persisted.identity.image} {
  if (!persisted.roster) return;
  auto decoded = membership::Roster::decode(*persisted.roster);
  if (!decoded) {
    shared_.out.notice(core::Severity::alarm, "roster",
                       "the stored roster is unreadable: " + decoded.error().detail);
    return;
  }
  if (!decoded->contains(options_.id)) return;
  persisted_ = newest_ = *decoded;
  // A store that has just entered lists only its id. Its first introduction must have the rest.
  newest_.set_contact(self());
  set_committed(newest_);
  for (const auto& interval : newest_.membership_history().forgotten()) {
    members.forget(interval.id);
  }
}

membership::Contact RosterStore::self() const {
  const auto& address = members_.self().address;
  return {.id = options_.id,
          .name = options_.name,
          .address = membership::has_host(address) ? address : "",
          .key = own_key_,
          .inviter = options_.inviter,
          .invitation = options_.invitation,
          .image = image_,
          .host = options_.host};
}

void RosterStore::commit() {
  is_commit_deferred_ = false;
  if (storage_.is_renewing()) return;  // The store may hold the roster of its next id.
  // An operator may name a member as `starling members` shows it.
  newest_.set_contact(self());
  for (const auto& member : members_.members().rows()) {
    newest_.set_contact({member.id, member.name, member.address});
  }
  drop_old_keys();
  shared_.links.set_expulsion_count(newest_.expulsion_count());
  if (newest_ == persisted_) return;
  if (newest_.expulsions() != persisted_.expulsions()) drop_unlisted_peers();
  if (newest_.is_upgraded() && !persisted_.is_upgraded()) drop_outdated_peers();
  persisted_ = newest_;
  persisted_at_ = shared_.clock.instant();
  const bool is_void = stability::starts_from_nothing(options_.id, committed_.membership_history(),
                                                      newest_.membership_history());
  if (is_void) tracker_.start_from_nothing();
  storage_.records.write_meta(ports::Meta::roster, newest_.encode());
  shared_.out.after_synced([this, next = newest_]() mutable {
    if (storage_.is_renewing()) return;
    set_committed(std::move(next));
    on_committed_();
  });
}

bool RosterStore::defer_commit() {
  const bool is_too_soon =
      persisted_at_ && shared_.clock.instant() < *persisted_at_ + limits::roster_pause;
  if (committed_.size() < limits::roster_together_from || !is_too_soon) return false;
  drop_old_keys();
  is_commit_deferred_ = true;
  return true;
}

std::optional<core::Instant> RosterStore::commit_due_at() const {
  if (!is_commit_deferred_) return std::nullopt;
  return *persisted_at_ + limits::roster_pause;
}

void RosterStore::set_committed(membership::Roster roster) {
  const auto former = std::exchange(committed_, std::move(roster));
  hash_of_keys_ = committed_.hash_of_keys();
  parts_ = committed_.parts();
  storage_.are_all_upgraded = committed_.is_upgraded();
  storage_.stability.set_all_upgraded(committed_.is_upgraded());
  neighbours_.on_roster(committed_);
  for (const auto& [id, member] : committed_.contacts()) {
    if (id != options_.id && !former.contains(id)) neighbours_.on_address(id, member.address);
  }
  shared_.replica.begin_serving();
  // Completeness that was never sent does not cover the new members.
  storage_.stability.forget_above(tracker_.told());
  storage_.stability.set_membership_history(committed_.membership_history());
}

void RosterStore::drop_old_keys() {
  const auto drop_if_old = [this](core::NodeId id, const core::Bytes& key) {
    const auto* const member = newest_.find(id);
    if (id == options_.id || member == nullptr || member->key == key) return;
    shared_.out.immediately(DropLink{id, "it is using an old key of that member", true});
  };
  for (const auto id : shared_.links.up()) {
    if (const auto keys = shared_.links.keys_of(id); !keys.empty()) drop_if_old(id, keys.back());
  }
  if (newest_ == committed_) return;
  // Without a link, datagrams may still come from a copy.
  for (const auto& [id, former] : committed_.contacts()) {
    if (shared_.links.keys_of(id).empty()) drop_if_old(id, former.key);
  }
}

// Their vouchers were accepted before the expulsion was known, and the next introduction would show
// them its mark. An honest one connects again, and is judged anew.
void RosterStore::drop_unlisted_peers() {
  for (const auto id : shared_.links.up()) {
    if (newest_.membership_history().find(id) == nullptr)
      shared_.out.immediately(DropLink{id, "a host was expelled before it had joined", true});
  }
}

// They joined out of sight of the member that found all members upgraded.
void RosterStore::drop_outdated_peers() {
  for (const auto id : shared_.links.up()) {
    if (membership::is_release_0_4(shared_.links.version_of(id).release))
      shared_.out.immediately(DropLink{id, "it runs release 0.4 and must be upgraded", true});
  }
}

void RosterStore::check_invariants() const {
  STARLING_ASSERT(committed_.contains(options_.id));
  STARLING_ASSERT(newest_.contains(options_.id));
  if (shared_.replica.has_begun()) {
    STARLING_ASSERT(storage_.stability.roster_hash() == committed_.hash());
    STARLING_ASSERT(newest_.hash() == persisted_.hash() || is_commit_deferred_ ||
                    storage_.is_renewing());
  }
  if (newest_.hash() == committed_.hash()) return;
  // No id leaves the history, and a forgotten one never becomes a member again.
  for (const auto& before : committed_.membership_history().intervals()) {
    const auto* const after = newest_.membership_history().find(before.id);
    STARLING_ASSERT(after != nullptr);
    STARLING_ASSERT(after->until <= before.until);
    STARLING_ASSERT(after->lost >= before.lost);
  }
}

}
