#include "app/governance/governed.h"

#include "core/limits.h"
#include "identity/signed_text.h"
#include "replica/merge/merge_decision.h"
#include "replica/state/max_ttl.h"

namespace starling::app {
namespace {

static_assert(replica::signed_document_header_bytes ==
              1 + identity::public_key_bytes + identity::signature_bytes);

constexpr auto precedent_use = "starling/precedent/v1";
constexpr std::array governed_prefixes{"spec/", "precedent/", "erase/", "life/"};
constexpr std::size_t documents_max = 4096;
constexpr std::size_t documents_bytes_max = 64 * 1024 * 1024;

std::optional<core::Bytes> governed_text(const std::string& key, const core::Bytes& value) {
  if (key.starts_with("precedent/")) return core::Bytes{identity::text_of_signed(value)};
  if (key.starts_with("erase/") || is_max_ttl(key)) return value;
  if (!key.starts_with("spec/")) return std::nullopt;
  const auto opened = identity::read_signed_text(value, specification_use);
  return opened ? std::optional{opened->text} : std::nullopt;
}

// The ends and confirmations of a maximum TTL belong to the document of that limit.
std::string governing_key(const std::string& key) {
  const auto parts = core::split(key, '/');  // "life", "end" or "ok", DB, SECONDS, NUMBER, DETAIL
  if (parts.size() != 6 || parts[0] != "life") return key;
  const auto limit = "life/" + std::string{parts[2]} + "/" + std::string{parts[3]};
  return parts[4] == "0" ? limit : limit + "/" + std::string{parts[4]};
}

// The maximum TTLs in the records of decisions, whoever has signed these. Without its end, such a
// limit would bind newer values on the members that follow that decision.
core::Result<std::set<std::string>> decided_limits(const ports::Store& store,
                                                   std::uint64_t now_ms) {
  std::set<std::string> keys;
  STARLING_TRY(visit_kind(store, "decision/", now_ms, [&](const auto&, const core::Record& record) {
    const auto parts = policy::unpack(record.value);
    const auto decision = parts.empty() ? std::nullopt : policy::decode_decision(parts.front());
    if (!decision) return true;
    for (const auto& [key, document] : decision->documents) {
      if (keys.size() < documents_max && is_max_ttl(key)) keys.insert(key);
    }
    return keys.size() < documents_max;
  }));
  return keys;
}

}

core::Result<void> visit_kind(const ports::Store& store, const char* prefix, std::uint64_t now_ms,
                              DocumentVisit visit) {
  const auto snapshot = store.snapshot();
  for (auto rest = core::range_of_prefix(prefix, core::documents); !rest.is_empty();) {
    const auto listing = STARLING_TRY(snapshot->list(
        rest, {ports::Want::values, documents_max, core::limits::listing_bytes_max}));
    for (const auto& [encoded, record, bytes] : listing.records) {
      const auto key = core::decode_key(encoded);
      if (key && record.head.is_live(now_ms) && !visit(*key, record)) return {};
    }
    rest.begin = listing.covered.end;
  }
  return {};
}

core::Result<std::map<std::string, core::Record>> read_kind(const ports::Store& store,
                                                            const char* prefix,
                                                            std::uint64_t now_ms) {
  // Only live records count for the limits: expired ones stay while a member is away.
  std::map<std::string, core::Record> records;
  std::size_t live_bytes = 0;
  const auto keep = [&](const std::string& key, const core::Record& record) {
    records.emplace(key, record);
    live_bytes += record.value.size();
    return records.size() < documents_max && live_bytes < documents_bytes_max;
  };
  STARLING_TRY(visit_kind(store, prefix, now_ms, keep));
  return records;
}

core::Result<policy::GovernedDocuments> read_governed(const ports::Store& store,
                                                      std::uint64_t now_ms) {
  policy::GovernedDocuments documents;
  for (const auto* prefix : governed_prefixes) {
    const auto records = STARLING_TRY(read_kind(store, prefix, now_ms));
    for (const auto& [key, record] : records) {
      if (auto text = governed_text(key, record.value))
        documents[key] = {*std::move(text), record.head.stamp, record.head.expiry_ms};
    }
  }
  return documents;
}

core::Result<policy::DocumentChanges> as_records(policy::DocumentChanges changes,
                                                 const identity::NodeKey& key) {
  for (auto& [name, document] : changes) {
    const bool is_specification = name.starts_with("spec/");
    if (!document || !(is_specification || name.starts_with("precedent/"))) continue;
    document->text = STARLING_TRY(identity::sign_text(
        key, document->text, is_specification ? specification_use : precedent_use));
  }
  return changes;
}

bool is_max_ttl(const std::string& key) {
  return replica::declares_max_ttl(core::encode_key(key, core::documents));
}

core::Result<policy::DocumentChanges> unapproved_records(const ports::Store& store,
                                                         const policy::Decision& decision,
                                                         bool is_last, std::uint64_t now_ms) {
  policy::DocumentChanges removals;
  const auto decided = STARLING_TRY(decided_limits(store, now_ms));
  const auto judge = [&](const std::string& key, const core::Record& record) {
    if (removals.size() == documents_max) return false;
    const auto governing = governing_key(key);
    if (decision.documents.contains(governing)) return true;
    const bool is_firm = is_max_ttl(key) && record.value.empty();
    if (is_last || is_firm || (key.starts_with("life/") && !decided.contains(governing)))
      removals[key] = std::nullopt;
    return true;
  };
  for (const auto* prefix : governed_prefixes) {
    STARLING_TRY(visit_kind(store, prefix, now_ms, judge));
  }
  return removals;
}

}
