// Performs the undo of one key, as history/ has planned it from a snapshot. Unlike SET and HSET,
// these writes replace only the increments that the plan names.

#include <algorithm>

#include "replica/write/collection.h"
#include "replica/write/transaction.h"

namespace starling::replica {

Collection::Undone Collection::undo(const history::KeyPlan& plan,
                                    const history::Selection& selection) {
  const auto stays = [&](const core::Stamp& change, const core::Stamp& seen) {
    return change > seen && !selection.has(change);
  };
  if (types::is_over(plan.valid_until_ms, now_ms_)) return Undone::outdated;
  if ((base_ && stays(base_->stamp, plan.base_seen)) || has_other_type_since(plan, selection))
    return Undone::changed_since;
  auto expiry_ms = plan.expiry_ms;
  for (const auto& one : entry_.generations) {
    if (expiry_ms && has_ttl_since(core::encode_key_ttl(key_, one.generation.id), plan.newest_seen))
      expiry_ms = one.end_ms();
  }

  if (plan.ends_string) end_string();
  for (const auto& restore : plan.restores) {
    const auto head = head_at(restore.key).value_or(core::RecordHead{});
    if (stays(head.stamp, restore.seen.stamp)) continue;
    const auto end_ms =
        stays(head.amended, restore.seen.made()) ? head.expiry_ms : restore.expiry_ms;
    restore.key == key_ ? restore_string(restore, end_ms, plan.newest_seen)
                        : restore_element(restore, end_ms, plan.newest_seen);
  }
  const auto is_wrong = [&](const types::LiveGeneration& one) {
    return one.is_read(now_ms_) && one.end_ms() != expiry_ms;
  };
  if (expiry_ms && std::ranges::any_of(entry_.generations, is_wrong)) amend(*expiry_ms);
  return Undone::done;
}

bool Collection::has_other_type_since(const history::KeyPlan& plan,
                                      const history::Selection& selection) {
  const auto type = entry_.newest_type();
  const bool writes_base = !plan.restores.empty() && plan.restores.front().key == key_;
  const auto written = writes_base ? types::Type::string : plan.type;
  if (type == types::Type::none || written == types::Type::none || type == written) return false;
  const auto& newest = entry_.of(type).newest;
  return newest > plan.newest_seen && !selection.has(newest);
}

// Whether an EXPIRE or PERSIST has written this TTL record after `seen`.
bool Collection::has_ttl_since(core::BytesView place, const core::Stamp& seen) {
  const auto head = head_at(place);
  return head && head->stamp > seen && !head->is_amended();
}

void Collection::take(const history::Take& planned) {
  const auto* const stored = transaction_.hold(planned.key, ports::Want::values);
  if (stored == nullptr || stored->presence != ports::Presence::found) return;
  const auto head = stored->record.head;
  const auto value = types::split_value(core::split_element(planned.key), stored->record.value);
  auto share = types::Share::decode(value.payload);
  if (!share || head.stamp != planned.stamp || share->taken_at >= planned.up_to.added_at) return;
  share->take_up_to(planned.up_to);
  write_share(planned.key, value.long_name, *share, head.stamp,
              transaction_.stamp_above(head.made().hlc));
}

void Collection::restore_take(const history::Take& taken) {
  const auto key = core::split_element(taken.key);
  const auto element = key.kind == core::Kind::number ? core::BytesView{taken.key} : key.element;
  change_element(element, no_generation, [&](const auto&) { take(taken); });
}

// A tombstone would also end the elements that have yet to be restored, and those of other hosts.
void Collection::end_string() {
  std::vector<core::Bytes> shares;
  transaction_.each(core::range_beginning(core::begin_of_elements(key_, core::Kind::number)),
                    core::Direction::forwards, 0, [&](const types::Row& row) {
                      if (row.expiry_ms != types::Share::taken_expiry_ms)
                        shares.emplace_back(row.key);
                      return true;
                    });
  for (const auto& share : shares) {
    change_element(share, no_generation, [&](const auto&) { take_shares({share, share + '\0'}); });
  }
  if (!entry_.has_live_string) return;
  amend_value(key_, core::encode_key_ttl(key_, base_->stamp), now_ms_, false);
  base_ = head_at(key_);
  is_changed_ = true;
  entry_.follow_within_call(base_, now_ms_, horizon());
}

void Collection::restore_string(const history::Restore& restore, std::uint64_t expiry_ms,
                                const core::Stamp& seen) {
  if (restore.is_only_ttl) return amend(expiry_ms);
  for (const auto& one : restore.takes) restore_take(one);
  for (const auto& place : restore.ttl_records) {
    if (!has_ttl_since(place, seen))
      write_ttl(core::split_element(place).first_generation(), expiry_ms);
  }
  auto base = restore.payload ? core::Record{{.expiry_ms = expiry_ms}, *restore.payload}
                              : core::Record{{.tombstone = true}};
  gain() ? write_beside_increments(base) : replace(std::move(base));
}

void Collection::write_beside_increments(const core::Record& base) {
  is_changed_ = true;
  change_base(base, [&] { transaction_.write(key_, core::Record{base}, stamps_above()); });
}

void Collection::restore_element(const history::Restore& restore, std::uint64_t expiry_ms,
                                 const core::Stamp& seen) {
  if (restore.is_only_ttl) return amend_field(restore.name, expiry_ms);
  core::Record record{{.tombstone = true}};
  core::Generation generation;
  if (restore.payload) {
    generation = generation_to_write(types::type_of(core::split_element(restore.key).kind));
    record = {{.expiry_ms = types::earlier_end(expiry_ms, generation.deadline_ms)},
              types::element_value(generation, restore.name, *restore.payload)};
  }
  if (entry_.is_removing) journal_if_dead(restore.key);
  change_element(restore.key, {}, [&](const types::Reading&) {
    for (const auto& one : restore.takes) take(one);
    for (const auto& place : restore.ttl_records) {
      if (!has_ttl_since(place, seen)) write_ttl_record(place, expiry_ms, TtlCause::command);
      entry_.has_ttl_records = true;
    }
    entry_.has_elements |= !record.head.tombstone;
    transaction_.write(restore.key, std::move(record), std::max(stamps_above(), generation.id.hlc));
  });
}

}
