#include "diff/key_reader.h"

#include <algorithm>
#include <utility>

#include "core/prng.h"
#include "core/siblings.h"
#include "crdt/element.h"
#include "crdt/stream.h"
#include "diff/excerpts.h"
#include "diff/limits.h"
#include "merkle/hash.h"

namespace starling::diff {
namespace {

using crdt::Type;

Content content_of_text(core::Bytes text) {
  const auto hash = merkle::value_hash(text);
  return {{.bytes = static_cast<std::uint32_t>(text.size()), .value = std::move(text)}, hash};
}

void prolong(std::optional<std::uint64_t>& end_ms, std::uint64_t other_ms) {
  end_ms = crdt::later_end(end_ms.value_or(other_ms), other_ms);
}

}

void KeyReader::set_base(const Excerpt& base) {
  base_ = base.record.head;
  changed_ = base_.made();
  if (base_.is_live(now_ms_)) string_ = base;
}

void KeyReader::combine(const core::ConflictRules& rules, const core::ConflictRule& rule,
                        const std::vector<Excerpt>& writes) {
  std::vector<const core::Record*> records;
  for (const auto& write : writes) records.push_back(&write.record);
  auto read = rules.read(rule, core::survivors(records), now_ms_);
  string_.reset();
  if (!read) return;
  // A rule that has chosen one of the writes may have chosen a shortened value.
  const auto chosen = std::ranges::find_if(writes, [&](const Excerpt& write) {
    return write.record.head.stamp == read->head.stamp && write.record.value == read->value;
  });
  const bool is_new = chosen == writes.end();
  read->head.value_hash = is_new ? merkle::value_hash(read->value) : chosen->record.head.value_hash;
  const auto bytes = is_new ? static_cast<std::uint32_t>(read->value.size()) : chosen->bytes;
  string_ = Excerpt{{}, *std::move(read), bytes};
}

void KeyReader::add_ttl(const core::Stamp& generation, const crdt::End& end) {
  ends_[generation] = end;
  if (ends_.size() <= limits::generations_max) return;
  const auto oldest = ends_.extract(ends_.begin());
  if (oldest.mapped().has_come(now_ms_, horizon_)) ended_up_to_ = oldest.key();
}

crdt::End KeyReader::end_of(const core::Stamp& generation) const {
  if (!base_.tombstone && generation == base_.stamp) return crdt::End::of(base_);
  if (const auto found = ends_.find(generation); found != ends_.end()) return found->second;
  if (generation <= ended_up_to_) return {now_ms_, {UINT64_MAX}};
  return {};
}

bool KeyReader::admit(const crdt::Part& part) {
  const auto& [id, deadline_ms] = part.generation;
  const auto end = end_of(id);
  if (end.has_come(now_ms_, horizon_) || crdt::is_over(deadline_ms, now_ms_)) return false;
  if (!crdt::is_over(part.end_ms, now_ms_))
    prolong(any_end_ms_, crdt::earlier_end(end.ms, deadline_ms));
  return true;
}

bool KeyReader::add(const Excerpt& excerpt) {
  const auto& head = excerpt.record.head;
  changed_ = std::max(changed_, head.made());
  if (head.tombstone) return true;
  const auto key = core::split_element(excerpt.key);
  if (key.kind == core::Kind::ttl) {
    add_ttl(key.first_generation(), crdt::End::of(head));
    return true;
  }
  core::BytesView value = excerpt.record.value;
  if (key.suffix.empty()) {
    if (head.stamp <= base_.stamp) return false;
    value = own_value_ = excerpt.record.value;
    own_bytes_ = excerpt.bytes;
  }
  // A hidden value is about to be withdrawn, so only the winning type decides the TTL.
  const auto note_end = [this, type = crdt::type_of(key.kind)](const core::Generation& generation) {
    if (type < winning_type_ || generation.id.origin) return;
    if (std::exchange(winning_type_, type) != type) collection_end_ms_.reset();
    prolong(collection_end_ms_,
            crdt::earlier_end(end_of(generation.id).ms, generation.deadline_ms));
  };
  bool is_final = false;
  reading_.add(key, crdt::Row::of(excerpt.key, value, head), {base_.stamp}, now_ms_,
               [&](const crdt::Part& part) {
                 is_final = end_of(part.generation.id).is_final(horizon_) ||
                            (part.is_share && crdt::is_over(part.end_ms, horizon_.ms()));
                 if (!admit(part)) return false;
                 if (!crdt::is_over(part.end_ms, now_ms_)) note_end(part.generation);
                 return true;
               });
  return !is_final;
}

Content KeyReader::end_element(core::BytesView element, core::Kind kind) {
  const auto reading = std::exchange(reading_, {});
  if (!reading.is_live) return {};
  Content read;
  if (kind == core::Kind::number) {
    gain_ = gain_.value_or(crdt::Decimal{}) + reading.gain.value_or(crdt::Decimal{});
  } else if (kind == core::Kind::scored) {
    read = content_of_text(crdt::score_text(reading.score));
  } else if (auto sum =
                 reading.gain ? crdt::sum_of(reading.payload, *reading.gain) : std::nullopt) {
    read = content_of_text(*std::move(sum));
  } else if (reading.payload) {
    read = {{.bytes = own_bytes_, .value = core::Bytes{*reading.payload}},
            hash_of_field(*reading.payload, own_bytes_)};
  }
  read.state.type = crdt::type_of(kind);
  read.state.expiry_ms = reading.expiry_ms;
  auto& collection = types_[std::to_underlying(read.state.type)];
  const auto name_hash = core::mix(merkle::value_hash(element));
  winning_type_ = std::max(winning_type_, read.state.type);
  // The marker of a stream only makes the key exist.
  if (kind == core::Kind::entry && core::split_element(element).escaped == crdt::stream_marker)
    return {};
  ++collection.state.elements;
  collection.values_hash += core::mix(name_hash + read.values_hash);
  collection.ttls_hash += core::mix(name_hash + reading.expiry_ms);
  return read;
}

Content KeyReader::string_content() const {
  const auto text = string_ ? std::optional<core::BytesView>{string_->record.value} : std::nullopt;
  auto sum = gain_ ? crdt::sum_of(text, *gain_) : std::nullopt;
  auto read = sum ? content_of_text(*std::move(sum))
                  : Content{{.bytes = string_->bytes, .value = string_->record.value},
                            string_->record.head.value_hash};
  auto end_ms = any_end_ms_;
  if (string_) prolong(end_ms, string_->record.head.expiry_ms);
  read.state.type = Type::string;
  read.state.expiry_ms = end_ms.value_or(0);
  return read;
}

Content KeyReader::content() const {
  Content read;
  if (winning_type_ > Type::string) {
    read = types_[std::to_underlying(winning_type_)];
    read.state.type = winning_type_;
    read.state.expiry_ms = collection_end_ms_.value_or(0);
  } else if (string_ || gain_) {
    read = string_content();
  }
  read.state.changed = changed_;
  return read;
}

}
