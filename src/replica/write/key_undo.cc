#include "replica/write/key_undo.h"

#include <algorithm>

#include "replica/write/transaction.h"

namespace starling::replica {

// The change is newer than what the plan has seen, and is not selected for the undo.
bool KeyUndo::stays(const core::Stamp& change, const core::Stamp& seen) const {
  return change > seen && !selection_.has(change);
}

KeyUndo::Outcome KeyUndo::perform() {
  if (crdt::is_over(plan_.valid_until_ms, now_ms_)) return Outcome::outdated;
  const auto& base = open_.base();
  if ((base && stays(base->stamp, plan_.base_seen)) || has_newer_type())
    return Outcome::changed_since;
  auto expiry_ms = plan_.expiry_ms;
  for (const auto& one : entry_.counts.generations) {
    if (expiry_ms && has_newer_ttl(core::encode_key_ttl(key_, one.generation.id)))
      expiry_ms = one.end_ms();
  }

  if (plan_.ends_string) end_string();
  for (const auto& restore : plan_.restores) {
    const auto head = open_.head_at(restore.key).value_or(core::RecordHead{});
    if (stays(head.stamp, restore.seen.stamp)) continue;
    const auto end_ms =
        stays(head.amended, restore.seen.made()) ? head.expiry_ms : restore.expiry_ms;
    restore.key == key_ ? restore_string(restore, end_ms) : restore_element(restore, end_ms);
  }
  const auto is_wrong = [&](const crdt::LiveGeneration& one) {
    if (!one.is_read(now_ms_)) return false;
    if (one.end_ms() != expiry_ms) return true;
    // A selected TTL must not stay, or a further undo would take it back.
    const auto ttl = entry_.has_ttl_records
                         ? open_.head_at(core::encode_key_ttl(key_, one.generation.id))
                         : std::nullopt;
    return ttl && selection_.has(ttl->stamp);
  };
  if (expiry_ms && std::ranges::any_of(entry_.counts.generations, is_wrong))
    collection_.amend(*expiry_ms);
  return Outcome::done;
}

bool KeyUndo::has_newer_type() const {
  const bool writes_base = !plan_.restores.empty() && plan_.restores.front().key == key_;
  const auto written = writes_base ? crdt::Type::string : plan_.type;
  if (written == crdt::Type::none) return false;
  return std::ranges::any_of(entry_.counts.types, [&](const auto& one) {
    return &one != &entry_.of(written) && one.count > 0 && stays(one.newest, plan_.newest_seen);
  });
}

// Whether an EXPIRE or PERSIST has written this TTL record since the plan was made.
bool KeyUndo::has_newer_ttl(core::BytesView ttl_key) {
  const auto head = open_.head_at(ttl_key);
  return head && head->stamp > plan_.newest_seen && head->kind == core::ChangeKind::write;
}

// A tombstone would also end the elements that have yet to be restored, and those of other hosts.
void KeyUndo::end_string() {
  std::vector<core::Bytes> shares;
  transaction_.each(core::range_beginning(core::begin_of_elements(key_, core::Kind::number)),
                    core::Direction::forwards, 0, [&](const crdt::Row& row) {
                      if (!row.is_reset) shares.emplace_back(row.key);
                      return true;
                    });
  for (const auto& share : shares) {
    open_.change_element(share, no_generation,
                         [&](const auto&) { collection_.shares().reset({share, share + '\0'}); });
  }
  if (!entry_.has_live_string) return;
  collection_.generations().amend_value(key_, core::encode_key_ttl(key_, open_.base()->stamp),
                                        now_ms_, false);
  open_.reload_base();
  open_.mark_changed();
  open_.follow_base_within_call();
}

void KeyUndo::restore_string(const history::Restore& restore, std::uint64_t expiry_ms) {
  if (restore.is_only_ttl) return collection_.amend(expiry_ms);
  for (const auto& one : restore.takes) collection_.shares().restore_take(one);
  for (const auto& ttl_key : restore.ttl_records) {
    if (!has_newer_ttl(ttl_key))
      collection_.generations().write_ttl(core::split_element(ttl_key).first_generation(),
                                          expiry_ms);
  }
  auto base = restore.payload ? core::Record{{.expiry_ms = expiry_ms}, *restore.payload}
                              : core::Record{{.tombstone = true}};
  collection_.gain() ? collection_.write_beside_increments(base)
                     : collection_.replace(std::move(base));
}

void KeyUndo::restore_element(const history::Restore& restore, std::uint64_t expiry_ms) {
  if (restore.is_only_ttl) return collection_.amend_field(restore.name, expiry_ms);
  core::Record record{{.tombstone = true}};
  core::Generation generation;
  if (restore.payload) {
    generation =
        collection_.generation_to_write(crdt::type_of(core::split_element(restore.key).kind));
    record = {{.expiry_ms = crdt::earlier_end(expiry_ms, generation.deadline_ms)},
              crdt::element_value(generation, restore.name, *restore.payload)};
  }
  if (entry_.sweep.is_removing()) collection_.journal_if_dead(restore.key);
  open_.change_element(restore.key, {}, [&](const crdt::Reading&) {
    for (const auto& one : restore.takes) collection_.shares().take_planned(one);
    for (const auto& ttl_key : restore.ttl_records) {
      if (!has_newer_ttl(ttl_key))
        collection_.generations().write_ttl_record(ttl_key, expiry_ms, core::ChangeKind::write);
      entry_.has_ttl_records = true;
    }
    entry_.has_elements |= !record.head.tombstone;
    transaction_.write(restore.key, std::move(record),
                       std::max(open_.stamps_above(), generation.id.hlc));
  });
}

}
