#include "node/api/entry.h"

#include <algorithm>

#include "core/assert.h"
#include "core/guards.h"
#include "core/little_endian.h"
#include "node/api/options.h"

namespace starling::node {
namespace {

// A host whose disk forgets will start from its image again, so admitting it means admitting the
// image. The new id must descend from the image's, so that expelling it ends that key.
bool keeps_image_on_join(const StoredIdentity& identity, const membership::Roster& roster) {
  return identity.image.kind == membership::Image::Kind::ephemeral &&
         std::ranges::contains(membership::successors_of(identity.image.id, roster), identity.id,
                               &membership::Contact::id);
}

}

void StoredIdentity::remember_image(membership::Image::Kind kind,
                                    const membership::Roster& roster) {
  // Release 0.4 must be able to open the store, unless that will not outlast this boot.
  if (!roster.is_upgraded() && kind != membership::Image::Kind::ephemeral) return;
  if (!key.empty()) image = {id, key, kind};
}

MetaFact StoredIdentity::fact() const {
  std::vector fields{core::little_endian(std::to_underlying(phase)),
                     core::little_endian(id.value),
                     core::little_endian(former_id.value),
                     key,
                     voucher,
                     invitation};
  // Release 0.4 cannot read these fields, but only an upgraded cluster needs them to last.
  if (removed_id || image.id || early_writes.origin) {
    fields.insert(fields.end(),
                  {core::little_endian(removed_id.value), core::little_endian(image.id.value),
                   image.key, core::little_endian(std::to_underlying(image.kind))});
  }
  if (const auto& [origin, first, last] = early_writes; origin) {
    for (const auto number : {origin.value, first.value, last.value})
      fields.push_back(core::little_endian(number));
  }
  return {ports::Meta::identity, encode_meta_list(fields)};
}

core::Result<StoredIdentity> StoredIdentity::decode(core::BytesView bytes) {
  if (bytes.empty()) return StoredIdentity{};
  auto fields = decode_meta_list(bytes);
  const auto zero = core::little_endian(0);
  if (fields.size() == 6) fields.insert(fields.end(), {zero, zero, core::Bytes{}, zero});
  if (fields.size() == 10) fields.insert(fields.end(), 3, zero);
  if (fields.size() != 13 || decode_meta_number(fields[0]) > std::to_underlying(Phase::entered)) {
    return core::fail(core::Errc::malformed, "the identity in the store is unreadable");
  }
  return StoredIdentity{
      .phase = static_cast<Phase>(decode_meta_number(fields[0])),
      .id = {decode_meta_number(fields[1])},
      .former_id = {decode_meta_number(fields[2])},
      .key = fields[3],
      .voucher = fields[4],
      .invitation = fields[5],
      .removed_id = {decode_meta_number(fields[6])},
      .image = {{decode_meta_number(fields[7])},
                fields[8],
                static_cast<membership::Image::Kind>(decode_meta_number(fields[9]))},
      .early_writes = {.origin = {decode_meta_number(fields[10])},
                       .first = {decode_meta_number(fields[11])},
                       .last = {decode_meta_number(fields[12])}}};
}

// The reasons for each fact: "One way in" in stability/README.md.
core::Result<std::vector<MetaFact>> facts_of_entry(StoredIdentity identity, Entry entry) {
  using core::Guard;
  STARLING_ASSERT(entry.id.value != 0);
  auto roster = core::holds(Guard::entry_keeps_roster) ? entry.roster : membership::Roster{};
  auto history = roster.membership_history();
  if (history.is_forgotten(entry.id)) {
    return core::fail(core::Errc::refused,
                      "the cluster has already forgotten the new id of this node");
  }
  // A restored store has had an id in between, which the members have never seen.
  if (history.find(identity.id) || !history.find(identity.former_id))
    identity.former_id = identity.id;
  for (const auto& id : entry.unheard_ids) history.add(stability::never_heard_of(id));
  history.add({.id = entry.id,
               .since = {core::holds(Guard::entry_since) ? 1U : 0U},
               .former = history.find(identity.former_id) ? identity.former_id : core::NodeId{}});
  STARLING_TRY(roster.follow(history));

  identity.phase = StoredIdentity::Phase::entered;
  identity.id = entry.id;
  identity.key = std::move(entry.key);
  identity.voucher = std::move(entry.voucher);
  if (!entry.inviter_key.empty() && !keeps_image_on_join(identity, roster)) identity.image = {};
  std::vector<MetaFact> facts{identity.fact(), {ports::Meta::roster, roster.encode()}};
  const auto zero = core::little_endian(0);
  if (core::holds(Guard::entry_horizon)) facts.emplace_back(ports::Meta::horizon, zero);
  if (core::holds(Guard::entry_completeness)) facts.emplace_back(ports::Meta::completeness, zero);
  if (entry.discard_dead_at != core::Hlc{})
    facts.emplace_back(ports::Meta::discard_dead_at,
                       core::little_endian(entry.discard_dead_at.value));
  for (const auto& [id, member] : roster.contacts()) {
    if (entry.inviter_key.empty() || member.key != entry.inviter_key) continue;
    facts.emplace_back(ports::Meta::last_addresses,
                       encode_meta_lines({core::to_text(id) + " " + entry.inviter_address}));
  }
  return facts;
}

}
