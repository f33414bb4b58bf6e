#include "replica/state/own_keys.h"

#include <algorithm>

#include "crdt/element.h"

namespace starling::replica {
namespace {

bool fits_into_row(core::BytesView record, const core::Record& version) {
  if (core::decode_key(core::key_for_users(record)).value_or("").size() > OwnKeys::key_bytes_max)
    return false;
  if (!core::is_element(record)) return version.value.size() <= OwnKeys::row_bytes_max;
  const auto key = core::split_element(record);
  if (key.kind == core::Kind::item || key.kind == core::Kind::entry) return false;
  if (key.kind == core::Kind::field && !key.is_share && version.head.expiry_ms != 0) return false;
  if (key.is_ttl) return true;
  const auto value = crdt::split_value(key, version.value);
  return value.long_name.size() + value.payload.size() <= OwnKeys::row_bytes_max;
}

}

bool OwnKeys::contains(core::BytesView record) const {
  const auto base = core::key_for_users(record);
  const auto space = core::space_of(base);
  if (space >= core::databases) return false;
  return databases[space] || outboxes.contains(base) || prefix_of(base) != nullptr;
}

const core::Bytes* OwnKeys::prefix_of(core::BytesView record) const {
  const auto base = core::key_for_users(record);
  const auto found =
      std::ranges::find_if(prefixes, [base](auto& one) { return base.starts_with(one); });
  return found == prefixes.end() ? nullptr : &*found;
}

std::optional<Refusal> OwnKeys::refusal_of(core::BytesView record,
                                           const core::Record& version) const {
  if (!contains(record)) return Refusal::out_of_scope;
  if (version.head.tombstone || prefix_of(record) == nullptr || fits_into_row(record, version))
    return std::nullopt;
  return Refusal::not_uploadable;
}

bool OwnKeys::overlaps(core::BytesView prefix) const {
  const auto overlaps_it = [prefix](core::BytesView own) {
    return own.starts_with(prefix) || prefix.starts_with(own);
  };
  return std::ranges::any_of(outboxes, overlaps_it) || std::ranges::any_of(prefixes, overlaps_it);
}

}
