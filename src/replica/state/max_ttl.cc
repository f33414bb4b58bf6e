#include "replica/state/max_ttl.h"

#include <array>
#include <charconv>
#include <string>

#include "core/limits.h"
#include "merkle/hash.h"
#include "replica/state/options.h"

namespace starling::replica {
namespace {

using stability::TtlDocument;
using stability::TtlMark;

constexpr core::BytesView max_ttl_prefix = "life/";
// Confirmations sort last, so a listing that is cut short has all limits and their ends.
constexpr core::BytesView max_ttl_end_prefix = "life/end/";
constexpr core::BytesView max_ttl_confirmation_prefix = "life/ok/";
static_assert(core::limits::max_ttl_seconds_max >> max_ttl_seconds_bits == 0);

core::BytesView prefix_of(TtlDocument::Kind kind) {
  if (kind == TtlDocument::Kind::limit) return max_ttl_prefix;
  return kind == TtlDocument::Kind::end ? max_ttl_end_prefix : max_ttl_confirmation_prefix;
}

struct Declared {
  core::Space database = 0;
  TtlDocument document{};
};

// The inverse of max_ttl_document().
std::optional<Declared> declared_by(core::BytesView key) {
  const auto name = core::decode_key(key);
  if (!name || !name->starts_with(max_ttl_prefix)) return std::nullopt;
  auto kind = TtlDocument::Kind::limit;
  if (name->starts_with(max_ttl_end_prefix)) kind = TtlDocument::Kind::end;
  if (name->starts_with(max_ttl_confirmation_prefix)) kind = TtlDocument::Kind::confirmation;
  std::array<std::uint64_t, 4> numbers{};
  const auto* const end = name->data() + name->size();
  const auto* slash = name->data() + prefix_of(kind).size() - 1;
  for (auto& one : numbers) {
    if (slash != end) slash = std::from_chars(slash + 1, end, one).ptr;
  }
  const auto [database, seconds, number, detail] = numbers;
  const Declared declared{static_cast<core::Space>(database), {seconds, number, kind, detail}};
  const bool is_valid = database < core::databases && seconds > 0 &&
                        seconds <= core::limits::max_ttl_seconds_max &&
                        key == max_ttl_document(declared.database, declared.document);
  return is_valid ? std::optional{declared} : std::nullopt;
}

TtlMark mark_of(const core::RecordHead& head) {
  if (head.tombstone) return TtlMark::deleted;
  const bool is_marked = head.value_hash == merkle::value_hash(value_of(TtlMark::retiring));
  return is_marked ? TtlMark::retiring : TtlMark::plain;
}

}

core::Bytes max_ttl_document(core::Space database, const TtlDocument& document) {
  const auto& [seconds, number, kind, detail] = document;
  const bool is_limit = kind == TtlDocument::Kind::limit;
  auto name =
      core::Bytes{prefix_of(kind)} + std::to_string(database) + "/" + std::to_string(seconds);
  if (!is_limit || number != 0) name += "/" + std::to_string(number);
  if (!is_limit) name += "/" + std::to_string(detail);
  return core::encode_key(name, core::documents);
}

core::Range max_ttl_documents() { return core::range_of_prefix(max_ttl_prefix, core::documents); }

bool declares_max_ttl(core::BytesView key) {
  const auto declared = declared_by(key);
  return declared && declared->document.kind == TtlDocument::Kind::limit;
}

MaxTtl::MaxTtl(const core::BySpace& walked, bool has_documents)
    : is_stale_{has_documents || walked != core::BySpace{}} {
  for (core::Space space = 0; space < core::databases; ++space) {
    const auto seconds = static_cast<std::uint32_t>(walked[space]);
    if (seconds > 0) databases_[space].schedule.add({{seconds}}, {});
    is_missing_history_ |= seconds != walked[space];
  }
}

const MaxTtl::Database* MaxTtl::find(core::BytesView key) const {
  const auto found = databases_.find(core::space_of(core::key_for_users(key)));
  return found == databases_.end() ? nullptr : &found->second;
}

bool MaxTtl::admits(core::BytesView key, const core::RecordHead& head) const {
  const auto* const database = databases_.empty() ? nullptr : find(key);
  if (database == nullptr) return true;
  const auto ttl = database->schedule.limit_at(head.stamp.hlc);
  if (!ttl) return true;
  return ttl->allows(head) && core::purgeable_from(head) > database->bound;
}

std::optional<stability::TtlLimit> MaxTtl::broken_by(core::BytesView key,
                                                     const core::RecordHead& head) const {
  const auto* const database = find(key);
  if (database == nullptr || database->is_disputed) return std::nullopt;
  const auto ttl = database->schedule.certain_at(head.stamp.hlc);
  return ttl && ttl->allows(head) ? std::nullopt : ttl;
}

core::BySpace MaxTtl::seconds() const {
  core::BySpace seconds{};
  for (const auto& [space, database] : databases_) {
    if (const auto ttl = database.schedule.present()) seconds[space] = ttl->seconds;
  }
  return seconds;
}

core::BySpace MaxTtl::versions() const {
  auto all = seconds();
  for (const auto& [space, database] : databases_) {
    all[space] |= std::uint64_t{database.schedule.history_hash()} << max_ttl_seconds_bits;
  }
  return all;
}

bool MaxTtl::add(core::BytesView key, const core::RecordHead& head) {
  const auto declared = declared_by(key);
  if (!declared) return false;
  const auto& [database, document] = *declared;
  auto mark = mark_of(head);
  if (approved_) {
    const auto limit =
        approved_->find(max_ttl_document(database, {document.seconds, document.number}));
    if (limit == approved_->end()) return false;
    if (limit->second != value_of(TtlMark::retiring)) {
      const bool disputes = mark == TtlMark::retiring ||
                            (document.kind == TtlDocument::Kind::end && mark != TtlMark::deleted);
      if (disputes) databases_[database].is_disputed = true;
      if (document.kind != TtlDocument::Kind::limit) return disputes;
      mark = TtlMark::plain;
    }
  }
  databases_[database].schedule.add({document, mark}, head.stamp.hlc);
  return true;
}

void MaxTtl::set_approved(Approved approved) {
  is_stale_ |= approved != approved_;
  approved_ = std::move(approved);
}

void MaxTtl::on_document(core::BytesView key, const core::RecordHead& head) {
  // A listing that is on its way may lack this document.
  is_stale_ |= add(key, head);
}

void MaxTtl::load(const ports::Listing& documents) {
  databases_.clear();
  is_missing_history_ = false;
  for (const auto& listed : documents.records) add(listed.key, listed.record.head);
  // The key holds the whole limit, so a corrupt document counts.
  for (const auto& key : documents.corrupt) add(key, {});
}

}
