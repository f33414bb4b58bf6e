#include "replica/state/max_ttl.h"

#include <charconv>
#include <string>

#include "core/limits.h"

namespace starling::replica {
namespace {

constexpr core::BytesView max_ttl_prefix = "life/";

struct Declared {
  core::Space database = 0;
  std::uint64_t seconds = 0;
};

// The inverse of max_ttl_document().
std::optional<Declared> declared_by(core::BytesView key) {
  const auto name = core::decode_key(key);
  if (!name || !name->starts_with(max_ttl_prefix)) return std::nullopt;
  Declared declared;
  const auto* const end = name->data() + name->size();
  const auto* const slash =
      std::from_chars(name->data() + max_ttl_prefix.size(), end, declared.database).ptr;
  if (slash != end) std::from_chars(slash + 1, end, declared.seconds);
  const bool is_valid = declared.database < core::databases && declared.seconds > 0 &&
                        declared.seconds <= core::limits::max_ttl_seconds_max &&
                        key == max_ttl_document(declared.database, declared.seconds);
  return is_valid ? std::optional{declared} : std::nullopt;
}

}

core::Bytes max_ttl_document(core::Space database, std::uint64_t seconds) {
  return core::encode_key(
      core::Bytes{max_ttl_prefix} + std::to_string(database) + "/" + std::to_string(seconds),
      core::documents);
}

core::Range max_ttl_documents() { return core::range_of_prefix(max_ttl_prefix, core::documents); }

MaxTtl::MaxTtl(const core::BySpace& walked, bool has_documents)
    : is_stale_{has_documents || walked != core::BySpace{}} {
  for (core::Space space = 0; space < core::databases; ++space) {
    if (walked[space] > 0) databases_.emplace(space, Database{{walked[space]}});
  }
}

const MaxTtl::Database* MaxTtl::find(core::BytesView key) const {
  const auto found = databases_.find(core::space_of(core::key_for_users(key)));
  return found == databases_.end() ? nullptr : &found->second;
}

bool MaxTtl::admits(core::BytesView key, const core::RecordHead& head) const {
  const auto* const database = databases_.empty() ? nullptr : find(key);
  if (database == nullptr) return true;
  return database->ttl.allows(head) && core::purgeable_from(head) > database->bound;
}

core::BySpace MaxTtl::seconds() const {
  core::BySpace seconds{};
  for (const auto& [space, database] : databases_) seconds[space] = database.ttl.seconds;
  return seconds;
}

bool MaxTtl::add(core::BytesView key, const core::RecordHead& head) {
  const auto declared = declared_by(key);
  if (!declared || head.tombstone) return false;
  const Database added{{declared->seconds}, head.stamp.hlc};
  auto& database = databases_.try_emplace(declared->database, added).first->second;
  if (declared->seconds < database.ttl.seconds) database = added;
  return true;
}

void MaxTtl::on_document(core::BytesView key, const core::RecordHead& head) {
  // A listing that is on its way may lack this document.
  is_stale_ |= add(key, head);
}

void MaxTtl::load(const ports::Listing& documents) {
  databases_.clear();
  for (const auto& listed : documents.records) add(listed.key, listed.record.head);
  // The key holds the whole limit, so a corrupt document counts.
  for (const auto& key : documents.corrupt) add(key, {});
}

}
