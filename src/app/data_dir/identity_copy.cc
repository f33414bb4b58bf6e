#include "app/data_dir/identity_copy.h"

#include <algorithm>
#include <array>
#include <map>
#include <vector>

#include "app/data_dir/credentials.h"
#include "app/data_dir/identity.h"
#include "membership/roster.h"

namespace starling::app {
namespace {

using ports::Meta;
using CopiedFacts = std::map<Meta, core::Bytes>;

constexpr auto copy_name = "/identity.copy";
// The file has the SHA-256 of its rest, then these in order.
constexpr std::array copied_names{Meta::identity, Meta::roster, Meta::last_addresses};

node::StoredIdentity identity_in(const CopiedFacts& facts) {
  return node::StoredIdentity::decode(facts.at(Meta::identity)).value_or(node::StoredIdentity{});
}

core::Result<CopiedFacts> facts_in_store(const ports::Store& store) {
  CopiedFacts facts;
  for (const auto name : copied_names) {
    const auto value = STARLING_TRY(store.read_meta(name));
    facts[name] = value.value_or(core::Bytes{});
  }
  return facts;
}

// Empty if the file is missing or damaged.
CopiedFacts facts_in_copy(const std::string& data_dir) {
  const auto bytes = read_private(data_dir + copy_name).value_or(std::nullopt).value_or("");
  const auto rest = core::BytesView{bytes}.substr(std::min(bytes.size(), identity::key_hash_bytes));
  const auto values = node::decode_meta_list(rest);
  if (!bytes.starts_with(identity::sha256(rest)) || values.size() != copied_names.size()) return {};
  CopiedFacts facts;
  for (std::size_t i = 0; i < values.size(); ++i) facts[copied_names[i]] = values[i];
  return facts;
}

// Damage removes a fact, or uncovers an older version of it.
bool has_lost_facts(const CopiedFacts& stored, const CopiedFacts& copy) {
  if (identity_in(stored).key != identity_in(copy).key) return true;
  const auto roster_in = [](const CopiedFacts& facts) {
    return membership::Roster::decode(facts.at(Meta::roster)).value_or(membership::Roster{});
  };
  const auto present = roster_in(stored);
  const auto copied = roster_in(copy);
  return std::ranges::any_of(copied.membership_history().intervals(), [&](const auto& interval) {
    const auto* const known = present.membership_history().find(interval.id);
    return known == nullptr || (known->is_member() && !interval.is_member());
  });
}

}

core::Result<void> save_identity_copy(const ports::Store& store, const std::string& data_dir) {
  const auto facts = STARLING_TRY(facts_in_store(store));
  const bool is_changing_id = identity_in(facts).phase == node::StoredIdentity::Phase::retired;
  if (is_changing_id || facts == facts_in_copy(data_dir)) return {};
  std::vector<core::Bytes> values;
  for (const auto name : copied_names) values.push_back(facts.at(name));
  const auto bytes = node::encode_meta_list(values);
  return write_private(data_dir + copy_name, identity::sha256(bytes) + bytes);
}

core::Result<bool> recover_identity(ports::Store& store, const std::string& data_dir) {
  const auto stored = STARLING_TRY(facts_in_store(store));
  STARLING_TRY(finish_change(data_dir, identity_in(stored).key));
  auto copy = facts_in_copy(data_dir);
  const bool is_usable = !copy.empty() && identity_in(copy).key == hash_of_key_file(data_dir);
  if (!is_usable || !has_lost_facts(stored, copy)) return false;
  auto retired = identity_in(copy);
  retired.phase = node::StoredIdentity::Phase::retired;
  copy[Meta::identity] = retired.fact().second;
  STARLING_TRY(write_meta(store, {copy.begin(), copy.end()}));
  STARLING_TRY(forget_id_if_alone(store));
  return true;
}

}
