#include "membership/roster.h"

#include <algorithm>
#include <functional>
#include <initializer_list>
#include <map>
#include <ranges>
#include <span>
#include <tuple>
#include <utility>

#include "core/byte_reader.h"
#include "core/limits.h"
#include "core/little_endian.h"
#include "core/prng.h"
#include "membership/images.h"
#include "membership/key_line.h"

namespace starling::membership {
namespace {

constexpr char format = 8;
constexpr char format_of_release_0_4 = 7;
constexpr std::uint64_t upgraded_hash = 0x9E37'79B9'7F4A'7C15;  // Arbitrary.
constexpr std::size_t number_bytes = 8;
static_assert(core::limits::node_name_bytes_max <= 0xFF);
static_assert(core::limits::address_bytes_max <= 0xFFFF);
static_assert(core::limits::roster_members_max <= 0xFFFF);
static_assert(forgotten_held_max <= 0xFFFF);
static_assert(core::limits::key_changes_max <= 0xFF);
constexpr std::size_t image_bytes_max = 2 + core::limits::key_hash_bytes + number_bytes;
// A return key has one or the other.
constexpr std::size_t replaced_or_image_bytes_max =
    std::max(limits::replaced_keys_max * number_bytes + 1, image_bytes_max);
constexpr std::size_t entry_bytes_max =
    7 * number_bytes + 10 + image_bytes_max + core::limits::node_name_bytes_max +
    core::limits::address_bytes_max + core::limits::key_hash_bytes +
    core::limits::key_changes_max * 2 * number_bytes;
static_assert(core::limits::roster_members_max * entry_bytes_max +
                  forgotten_held_max *
                      (10 * number_bytes + 4 + replaced_or_image_bytes_max +
                       core::limits::key_hash_bytes + core::limits::node_name_bytes_max) +
                  limits::roster_removals_max * 2 * number_bytes +
                  limits::tokens_max * (number_bytes + 2 * core::limits::key_hash_bytes + 2) +
                  limits::expulsions_max * 3 * number_bytes + core::limits::hello_bytes_max <
              core::limits::welcome_bytes_max);

void append(core::Bytes& bytes, std::initializer_list<std::uint64_t> numbers) {
  for (const auto number : numbers) core::append_little_endian(bytes, number, number_bytes);
}

void append_length_prefixed(core::Bytes& bytes, core::BytesView field, std::size_t width) {
  core::append_little_endian(bytes, field.size(), width);
  bytes += field;
}

void append_image(core::Bytes& bytes, const Image& image) {
  append_length_prefixed(bytes, image.key, 1);
  if (image.key.empty()) return;
  append(bytes, {image.id.value});
  core::append_little_endian(bytes, std::to_underlying(image.kind), 1);
}

Image read_image(core::ByteReader& in) {
  Image image{.key = core::Bytes{in.length_prefixed(1)}};
  if (image.key.empty()) return image;
  image.id = in.node_id();
  image.kind = static_cast<Image::Kind>(in.number(1));
  return image;
}

RosterEntry read_entry(core::ByteReader& in) {
  RosterEntry entry;
  entry.interval.id = in.node_id();
  entry.interval.since = in.timestamp();
  entry.interval.lost = in.timestamp();
  entry.interval.former = in.node_id();
  entry.name = in.length_prefixed(1);
  entry.address = in.length_prefixed(2);
  entry.key = in.length_prefixed(1);
  entry.inviter = in.node_id();
  for (auto to_come = in.number(1); to_come > 0; --to_come) {
    entry.key_changes.push_back({.key = in.number(), .seen = in.timestamp()});
  }
  return entry;
}

stability::MembershipInterval read_forgotten(core::ByteReader& in) {
  stability::MembershipInterval interval;
  interval.id = in.node_id();
  interval.since = in.timestamp();
  interval.until = in.timestamp();
  interval.lost = in.timestamp();
  interval.former = in.node_id();
  interval.reason = static_cast<stability::RemovalReason>(in.number(1));
  return interval;
}

core::Result<void> check_size(const stability::MembershipHistory& membership_history) {
  const auto intervals = membership_history.intervals();
  const auto members = static_cast<std::size_t>(
      std::ranges::count_if(intervals, &stability::MembershipInterval::is_member));
  if (members > core::limits::roster_members_max) {
    return core::fail(
        core::Errc::over_limit,
        "a cluster can have at most " + std::to_string(core::limits::roster_members_max) +
            " members; run starling cluster forget NODE to remove hosts that no longer exist");
  }
  if (intervals.size() - members > forgotten_held_max) {
    return core::fail(core::Errc::over_limit, "too many forgotten nodes");
  }
  return {};
}

core::Result<void> check_entry(const RosterEntry& entry) {
  if (entry.name.size() > core::limits::node_name_bytes_max ||
      entry.address.size() > core::limits::address_bytes_max) {
    return core::fail(core::Errc::over_limit, "name or address too long");
  }
  if (!entry.key.empty() && entry.key.size() != core::limits::key_hash_bytes) {
    return core::fail(core::Errc::malformed, "key hash has the wrong length");
  }
  if (entry.image.key.size() != (entry.image.id ? core::limits::key_hash_bytes : 0)) {
    return core::fail(core::Errc::malformed, "the key hash of an image has the wrong length");
  }
  if (entry.image.kind > Image::Kind::reused) {
    return core::fail(core::Errc::malformed, "unknown kind of image");
  }
  if (entry.standing.tenure > VoterStanding::Tenure::expired) {
    return core::fail(core::Errc::malformed, "unknown tenure");
  }
  if (entry.key_changes.size() > core::limits::key_changes_max) {
    return core::fail(core::Errc::over_limit, "too many key rotations");
  }
  return {};
}

std::uint64_t with_keys(std::uint64_t hash, const Contact& member) {
  hash = core::mix(hash ^
                   core::from_little_endian(core::BytesView{member.key}.substr(0, number_bytes)));
  // Not the times: a member's own time for its key does not count elsewhere, so they may differ.
  for (const auto& change : member.key_changes) hash = core::mix(hash ^ change.key);
  const auto [steps, tenure] = member.standing;
  return core::mix(hash ^ (std::uint64_t{steps} << 8 | std::to_underlying(tenure)));
}

std::uint64_t hash_of_return_key(const ReturnKey& entry) {
  return core::mix(core::mix(entry.id.value) ^ core::from_little_endian(entry.key)) +
         entry.image.id.value;
}

bool has_missed_revocation(const TokenTable& tokens, const TokenTable& other) {
  return std::ranges::any_of(std::views::keys(other.entries()), [&](std::uint64_t id) {
    return other.is(id, TokenState::revoked) && !tokens.is(id, TokenState::revoked);
  });
}

bool fits_release_0_4(const RosterContents& contents) {
  if (contents.is_upgraded || !contents.return_keys.empty()) return false;
  return std::ranges::all_of(contents.forgotten, [](const auto& interval) {
    return interval == stability::without_return_times(interval);
  });
}

// These two handle the part that format 8 has added.
void append_returns(core::Bytes& bytes, const RosterContents& contents) {
  core::append_little_endian(bytes, contents.is_upgraded ? 1 : 0, 1);
  for (const auto& one : contents.forgotten)
    append(bytes, {one.received.value, one.newest.value, one.newest_at_removal.value,
                   one.returns_after.value});
  core::append_little_endian(bytes, contents.return_keys.size(), 2);
  for (const auto& [id, key, name, replaced, image] : contents.return_keys) {
    append(bytes, {id.value});
    append_length_prefixed(bytes, key, 1);
    append_length_prefixed(bytes, name, 1);
    core::append_little_endian(bytes, replaced.size(), 1);
    for (const auto earlier : replaced) append(bytes, {earlier});
    append_image(bytes, image);
  }
  for (const auto& entry : contents.entries) {
    append(bytes, {entry.host});
    append_image(bytes, entry.image);
  }
}

void read_returns(core::ByteReader& in, RosterContents& contents) {
  contents.is_upgraded = in.number(1) != 0;
  for (auto& one : contents.forgotten) {
    one.received = in.timestamp();
    one.newest = in.timestamp();
    one.newest_at_removal = in.timestamp();
    one.returns_after = in.timestamp();
  }
  for (auto to_come = in.number(2); to_come > 0 && !in.is_truncated(); --to_come) {
    auto& entry = contents.return_keys.emplace_back();
    entry.id = in.node_id();
    entry.key = in.length_prefixed(1);
    entry.name = in.length_prefixed(1);
    entry.replaced.resize(in.number(1));
    for (auto& earlier : entry.replaced) earlier = in.number();
    entry.image = read_image(in);
  }
  for (auto& entry : contents.entries) {
    entry.host = in.number();
    entry.image = read_image(in);
  }
}

TokenEntry read_token(core::ByteReader& in) {
  return {.id = in.number(),
          .key = core::Bytes{in.bytes(core::limits::key_hash_bytes)},
          .answer_key = core::Bytes{in.length_prefixed(1)},
          .state = static_cast<TokenState>(in.number(1))};
}

// The ids that `history` has expelled and `roster` has not.
std::vector<core::NodeId> missed_expulsions(const Roster& roster,
                                            const stability::MembershipHistory& history) {
  std::vector<core::NodeId> missed;
  for (const auto& interval : history.intervals()) {
    if (!interval.is_expelled()) continue;
    const auto* const known = roster.membership_history().find(interval.id);
    if (known == nullptr || !known->is_expelled()) missed.push_back(interval.id);
  }
  return missed;
}

// An expelled host may know any token, except one that an operator has added after the expulsion.
TokenTable merged_tokens(const Roster& ours, const Roster& theirs,
                         const stability::MembershipHistory& history) {
  auto tokens = ours.tokens();
  tokens.merge(theirs.tokens());
  if (tokens.empty()) return tokens;
  TokenTable spared;
  for (const auto* const roster : {&ours, &theirs}) {
    if (missed_expulsions(*roster, history).empty()) spared.merge(roster->tokens());
  }
  tokens.revoke_all(spared);
  return tokens;
}

bool are_in_order(std::span<const stability::MembershipInterval> intervals) {
  core::NodeId last;
  return std::ranges::all_of(intervals, [&](const stability::MembershipInterval& interval) {
    return std::exchange(last, interval.id) < interval.id;
  });
}

}

std::string called(const Contact& member) {
  return member.name + " (" + core::to_text(member.id) + ")";
}

Roster::Roster(const Contact& alone) : Roster{} {
  shared_->history.add({.id = alone.id});
  shared_->contacts.emplace(alone.id, alone);
  shared_->is_upgraded = true;
}

Roster::Shared& Roster::to_change() {
  if (shared_.use_count() > 1) shared_ = std::make_shared<Shared>(*shared_);
  return *shared_;
}

void Roster::Shared::add_removals(const std::map<core::NodeId, core::NodeId>& more) {
  removals.insert(more.begin(), more.end());
  std::erase_if(removals, [this](const auto& one) {
    return !one.second || !history.is_forgotten(one.first);
  });
  const auto end_of = [this](const auto& one) { return history.find(one.first)->until; };
  while (removals.size() > limits::roster_removals_max) {
    removals.erase(std::ranges::min_element(removals, {}, end_of));
  }
}

void Roster::Shared::add_expulsions(const std::set<Expulsion>& more) {
  expulsions.insert(more.begin(), more.end());
  while (expulsions.size() > limits::expulsions_max) expulsions.erase(expulsions.begin());
}

void Roster::add_expulsion(const Expulsion& expulsion) {
  to_change().add_expulsions({expulsion});
  shared_->revoke_return_keys();
}

void Roster::set_tokens(TokenTable tokens) {
  auto& shared = to_change();
  if (has_missed_revocation(shared.tokens, tokens)) shared.revoke_return_keys();
  shared.tokens = std::move(tokens);
}

void Roster::Shared::merge_return_key(const ReturnKey& other) {
  // Any other reason means that an operator has removed the host.
  if (history.removal_reason(other.id) != stability::RemovalReason::absent) return;
  auto& known = return_keys.try_emplace(other.id, other).first->second;
  if (known.image != other.image) known.image = {};
  if (known.key.empty() || known.key == other.key) return;
  if (other.key.empty()) return known.revoke();
  const bool is_older = has_replaced(known, other.key);
  const bool is_newer = has_replaced(other, known.key);
  // If the history has forked, either key may be that of a thief.
  if (is_older == is_newer) return known.revoke();
  if (is_newer) known = other;
}

void Roster::Shared::revoke_return_keys() {
  for (auto& [id, entry] : return_keys) entry.revoke();
}

// Otherwise a host could return again on its first key after an operator has forgotten its next id.
void Roster::Shared::revoke_keys_with_successors() {
  if (return_keys.empty()) return;
  for (const auto& interval : history.intervals()) {
    const auto former = return_keys.find(interval.former);
    if (former != return_keys.end()) former->second.revoke();
  }
}

// Only the newest id of a host keeps its image valid. Otherwise the host would return after an
// operator has forgotten that id.
void Roster::Shared::drop_superseded_images() {
  if (return_keys.empty()) return;
  std::multimap<std::string_view, core::NodeId> copies;  // By name.
  for (const auto& [id, member] : contacts) {
    if (member.image.id) copies.emplace(member.name, id);
  }
  for (auto& [id, entry] : return_keys) {
    const auto [first, last] = copies.equal_range(entry.name);
    const auto is_successor = [&](const auto& copy) {
      return shares_store(history, id, entry.image, copy.second);
    };
    if (std::none_of(first, last, is_successor)) continue;
    entry.name.clear();
    entry.image = {};
  }
}

void Roster::pass_return_keys(const Roster& other, Shared& merged) const {
  if (shared_->return_keys.empty()) return;
  // An expelled host can plant keys in a roster that has missed its expulsion. And an operator who
  // revokes a token expects that no removed host gets back in without the next one.
  const bool is_stale =
      has_missed_expulsion(*this, other) || has_missed_revocation(tokens(), other.tokens());
  for (const auto& [id, entry] : shared_->return_keys) {
    // The merge may have overruled that removal for the sake of the host's writes.
    const auto* const there = other.membership_history().find(id);
    const bool is_retired = there != nullptr && there->is_retired();
    merged.merge_return_key(is_stale || is_retired ? ReturnKey{id} : entry);
    const auto* const member = other.find(id);
    if (member == nullptr || member->key.empty()) continue;
    // The other roster may know of a rotation that the removing members have missed.
    auto theirs = return_key_of(*member);
    // An expelled host may have planted that rotation, so it can only revoke the key.
    if (has_missed_expulsion(other, *this)) theirs.replaced.clear();
    merged.merge_return_key(theirs);
  }
}

core::BytesView Roster::return_key(core::NodeId id) const {
  const auto found = shared_->return_keys.find(id);
  if (found == shared_->return_keys.end()) return {};
  return found->second.key;
}

std::vector<ReturnKey> Roster::valid_return_keys() const {
  std::vector<ReturnKey> valid;
  for (const auto& [id, entry] : shared_->return_keys) {
    if (!entry.key.empty()) valid.push_back(entry);
  }
  return valid;
}

bool Roster::awaits_return_after_purge() const {
  return std::ranges::any_of(valid_return_keys(), [this](const ReturnKey& entry) {
    const auto* const removed = shared_->history.find(entry.id);
    return removed != nullptr && removed->returns_after != core::Hlc{};
  });
}

void Roster::add_return_key(const Contact& removed) {
  if (!is_upgraded() || removed.key.empty()) return;
  to_change().merge_return_key(return_key_of(removed));
  shared_->revoke_keys_with_successors();
  shared_->drop_superseded_images();
}

void Roster::revoke_return_key(core::NodeId id) {
  if (!return_key(id).empty()) to_change().return_keys.at(id).revoke();
}

std::size_t Roster::expulsion_count() const {
  if (expulsions().size() < limits::expulsions_max) return expulsions().size();
  const auto expelled = std::ranges::count_if(membership_history().intervals(),
                                              &stability::MembershipInterval::is_expelled);
  return limits::expulsions_max + static_cast<std::size_t>(expelled);
}

void Roster::distrust_tokens() {
  to_change().tokens.revoke_all({});
  add_expulsion({.id = {}, .by = {}, .mark = 1});
}

core::NodeId Roster::forgotten_by(core::NodeId id) const {
  const auto found = shared_->removals.find(id);
  return found == shared_->removals.end() ? core::NodeId{} : found->second;
}

core::Result<Roster> Roster::from(RosterContents contents) {
  std::vector<stability::MembershipInterval> members;
  for (const auto& entry : contents.entries) {
    STARLING_TRY(check_entry(entry));
    members.push_back(entry.interval);
  }
  Roster roster;
  auto& membership_history = roster.shared_->history;
  auto& contacts = roster.shared_->contacts;
  const bool are_members = std::ranges::all_of(members, &stability::MembershipInterval::is_member);
  const bool is_any_member =
      std::ranges::any_of(contents.forgotten, &stability::MembershipInterval::is_member);
  if (!are_members || is_any_member || !are_in_order(members) ||
      !are_in_order(contents.forgotten)) {
    return core::fail(core::Errc::malformed, "roster entries are out of order");
  }
  membership_history.add(members);
  membership_history.add(contents.forgotten);
  if (membership_history.intervals().size() != members.size() + contents.forgotten.size()) {
    return core::fail(core::Errc::malformed, "a node is listed as both a member and forgotten");
  }
  STARLING_TRY(check_size(membership_history));
  contacts.reserve(members.size());
  for (auto& [interval, name, address, key, inviter, key_changes, invitation, standing, image,
              host] : contents.entries) {
    contacts.emplace(interval.id,
                     {interval.id, std::move(name), std::move(address), std::move(key), inviter,
                      std::move(key_changes), invitation, standing, std::move(image), host});
  }
  std::map<core::NodeId, core::NodeId> removals;
  for (const auto& [id, by] : contents.removals | std::views::take(limits::roster_removals_max))
    removals.emplace(id, by);
  roster.shared_->add_removals(removals);
  roster.shared_->tokens = STARLING_TRY(TokenTable::from(contents.tokens));
  roster.shared_->add_expulsions({contents.expulsions.begin(), contents.expulsions.end()});
  for (const auto& entry : contents.return_keys) {
    STARLING_TRY(
        check_entry({.interval = {}, .name = entry.name, .key = entry.key, .image = entry.image}));
    if (entry.replaced.size() > (entry.image.id ? 0 : limits::replaced_keys_max))
      return core::fail(core::Errc::over_limit, "too many replaced keys");
    roster.shared_->merge_return_key(entry);
  }
  roster.shared_->is_upgraded = contents.is_upgraded;
  return roster;
}

Roster Roster::of_forgotten(const Roster& roster, const Roster& there) {
  auto forgotten = roster.membership_history().forgotten();
  std::erase_if(forgotten, [&](const auto& interval) { return there.contains(interval.id); });
  Roster kept;
  for (auto& interval : forgotten) {
    if (there.membership_history().overrules(interval)) {
      interval = stability::overruled(interval);
      kept.shared_->return_keys.emplace(interval.id, ReturnKey{interval.id});
    }
    interval.reason = std::min(interval.reason, stability::RemovalReason::forgotten);
    // Members of release 0.4 would drop these times, and never reach the same hash.
    if (!there.is_upgraded()) interval = stability::without_return_times(interval);
  }
  kept.shared_->history.add(forgotten);
  kept.shared_->tokens = roster.tokens().revoked();
  return kept;
}

Roster Roster::with(const Roster& other) const {
  auto membership_history = shared_->history;
  membership_history.add(other.membership_history().intervals());
  auto both = *this;
  // If there are too many, those of this roster are the newer ones.
  static_cast<void>(both.follow(std::move(membership_history), other));
  return both;
}

std::vector<core::NodeId> Roster::ids() const {
  return {std::views::keys(contacts()).begin(), std::views::keys(contacts()).end()};
}

const Contact* Roster::find(core::NodeId id) const {
  const auto found = contacts().find(id);
  return found == contacts().end() ? nullptr : &found->second;
}

std::vector<core::NodeId> Roster::called(std::string_view text) const {
  if (const auto id = core::from_hex(text); id && contains({*id})) return {{*id}};
  std::vector<core::NodeId> called;
  for (const auto& [id, contact] : contacts()) {
    if (contact.name == text || contact.address == text) called.push_back(id);
  }
  return called;
}

PartHashes Roster::parts() const {
  PartHashes parts(part_count);
  for (const auto& interval : membership_history().intervals()) {
    parts[part_of(interval.id)] += stability::hash_of(interval);
  }
  for (const auto& [id, contact] : contacts()) parts[part_of(id)] += with_keys(id.value, contact);
  for (const auto& [id, token] : tokens().entries()) parts[part_of({id})] += hash_of(token);
  for (const auto& one : expulsions()) parts[part_of(one.id)] += core::mix(one.mark ^ one.id.value);
  for (const auto& [id, entry] : shared_->return_keys)
    parts[part_of(id)] += hash_of_return_key(entry);
  if (is_upgraded()) parts.front() += upgraded_hash;
  return parts;
}

core::Result<Roster> Roster::rebuild(const RosterContents& contents, PartSet sent,
                                     const PartHashes& theirs) const {
  auto whole = this->contents(~sent);
  whole.removals.insert(whole.removals.begin(), contents.removals.begin(), contents.removals.end());
  const auto add = [](auto& ours, const auto& more, auto id_of) {
    const auto added = ours.insert(ours.end(), more.begin(), more.end());
    std::ranges::sort(added, ours.end(), {}, id_of);
    std::ranges::inplace_merge(ours, added, {}, id_of);
  };
  add(whole.entries, contents.entries, [](const RosterEntry& entry) { return entry.interval.id; });
  add(whole.forgotten, contents.forgotten, &stability::MembershipInterval::id);
  add(whole.tokens, contents.tokens, &TokenEntry::id);
  add(whole.expulsions, contents.expulsions, std::identity{});
  add(whole.return_keys, contents.return_keys, &ReturnKey::id);
  whole.is_upgraded = contents.is_upgraded;
  auto roster = from(std::move(whole));
  if (roster && roster->parts() != theirs) {
    return core::fail(core::Errc::malformed, "roster does not match its hashes");
  }
  return roster;
}

RosterContents Roster::contents(PartSet parts) const {
  RosterContents contents{.forgotten = membership_history().forgotten(),
                          .is_upgraded = is_upgraded()};
  std::erase_if(contents.forgotten,
                [&](const auto& interval) { return !is_in(parts, interval.id); });
  for (const auto& [id, contact] : contacts()) {
    if (!is_in(parts, id)) continue;
    contents.entries.push_back({*membership_history().find(id), contact.name, contact.address,
                                contact.key, contact.inviter, contact.key_changes,
                                contact.invitation, contact.standing, contact.image, contact.host});
  }
  for (const auto& [id, by] : shared_->removals) {
    if (is_in(parts, id)) contents.removals.push_back({id, by});
  }
  for (const auto& [id, token] : tokens().entries()) {
    if (is_in(parts, {id})) contents.tokens.push_back(token);
  }
  for (const auto& one : expulsions()) {
    if (is_in(parts, one.id)) contents.expulsions.push_back(one);
  }
  for (const auto& [id, entry] : shared_->return_keys) {
    if (is_in(parts, id)) contents.return_keys.push_back(entry);
  }
  return contents;
}

core::Result<void> Roster::follow(stability::MembershipHistory membership_history,
                                  const Roster& theirs) {
  STARLING_TRY(check_size(membership_history));
  const auto members = membership_history.members();
  core::IdMap<Contact> followed;
  followed.reserve(members.size());
  const bool is_unaware = has_missed_expulsion(*this, theirs);
  for (const auto id : members) {
    const auto* there = theirs.find(id);
    const auto* here = find(id);
    auto& contact = followed[id];
    contact = here != nullptr ? *here : there != nullptr ? *there : Contact{id};
    if (there == nullptr) continue;
    if (contact.address.empty()) contact.address = there->address;
    if (contact.invitation == 0) contact.invitation = there->invitation;
    if (contact.host == 0) contact.host = there->host;
    // No roster can add an image to a known member, because that would plant a key. An expelled
    // host may have been the first to tell us of the member, though.
    if (is_unaware && contact.image != there->image) contact.image = {};
    contact.standing = merge(contact.standing, there->standing);
    combine_keys(contact, *there);
  }
  // Equal rosters go on sharing their memory.
  Shared next{std::move(membership_history), std::move(followed), shared_->removals};
  next.add_removals(theirs.shared_->removals);
  next.tokens = merged_tokens(*this, theirs, next.history);
  if (has_missed_expulsion(theirs, *this)) next.tokens.revoke_all(tokens());
  if (is_unaware) next.tokens.revoke_all(theirs.tokens());
  next.expulsions = expulsions();
  next.add_expulsions(theirs.expulsions());
  pass_return_keys(theirs, next);
  theirs.pass_return_keys(*this, next);
  next.revoke_keys_with_successors();
  next.drop_superseded_images();
  next.is_upgraded = is_upgraded() || theirs.is_upgraded();
  if (next != *shared_) shared_ = std::make_shared<Shared>(std::move(next));
  return {};
}

bool Roster::set_contact(const Contact& present) {
  const auto* const known = find(present.id);
  if (known == nullptr) return false;
  const auto& name = present.name.empty() ? known->name : present.name;
  const auto& address = has_host(present.address) ? present.address : known->address;
  const auto& key = known->key.empty() ? present.key : known->key;
  const auto inviter = present.inviter ? present.inviter : known->inviter;
  const auto invitation = known->invitation == 0 ? present.invitation : known->invitation;
  const auto& image = known->image.id ? known->image : present.image;
  const auto host = known->host == 0 ? present.host : known->host;
  if (std::tie(name, address, key, inviter, invitation, image, host) ==
      std::tie(known->name, known->address, known->key, known->inviter, known->invitation,
               known->image, known->host)) {
    return false;
  }
  Contact changed{present.id,         name,       address,         key,   inviter,
                  known->key_changes, invitation, known->standing, image, host};
  to_change().contacts.at(present.id) = std::move(changed);
  return true;
}

void Roster::set_image(core::NodeId id, Image image) {
  if (contains(id)) to_change().contacts.at(id).image = std::move(image);
}

bool Roster::set_keys(const Contact& member) {
  const auto* const known = find(member.id);
  if (known == nullptr || (known->key == member.key && known->key_changes == member.key_changes)) {
    return false;
  }
  auto& contact = to_change().contacts.at(member.id);
  contact.key = member.key;
  contact.key_changes = member.key_changes;
  return true;
}

bool Roster::raise_standing(core::NodeId id, VoterStanding standing) {
  const auto* const known = find(id);
  if (known == nullptr) return false;
  const auto merged = merge(known->standing, standing);
  if (merged == known->standing) return false;
  to_change().contacts.at(id).standing = merged;
  return true;
}

std::uint32_t Roster::hash_of_keys() const {
  std::uint64_t hash = 0;
  for (const auto& [id, contact] : contacts()) hash = with_keys(hash, contact);
  for (const auto& [id, token] : tokens().entries()) hash += hash_of(token);
  for (const auto& one : expulsions()) hash += core::mix(one.mark ^ one.id.value);
  for (const auto& [id, entry] : shared_->return_keys) hash += hash_of_return_key(entry);
  if (is_upgraded()) hash += upgraded_hash;
  return static_cast<std::uint32_t>(hash);
}

core::Bytes Roster::encode() const {
  const auto all = contents();
  const auto& [entries, forgotten, removals, tokens, expulsions, return_keys, is_upgraded] = all;
  const bool is_old_format = fits_release_0_4(all);
  core::Bytes bytes{is_old_format ? format_of_release_0_4 : format};
  core::append_little_endian(bytes, entries.size(), 2);
  for (const auto& [interval, name, address, key, inviter, key_changes, invitation, standing, image,
                    host] : entries) {
    append(bytes,
           {interval.id.value, interval.since.value, interval.lost.value, interval.former.value});
    append_length_prefixed(bytes, name, 1);
    append_length_prefixed(bytes, address, 2);
    append_length_prefixed(bytes, key, 1);
    append(bytes, {inviter.value});
    core::append_little_endian(bytes, key_changes.size(), 1);
    for (const auto& change : key_changes) append(bytes, {change.key, change.seen.value});
  }
  core::append_little_endian(bytes, forgotten.size(), 2);
  for (const auto& one : forgotten) {
    append(bytes,
           {one.id.value, one.since.value, one.until.value, one.lost.value, one.former.value});
    core::append_little_endian(bytes, std::to_underlying(one.reason), 1);
  }
  for (const auto& entry : entries) {
    append(bytes, {entry.invitation});
    core::append_little_endian(bytes, entry.standing.steps, 4);
    core::append_little_endian(bytes, std::to_underlying(entry.standing.tenure), 1);
  }
  core::append_little_endian(bytes, removals.size(), 2);
  for (const auto& [id, by] : removals) append(bytes, {id.value, by.value});
  core::append_little_endian(bytes, tokens.size(), 2);
  for (const auto& [id, key, answer_key, state] : tokens) {
    append(bytes, {id});
    bytes += key;
    append_length_prefixed(bytes, answer_key, 1);
    core::append_little_endian(bytes, std::to_underlying(state), 1);
  }
  core::append_little_endian(bytes, expulsions.size(), 2);
  for (const auto& [id, by, mark] : expulsions) append(bytes, {id.value, by.value, mark});
  if (!is_old_format) append_returns(bytes, all);
  return bytes;
}

core::Result<Roster> Roster::decode(core::BytesView bytes) {
  if (bytes.empty()) return core::fail(core::Errc::malformed, "it is empty");
  if (bytes[0] != format && bytes[0] != format_of_release_0_4)
    return core::fail(core::Errc::format_unknown, "unknown roster format");
  core::ByteReader in{bytes.substr(1)};
  RosterContents contents{.is_upgraded = false};
  for (auto to_come = in.number(2); to_come > 0 && !in.is_truncated(); --to_come) {
    contents.entries.push_back(read_entry(in));
  }
  for (auto to_come = in.number(2); to_come > 0 && !in.is_truncated(); --to_come) {
    contents.forgotten.push_back(read_forgotten(in));
    if (contents.forgotten.back().reason > stability::RemovalReason::expelled) {
      return core::fail(core::Errc::malformed, "unknown removal reason");
    }
  }
  for (auto& entry : contents.entries) {
    entry.invitation = in.number();
    entry.standing.steps = static_cast<std::uint32_t>(in.number(4));
    entry.standing.tenure = static_cast<VoterStanding::Tenure>(in.number(1));
  }
  for (auto to_come = in.number(2); to_come > 0 && !in.is_truncated(); --to_come) {
    contents.removals.push_back({.id = in.node_id(), .by = in.node_id()});
  }
  for (auto to_come = in.number(2); to_come > 0 && !in.is_truncated(); --to_come) {
    contents.tokens.push_back(read_token(in));
  }
  for (auto to_come = in.number(2); to_come > 0 && !in.is_truncated(); --to_come) {
    contents.expulsions.push_back({.id = in.node_id(), .by = in.node_id(), .mark = in.number()});
  }
  if (bytes[0] == format) read_returns(in, contents);
  if (!in.is_at_end() || in.is_truncated()) {
    return core::fail(core::Errc::malformed, "roster is truncated or has trailing bytes");
  }
  return from(std::move(contents));
}

bool has_missed_expulsion(const Roster& roster, const Roster& other) {
  return !std::ranges::includes(roster.expulsions(), other.expulsions());
}

std::vector<core::NodeId> unvouched_members(const Roster& aware, const Roster& unaware) {
  if (!has_missed_expulsion(unaware, aware)) return {};
  std::vector<core::NodeId> unvouched;
  for (const auto& [id, member] : unaware.contacts()) {
    if (aware.membership_history().is_forgotten(id)) continue;  // The merge removes it anyway.
    const auto* const known = aware.find(id);
    if (known == nullptr || !covers_keys(*known, member)) unvouched.push_back(id);
  }
  return unvouched;
}

std::set<core::NodeId> ids_of_expelled_hosts(const Roster& roster) {
  const auto& history = roster.membership_history();
  std::set<core::NodeId> ids;
  for (const auto& interval : history.intervals()) {
    if (!interval.is_expelled()) continue;
    const auto* step = &interval;
    while (step != nullptr && ids.insert(step->id).second) step = history.find(step->former);
  }
  return ids;
}

std::vector<Contact> successors_of(core::NodeId former, const Roster& roster) {
  std::multimap<core::NodeId, core::NodeId> next_ids;
  for (const auto& interval : roster.membership_history().intervals()) {
    if (!interval.is_expelled()) next_ids.emplace(interval.former, interval.id);
  }
  std::vector<Contact> successors;
  std::vector ids{former};
  for (std::size_t i = 0; i < ids.size(); ++i) {
    // Each step is taken once, so a forged cycle ends.
    while (const auto step = next_ids.extract(ids[i])) {
      ids.push_back(step.mapped());
      if (const auto* const member = roster.find(step.mapped())) successors.push_back(*member);
    }
  }
  return successors;
}

}
