#include "model/upload_receiver.h"

#include <algorithm>
#include <utility>

#include "crdt/generations.h"

namespace starling::model::uploads {
namespace {

using satellites::Key;

// The document and the entries borrow two keys that the prefix does not use.
constexpr Key document_key{Name::counter};

Key key_of(const Receiver::Copy& copy) {
  return {.name = Name::config, .part = satellites::Part::field, .id = copy.stamp.hlc.value};
}

std::size_t changes_of_prefix(const Member& member) {
  return std::size_t(std::ranges::count_if(member.store.changes, [](const auto& change) {
    return change.key.name == Name::string || change.key.name == Name::hash;
  }));
}

}

// ---- positions ----------------------------------------------------------------------------------

Document Receiver::document(const Member& member) const {
  const auto* const record = member.store.find(document_key);
  return record ? documents_.at(record->head.stamp) : Document{};
}

bool Receiver::holds(const Member& member, const Copy& copy) {
  return member.store.find(key_of(copy)) != nullptr;
}

bool Receiver::lacks_entry_before(const Member& member, const core::Stamp& write) const {
  return std::ranges::any_of(copies, [&](const Copy& copy) {
    return copy.stamp.origin == write.origin && copy.stamp < write && !holds(member, copy);
  });
}

bool Receiver::lacks_entry_before_document(const Member& member) const {
  return lacks_entry_before(member, member.store.floor(document_key.name));
}

// As HeardWrites::holds_up_to(), which cannot know of writes that their writer has lost.
bool Receiver::holds_writes_before_document(const Member& member) const {
  const auto [written, writer] = member.store.floor(document_key.name);
  if (writer == member.id) return true;
  const bool is_member = std::ranges::contains(office_.members, writer, &Member::id);
  return (is_member && written <= member.synced) || !lacks_entry_before_document(member);
}

Document Receiver::resume(const Member& member) const {
  auto resumed = document(member);
  // A document can overtake its entries, and these can then be lost with their member.
  if (!holds_writes_before_document(member) && !is(Variant::returns_any_position)) {
    resumed.positions = {};
  }
  return resumed;
}

// ---- uploads ------------------------------------------------------------------------------------

Reply Receiver::run(Member& member, const Upload& upload) {
  const auto stored = document(member);
  // The new document vouches for all its positions, so it must not have those that were withheld.
  Reply reply{is(Variant::copies_stored_positions) ? stored.positions : upload.positions};
  for (std::size_t stream = 0; stream < stream_count; ++stream) {
    // Each stream has its own call, which may be refused.
    const bool is_refused = prng_.chance(1, 10);
    for (const auto& entry : upload.entries[stream]) {
      if (!is_refused) append(member, stream, entry);
      if (!is_refused || is(Variant::advances_refused_stream)) reply.positions[stream] = entry.id;
    }
  }

  // A higher number may have arrived since the link began.
  reply.is_number_refused = upload.has_rows() && upload.number <= stored.number &&
                            !is(Variant::checks_number_only_at_resume);
  if (upload.has_rows() && !reply.is_number_refused) {
    numbers_of_rows.push_back(upload.number);
    const auto before = changes_of_prefix(member);
    for (const auto& [row, content] : upload.rows) write_row(member, row, content);
    if (upload.header) reply.count = write_header(member, *upload.header);
    uploaded_changes_[member.process] += changes_of_prefix(member) - before;
  }

  // The stored number may be stale, and this document will replace the one with the latest.
  const bool has_number = upload.has_rows() || !is(Variant::numbers_only_rows);
  write_document(member, {.number = std::max(stored.number, has_number ? upload.number : 0),
                          .positions = is(Variant::writes_position_separately) ? upload.positions
                                                                               : reply.positions,
                          .is_late = upload.is_late});
  return reply;
}

void Receiver::write_document(Member& member, const Document& document) {
  office_.set(member, document_key.name, 0);
  documents_[member.store.floor(document_key.name)] = document;
}

void Receiver::append(Member& member, std::size_t stream, const Entry& entry) {
  const core::Stamp stamp{core::Hlc::from_ms(++office_.now_ms), member.id};
  copies.push_back({.stamp = stamp, .stream = stream, .order = entry.order});
  member.store.merge(key_of(copies.back()), satellites::Record::of({.stamp = stamp}));
}

// Writes only what differs.
void Receiver::write_row(Member& member, Row row, std::optional<std::uint64_t> content) {
  const auto ours = rows(member);
  if (ours.contains(row) ? ours.at(row).content == content : !content) return;
  if (row == Row::string) {
    content ? office_.set(member, Name::string, 0) : office_.del(member, Name::string);
  } else {
    const auto field = std::to_underlying(row);
    content ? office_.hset(member, field) : office_.hdel(member, field);
  }
  if (content) contents_[office_.history.back().second.head.stamp] = *content;
}

// Returns the number of fields, unless it says nothing about the satellite's.
std::optional<std::size_t> Receiver::write_header(Member& member, const Header& header) {
  const auto has_expired = [&] { return crdt::is_over(header.expiry_ms, office_.now_ms); };
  const auto differs = [&](const auto& field) { return field.end_ms != header.expiry_ms; };
  const auto fields = member.store.view(Name::hash);
  if (header.count == 0 || has_expired()) {
    if (!fields.empty()) office_.del(member, Name::hash);
  } else if (std::ranges::any_of(fields, differs)) {
    office_.expire(member, Name::hash, header.expiry_ms);
  }
  // A satellite whose clock is behind would send the fields again and again.
  if (has_expired() && !is(Variant::counts_expired_key)) return std::nullopt;
  return member.store.view(Name::hash).size();
}

// ---- comparisons --------------------------------------------------------------------------------

Rows Receiver::rows(const Member& member) const {
  Rows found;
  for (const auto name : {Name::string, Name::hash}) {
    for (const auto& one : member.store.view(name)) {
      const auto content = contents_.find(one.stamp);  // Other writers' values are not listed.
      found[static_cast<Row>(one.key.id)] = {content == contents_.end() ? 0 : content->second,
                                             one.end_ms};
    }
  }
  return found;
}

// Fields that two members have written can be in generations with different TTLs. The key's TTL is
// the longest of these, and would hide the others.
Rows Receiver::list(const Member& member) const {
  auto listed = rows(member);
  if (!is(Variant::lists_longest_expiry)) return listed;
  const std::ranges::subrange fields{listed.upper_bound(Row::header), listed.end()};
  for (auto& [row, value] : fields) {
    for (const auto& [other_row, other] : fields) {
      if (value.expiry_ms == 0) break;
      value.expiry_ms = other.expiry_ms == 0 ? 0 : std::max(value.expiry_ms, other.expiry_ms);
    }
  }
  return listed;
}

std::size_t Receiver::other_writes(const Member& member) const {
  const auto uploaded = uploaded_changes_.find(member.process);
  return changes_of_prefix(member) - (uploaded == uploaded_changes_.end() ? 0 : uploaded->second);
}

}
