#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <utility>

#include "core/assert.h"
#include "core/guards.h"
#include "core/limits.h"
#include "core/little_endian.h"
#include "membership/images.h"
#include "membership/key_line.h"
#include "node/overlay/refused_peers.h"
#include "node/roster/joining.h"
#include "node/roster/removal_texts.h"

namespace starling::node {
namespace {

using namespace std::chrono_literals;
using stability::RemovalReason;

constexpr core::Duration meeting_timeout = 10s;

// The inviter's own expulsion does not count, because the operator has chosen to trust it again.
bool has_missed_other_expulsion(const membership::Roster& there, const membership::Roster& ours,
                                core::BytesView inviter_key) {
  std::vector<core::NodeId> holders;  // More than one if an attacker has copied that key.
  for (const auto& [id, member] : there.contacts()) {
    if (member.key == inviter_key) holders.push_back(id);
  }
  return std::ranges::any_of(ours.expulsions(), [&](const membership::Expulsion& expulsion) {
    return !there.expulsions().contains(expulsion) && holders != std::vector{expulsion.id};
  });
}

// `id` and the ids before it that the store has taken since the members last knew it. The members
// have stored none of their writes, so they can merge those however old the stamps are.
std::vector<stability::MembershipInterval> unheard_ids(const stability::MembershipHistory& ours,
                                                       core::NodeId id,
                                                       const membership::Roster& there) {
  if (!there.is_upgraded()) return {};  // Release 0.4 cannot merge them.
  const auto limit = membership::forgotten_max_for(RemovalReason::absent);
  std::vector<stability::MembershipInterval> unheard;
  // The limit also ends a forged cycle.
  for (const auto* step = ours.find(id);
       step != nullptr && there.forgotten_count() + unheard.size() <= limit;
       step = ours.find(step->former)) {
    if (const auto* const known = there.membership_history().find(step->id)) {
      if (known->is_expelled()) return {};  // A thief may have made these writes.
      return unheard;
    }
    unheard.push_back(*step);
  }
  return {};  // The store comes from another cluster.
}

// Whether the members have removed a host as absent, and no word of that has reached `ours`.
bool is_of_absent_site(const stability::MembershipHistory& ours, const membership::Roster& there) {
  // The inviter may be the one that is out of date.
  if (std::ranges::any_of(there.ids(), [&](auto id) { return ours.is_forgotten(id); }))
    return false;
  return std::ranges::any_of(there.membership_history().intervals(), [&](const auto& removed) {
    return removed.may_return() && ours.find(removed.id) != nullptr &&
           ours.removal_reason(removed.id) != RemovalReason::absent;
  });
}

// Adds the ids that joined this node's site while it was absent. Had a host of the site returned on
// its key, merge_histories() would have removed them as absent, too.
void add_ids_of_absent_site(Entry& entry, core::NodeId self, const membership::Roster& ours,
                            const membership::Roster& there) {
  const auto& history = ours.membership_history();
  const auto limit = membership::forgotten_max_for(RemovalReason::absent);
  const auto is_known = [&](auto id) { return there.membership_history().find(id) != nullptr; };
  const auto own_ids = membership::ancestors_of(history, self);
  const bool may_list_thief = membership::has_missed_expulsion(ours, there);
  for (const auto& [id, member] : ours.contacts()) {
    if (there.forgotten_count() + entry.unheard_ids.size() >= limit) return;
    if (is_known(id) || there.contains(member.inviter)) continue;
    // A host that the members know under an earlier id returns by itself.
    if (std::ranges::any_of(membership::ancestors_of(history, id), is_known)) continue;
    if (may_list_thief && id != self && !own_ids.contains(id)) continue;
    entry.unheard_ids.push_back(*history.find(id));
  }
}

}

// ---- a new id -----------------------------------------------------------------------------------

void Joining::on_newer_key_known() {
  if (storage_.is_renewing()) return;
  identity_.key.clear();
  renew("members know a newer key for it (an old disk was restored, or a copy is in use)");
}

void Joining::save_identity() {
  auto [name, value] = identity_.fact();
  storage_.records.write_meta(name, std::move(value));
}

void Joining::set_clock_back(core::Hlc bound) {
  if (storage_.is_renewing()) return;
  renew("its clock was far ahead and has been corrected");
  if (!core::holds(core::Guard::stamps_ahead)) return;
  storage_.records.write_meta(ports::Meta::stamped_up_to, core::little_endian(bound.value));
}

void Joining::rewind_clock(core::Hlc bound, std::string why) {
  save_last_addresses();
  if (!replica_.begin_renewing()) return;
  storage_.records.write_meta(ports::Meta::roster, rosters_.newest().encode());
  storage_.records.write_meta(ports::Meta::rewind_to, core::little_endian(bound.value));
  out_.after_synced(RestartProcess{std::move(why), core::Severity::warning});
}

bool Joining::retire_id() {
  save_last_addresses();
  if (!replica_.begin_renewing()) return false;
  identity_.phase = Phase::retired;
  save_identity();
  // Its commit may have been deferred.
  storage_.records.write_meta(ports::Meta::roster, rosters_.newest().encode());
  return true;
}

void Joining::remember_early_writes() {
  // Release 0.4 must be able to open the store.
  if (may_have_sent_writes_ || !rosters_.newest().is_upgraded()) return;
  if (const auto& first = clock_.first_stamp())
    identity_.early_writes = {options_.id, *first, replica_.writer.last_stamp()};
}

void Joining::renew_after_removal(const PeerRefused& refused) {
  remember_early_writes();
  if (!retire_id()) return;
  identity_.removed_id = options_.id;
  save_identity();
  save_address_of_refuser(refused);
  // The reply must precede the restart.
  if (meeting_ && meeting_->request.address == refused.address)
    end_meeting(true, rejoin_text(refused));
  out_.after_synced(RestartProcess{
      options_.name +
          " was removed automatically, and is rejoining under a new id; it keeps its data",
      core::Severity::info});
}

void Joining::renew_as_copy(const std::string& why) {
  if (storage_.is_renewing()) return;
  identity_.remember_image(membership::Image::Kind::copied, rosters_.newest());
  remember_early_writes();
  renew(why);
}

void Joining::renew(const std::string& why) {
  if (!retire_id()) return;
  const auto old = options_.id;
  std::string text = fmt::format("{} is rejoining under a new id because {}; it keeps its data",
                                 options_.name, why);
  if (options_.is_satellite) {
    text = fmt::format(
        "this satellite is restarting because {}; local keys that were written meanwhile move to "
        "its rescue list",
        why);
  } else if (!rosters_.newest().membership_history().is_forgotten(old)) {
    text += fmt::format("; once no other host uses the id {}, run: starling cluster forget {}",
                        core::to_text(old), core::to_text(old));
  }
  out_.after_synced(RestartProcess{std::move(text)});
}

// ---- commands of an operator --------------------------------------------------------------------

void Joining::reply(const ReplyTo& reply_to, bool is_done, std::string text) {
  out_.after_synced(Reply{reply_to.answer, AdminResult{is_done, std::move(text)}});
}

// Any member that hears the host says that it is alive.
bool Joining::may_be_alive(core::NodeId id) const {
  if (links_.is_up(id)) return true;
  const auto* member = members_.members().find(id);
  if (member == nullptr || member->is_gone()) return false;
  // No member reaches a suspect. Where few are left to confirm that, it is declared dead late.
  // Only its neighbours have heard a distant member before.
  // Silence before the failed probes does not count: it is normal on a metered link.
  const std::chrono::seconds probed_for{neighbours_.is_distant(id) ? 0 : 5};
  const auto heard_at = std::max(member->heard_at, member->since - probed_for);
  const auto silent = clock_.instant() - heard_at;
  if (member->state == membership::MemberState::suspect &&
      silent >= core::limits::link_silence_max) {
    return false;
  }
  // A host that has lost its disk comes back immediately under another id.
  const auto is_successor = [&](const std::string& name, const membership::Address& address) {
    return name == member->name && address == member->address;
  };
  return !is_successor(options_.name, options_.address) &&
         std::ranges::none_of(members_.members().rows(), [&](const auto& other) {
           return other.id != id && !other.is_gone() && is_successor(other.name, other.address);
         });
}

core::Result<void> Joining::remove_members(std::span<const core::NodeId> ids, RemovalReason reason,
                                           std::span<const core::NodeId> deferred) {
  const auto before = rosters_.newest();
  auto history = before.membership_history();
  std::size_t members = 0;
  for (const auto id : ids) {
    STARLING_ASSERT(id != options_.id);
    const auto* const known = history.find(id);
    STARLING_ASSERT(known != nullptr);
    const bool is_member = known->is_member();
    if (is_member) ++members;
    history.forget(id, is_member ? storage_.stability.known_to_all() : known->until, reason);
    // Members on release 0.4 do not remember what they have stored.
    if (!is_member || !storage_.are_all_upgraded) continue;
    auto removed = *history.find(id);
    removed.received = storage_.stability.proven_completeness();
    history.add(at_removal(removed));
  }
  for (const auto id : deferred) history.add({.id = id, .returns_after = clock_.hlc()});
  if (members > 0 && before.forgotten_count() + members > membership::forgotten_max_for(reason)) {
    return core::fail(core::Errc::over_limit,
                      "this cluster has forgotten " + std::to_string(before.forgotten_count()) +
                          " nodes and cannot forget any more: it keeps their ids permanently "
                          "because they could return. To continue, start a new node and move the "
                          "others to it with starling invite and starling join --keep-data");
  }
  STARLING_TRY(rosters_.newest().follow(std::move(history)));

  // Every check has passed. From here on nothing can fail.
  if (reason == RemovalReason::expelled) {
    const auto seed = core::mix(options_.mark_seed ^ options_.id.value);
    const auto mark = core::mix(seed) ^ core::mix(seed ^ clock_.hlc().value);
    for (const auto id : ids) rosters_.newest().add_expulsion({id, options_.id, mark});
  }
  for (const auto id : ids) {
    const auto* const member = before.find(id);
    if (member == nullptr) continue;
    rosters_.newest().add_removal({id, options_.id});
    rosters_.newest().add_return_key(*member);
    // A member that leaves waits for the result, so Handover closes that link later.
    drop_member(id, reason != RemovalReason::left);
    out_.notice(core::Severity::info, "roster", removal_text(*member, rosters_.newest()));
  }
  commit();
  return {};
}

// A host that was given up may turn out to be stolen.
void Joining::expel_forgotten(core::NodeId id, const ReplyTo& reply_to) {
  if (rosters_.newest().membership_history().find(id)->is_expelled())
    return reply(reply_to, true, core::to_text(id) + " was expelled earlier; nothing has changed");
  const auto revoked = revocations_text(rosters_.newest());
  std::vector ids{id};
  std::string successors;
  for (const auto& member : membership::successors_of(id, rosters_.newest())) {
    // The others are clones, or an operator has invited them, as after a restore.
    const bool has_token = rosters_.newest().tokens().find(member.invitation) != nullptr;
    const auto& history = rosters_.newest().membership_history();
    const bool has_returned = member.inviter == history.find(member.id)->former &&
                              history.removal_reason(member.inviter) == RemovalReason::absent;
    const bool goes = member.id != options_.id && (has_token || has_returned);
    if (goes) ids.push_back(member.id);
    successors += goes ? ". It rejoined automatically as " + membership::called(member) +
                             ", which is also expelled"
                       : ". " + membership::called(member) +
                             " uses its store or a copy of it, and remains a member";
  }
  if (auto fine = remove_members(ids, RemovalReason::expelled); !fine)
    return reply(reply_to, false, fine.error().detail);
  const auto text = fmt::format(
      "{} was already forgotten and is now expelled{}. Its invitation is revoked as soon as its "
      "inviter learns of this. Hosts that this node lists remain members, and any that it has not "
      "heard of are forgotten; check with starling members{}",
      core::to_text(id), successors, revoked + images_text(rosters_.newest()));
  out_.notice(core::Severity::info, "roster", text);
  reply(reply_to, true, text);
}

void Joining::on_forget(const LocalForget& request) {
  const auto refuse = [&](std::string why) { reply(request.reply_to, false, std::move(why)); };
  if (!replica_.has_begun() || storage_.is_renewing()) return refuse("this node has no roster yet");
  const auto before = rosters_.newest();
  const auto named = before.called(request.member);
  if (named.empty()) {
    auto id = core::from_hex(request.member);
    std::size_t namesakes = 0;
    for (const auto& absent : rosters_.newest().valid_return_keys()) {
      if (absent.name != request.member) continue;
      id = absent.id.value;
      ++namesakes;
    }
    if (namesakes > 1) {
      return refuse("several absent hosts are called " + request.member +
                    "; specify one by id, as starling doctor shows it");
    }
    if (id && rosters_.newest().membership_history().is_forgotten({*id})) {
      if (request.is_expulsion) return expel_forgotten({*id}, request.reply_to);
      if (rosters_.newest().membership_history().removal_reason({*id}) != RemovalReason::absent)
        return refuse(request.member + " was already forgotten");
      const auto fine = remove_members(std::array{core::NodeId{*id}}, RemovalReason::forgotten);
      if (!fine) return refuse(fine.error().detail);
      if (const auto text = image_key_text({*id}, before, rosters_.newest()); !text.empty())
        return reply(request.reply_to, true, request.member + " is forgotten" + text);
      return reply(
          request.reply_to, true,
          request.member +
              " was removed by forget_after and is now forgotten, so its host will no "
              "longer rejoin automatically. If you invite it, the writes and deletes that it "
              "made before the tombstone window go to its rescue list");
    }
    return refuse("no member is called " + request.member);
  }
  if (named.size() > 1) {
    std::string ids;
    for (const auto id : named) ids += " " + core::to_text(id);
    return refuse(
        fmt::format("several members are called {}; specify one by id:{}", request.member, ids));
  }
  const auto id = named.front();
  if (id == options_.id) {
    return refuse("a node cannot forget itself; run this command on another member");
  }
  const auto contact = *rosters_.newest().find(id);
  const auto whom = membership::called(contact);
  if (!request.is_expulsion && may_be_alive(id)) {
    return refuse(fmt::format(
        "{} is alive. Forgetting it would close its links immediately, and its writes would not "
        "reach any other host until it rejoins. If it was just switched off, try again in a "
        "minute. To retire it, run starling cluster leave on that host. To remove it anyway and "
        "permanently revoke all join tokens, run: starling cluster forget {} --expel",
        whom, core::to_text(id)));
  }
  const auto revoked = revocations_text(rosters_.newest());
  const auto reason = request.is_expulsion ? RemovalReason::expelled : RemovalReason::forgotten;
  if (auto fine = remove_members({&id, 1}, reason); !fine) return refuse(fine.error().detail);
  auto text =
      whom +
      " is forgotten. As members learn of this, they disconnect from it and stop waiting for it. "
      "To let it rejoin, run starling invite here, then starling join --keep-data INVITATION there";
  if (!request.is_expulsion) text += ". Writes that it has not handed over exist only on its disk";
  text += image_key_text(id, before, rosters_.newest());
  const auto invitees =
      std::ranges::count_if(rosters_.newest().contacts(), [&](const auto& member) {
        return member.second.inviter == id && member.first != options_.id;
      });
  if (request.is_expulsion && invitees > 0) {
    text += ". Other members that joined with its key (" + std::to_string(invitees) +
            ") remain in the cluster; starling members shows who invited each one, so expel any "
            "that are not yours";
  }
  if (request.is_expulsion) {
    text += ". Any host that has joined without this node hearing of it is forgotten, too" +
            invitation_text(contact, rosters_.newest()) + revoked + images_text(rosters_.newest());
    if (rosters_.newest().expulsions().size() == membership::limits::expulsions_max) {
      text +=
          ". Warning: the roster's list of expulsions is full, probably of forged ones, so the "
          "host may be able to return through a member that has not heard of this one";
    }
  }
  out_.notice(core::Severity::info, "roster", text);
  reply(request.reply_to, true, text);
}

void Joining::on_invitation_revoked(InvitationRevoked&& event) {
  auto& roster = rosters_.newest();
  auto history = roster.membership_history();
  auto& hosts = event.hosts;
  std::erase_if(hosts, [&](core::NodeId id) { return history.find(id) != nullptr; });
  auto text = "the invitation " + core::to_hex(event.invitation) + " is revoked; ";
  if (hosts.empty())
    return reply(event.reply_to, true, text + "hosts that already used it remain members");
  const auto refuse = [&](const char* why) {
    reply(event.reply_to, false,
          text + "hosts that already used it can still join, because " + why);
  };
  if (!replica_.has_begun() || storage_.is_renewing())
    return refuse("this node is starting; try again");
  // This node has never heard of them, so no horizon has passed a record of theirs.
  for (const auto id : hosts) history.forget(id, {}, RemovalReason::forgotten);
  if (roster.forgotten_count() + hosts.size() > membership::forgotten_max ||
      !roster.follow(std::move(history)))
    return refuse("the list of forgotten ids is full; run starling node rotate-key");

  // Every check has passed. From here on nothing can fail.
  for (const auto id : hosts) {
    roster.add_removal({id, options_.id});
    drop_member(id);
  }
  commit();
  text += "hosts that used it but are not listed by starling members here are forgotten (" +
          std::to_string(hosts.size()) + "). If such a host is yours, invite it again";
  out_.notice(core::Severity::info, "roster", text);
  reply(event.reply_to, true, text);
}

// The members of the backup may still run, and hold records that the backup lacks.
void Joining::forget_all_others() {
  rosters_.newest().distrust_tokens();
  auto history = rosters_.newest().membership_history();
  for (const auto id : rosters_.newest().ids()) {
    if (id == options_.id) continue;
    history.forget(id, {});
    drop_member(id);
  }
  if (rosters_.newest().follow(std::move(history))) commit();
}

std::string Joining::reasons_not_to_join(const Welcomed& join,
                                         const membership::Roster& there) const {
  const auto& ours = rosters_.newest();
  const auto removals = missed_removals_text(ours, there, join.inviter_key);
  if (!join.is_return && !removals.empty()) {
    return removals +
           "A cluster that was restored from a backup has forgotten all members in that backup, "
           "and may readmit the healthy ones. ";
  }
  if (!join.is_return && join.keeps_data && ours.is_upgraded() && !there.is_upgraded()) {
    return "Some members of that cluster may still run release 0.4, which cannot read the expired "
           "collections that this node may hold. Finish the upgrade there first. ";
  }
  if (!join.is_return || !removals.empty()) return removals;
  // The expelled host may have forged its own removal there, but it cannot forge the mark.
  if (has_missed_other_expulsion(there, ours, join.inviter_key)) {
    return "The inviting member has not heard of an expulsion that this node knows, or has only "
           "repeated it, so it may list hosts of the attacker. Use an invitation from a member "
           "that is up to date. If there is none, first make sure that starling members --all "
           "there lists only your hosts. ";
  }
  const auto& history = there.membership_history();
  const bool is_unknown = !history.find(options_.id) && !history.find(identity_.former_id);
  const bool may_be_deceived = !join.was_confirmed || membership::has_missed_expulsion(ours, there);
  if (!join.keeps_data || !is_unknown || !may_be_deceived) return {};
  return "The inviting member has never heard of this node, which may have joined a former member "
         "that poses as the cluster. Its data would then be that host's. Unless you trust all "
         "hosts that starling members lists here, empty the data directory and join without "
         "--keep-data. ";
}

void Joining::on_welcomed(Welcomed&& event) {
  const auto decoded = membership::Roster::decode(event.roster);
  if (!decoded) {
    return reply(event.reply_to, false,
                 "the inviter's roster is unreadable: " + decoded.error().detail);
  }
  const auto& there = *decoded;
  if (const auto reasons = reasons_not_to_join(event, there);
      !reasons.empty() && !event.is_forced) {
    return reply(event.reply_to, false,
                 "nothing has changed on this node. " + reasons +
                     "To join anyway: starling join --keep-data --force INVITATION");
  }
  Entry entry{event.id, std::move(event.key), std::move(event.voucher),
              there,    event.inviter_key,    event.address};
  if (event.is_return && core::holds(core::Guard::forgotten_stay))
    entry.roster = there.with(membership::Roster::of_forgotten(rosters_.newest(), there));
  if (!event.keeps_data) entry.discard_dead_at = std::max(clock_.hlc(), event.empty_at);
  const auto& ours = rosters_.newest().membership_history();
  // Once a peer has listed this id, only the inviter may have missed it.
  if (event.keeps_data && identity_.phase == Phase::entered)
    entry.unheard_ids = unheard_ids(ours, options_.id, there);
  // Unless that peer was absent itself.
  if (event.keeps_data && there.is_upgraded() && is_of_absent_site(ours, there))
    add_ids_of_absent_site(entry, options_.id, rosters_.newest(), there);
  const bool is_configured = !event.setting_hash.empty();
  auto stored = identity_;
  // In the same batch as the join, so that a crash cannot separate the two.
  if (is_configured) stored.invitation = std::move(event.setting_hash);
  // This store has been restarted under its id, so its disk may not forget after all.
  if (!has_started_as_joiner_) stored.image = {};
  auto facts = facts_of_entry(std::move(stored), std::move(entry));
  if (!facts) return reply(event.reply_to, false, facts.error().detail);
  if (!replica_.begin_renewing()) {
    return reply(event.reply_to, false, "this node is already restarting, try again");
  }
  log_vouched_for(there);
  std::string doubts;
  if (event.is_return) {
    for (const auto& [id, member] : there.contacts()) {
      if (!rosters_.newest().membership_history().is_forgotten(id)) continue;
      doubts += (doubts.empty() ? "; this node had forgotten " : ", ") + membership::called(member);
    }
    if (!doubts.empty()) {
      doubts +=
          ", which the inviter still counts as a member; to keep it out, run starling cluster "
          "forget --expel again";
      out_.notice(core::Severity::warning, "roster", doubts.substr(2));
    }
  }
  readiness_.on_join(is_configured);
  for (auto& [name, value] : *facts) storage_.records.write_meta(name, std::move(value));
  AdminResult result{
      true, fmt::format("the member at {} has accepted this node, which is restarting as {}{}",
                        event.address, core::to_text(event.id), doubts)};
  if (!doubts.empty()) {
    result.code = AdminResult::Code::forgotten_members;
    result.detail = doubts.substr(2);
  }
  out_.after_synced(Reply{event.reply_to.answer, std::move(result)});
  out_.after_synced(
      RestartProcess{fmt::format("{} was invited by the member at {} and is joining as {}",
                                 options_.name, event.address, core::to_text(event.id)),
                     core::Severity::info});
}

core::Result<void> Joining::may_rotate_key() const {
  if (storage_.is_renewing() || !replica_.has_begun()) {
    return core::fail(core::Errc::refused, "this node is starting, try again");
  }
  if (has_started_as_joiner_ && identity_.image.kind == membership::Image::Kind::ephemeral) {
    return core::fail(core::Errc::refused,
                      "the data directory is in RAM or on a new overlay, so the next boot would "
                      "lose the new key, and the members would refuse the old one");
  }
  const auto* const us = rosters_.newest().find(options_.id);
  if (us->key != rosters_.own_key()) {
    return core::fail(core::Errc::refused,
                      "the other members know a newer key for this node, so another host has a "
                      "copy of its old key; run starling cluster forget " +
                          core::to_text(options_.id) +
                          " --expel and starling invite on a member, then starling join "
                          "--keep-data INVITATION here");
  }
  if (us->key_changes.size() < core::limits::key_changes_max) return {};
  return core::fail(
      core::Errc::refused,
      fmt::format("this node has changed its key {} times, which is the limit; to get a new key "
                  "and id, run starling cluster forget {} --expel and starling invite on a member, "
                  "then starling join --keep-data INVITATION here",
                  core::limits::key_changes_max, core::to_text(options_.id)));
}

void Joining::on_key_rotated(KeyRotated&& event) {
  if (auto fine = may_rotate_key(); !fine) {
    return reply(event.reply_to, false, fine.error().detail);
  }
  auto us = *rosters_.newest().find(options_.id);
  membership::follow_keys(us, std::array{rosters_.own_key(), event.key},
                          membership::KeyChange::unseen);
  rosters_.newest().set_keys(us);
  rosters_.set_own_key(event.key);
  identity_.key = std::move(event.key);
  identity_.voucher = std::move(event.voucher);
  identity_.image = {};
  save_identity();
  out_.after_synced(KeyInForce{});
  commit();
  reply(event.reply_to, true,
        options_.name + " has a new key; its id is unchanged, and members will reject the old key");
}

void Joining::end_meeting(bool is_done, std::string text) {
  const auto request = std::exchange(meeting_, {})->request;
  links_.stop_looking(request.address);
  reply(request.reply_to, is_done, std::move(text));
}

void Joining::meet_with(core::NodeId peer) {
  const auto* const contact = roster().find(peer);
  const auto whom = (contact != nullptr ? membership::called(*contact) : core::to_text(peer)) +
                    " at " + meeting_->request.address;
  if (apart_.contains(peer)) {
    return end_meeting(false,
                       whom +
                           " belongs to a separate roster; to join it, run starling invite there, "
                           "then starling join --keep-data INVITATION here");
  }
  end_meeting(true, "this node is connected to " + whom);
}

void Joining::on_meet(const LocalMeet& request) {
  const auto peer = std::ranges::find_if(links_.up(), [&](core::NodeId linked) {
    const auto* member = members_.members().find(linked);
    return (member != nullptr && member->address == request.address) ||
           links_.met_at(linked) == request.address;
  });
  if (storage_.is_renewing() || meeting_) {
    return reply(request.reply_to, false, "this node is already joining");
  }
  meeting_ = Meeting{request, clock_.instant() + meeting_timeout};
  peer == links_.up().end() ? links_.look_at(request.address) : meet_with(*peer);
}

}
