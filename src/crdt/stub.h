#pragma once
// A stub is an expired record without its value. The head is unchanged, so a stub merges and hashes
// like its record. Repairs send stubs, and a node that has too much dead data stores them.
//
//   stub of a string    an empty value
//   stub of an element  its generation, marked as a stub; a long name; a checksum
//
// No client ever needs the missing value of a string, or of a field whose own TTL is over:
//   - A node takes a stub only if it has expired by that node's own time, which never goes back.
//     The two procedures that can reset node time look for stubs (store/set_aside.h, salvage.h).
//   - Only a node that still reads the value can extend its TTL, so that node has the value. The
//     holder of a stub refuses the amendment until it comes with the value.
//
// A node can extend the TTL of a collection without holding all its elements. So there are more
// rules for them, which release 0.4 does not know:
//   - A node refuses a stub while its generation is running there.
//   - When a generation runs again, its stubs become tombstones with the same stamps. Equal roots
//     would hide that values are missing, and without any record, older versions could return.
//   - Such a tombstone loses to the element, so repair fetches that from any node that has it.
//     That includes a host that returns from below the horizon (reconcile/responder/offer_job.h).

#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "core/key.h"
#include "core/record.h"
#include "crdt/element.h"

namespace starling::crdt {

inline constexpr std::uint64_t hash_of_empty_value = 0x2D06'8005'38D3'94C2;
// A stub must carry its value hash, so it would save little on shorter values.
inline constexpr std::size_t stubbed_value_bytes_min = 64;
// An element keeps its value for this long after it has expired. Otherwise an EXPIRE that arrives
// slightly late would show half a hash until the next repair.
inline constexpr std::uint64_t element_stub_delay_ms = 3'600'000;

// ---- recognising stubs --------------------------------------------------------------------------
constexpr bool is_string_stub(const core::RecordHead& head, std::size_t value_bytes) {
  return value_bytes == 0 && !head.tombstone && head.expiry_ms != 0 &&
         head.value_hash != hash_of_empty_value;
}
// Verifies the checksum, so a damaged value is no stub.
bool is_element_stub(const core::RecordHead& head, core::BytesView value);
// Requires that the value of an element was not left out.
bool is_stub(core::BytesView key, const core::Record& record);
// The tombstone that stands in for an element whose value is gone. Its kind, which otherwise only
// TTL records have, tells it from a delete.
constexpr core::RecordHead placeholder_for(const core::RecordHead& element) {
  return {.stamp = element.stamp, .tombstone = true, .kind = core::ChangeKind::creation};
}
bool is_placeholder(core::BytesView key, const core::RecordHead& head);
// Whether `tombstone` stands in for a version of this element whose value is gone.
bool is_placeholder_for(core::BytesView key, const core::RecordHead& tombstone,
                        const core::RecordHead& element);

// ---- making stubs -------------------------------------------------------------------------------
// Whether this string or element can become a stub once its own expiry has passed.
bool has_droppable_value(core::BytesView key, const core::RecordHead& head,
                         std::size_t value_bytes);
// The size of the stub of an element, if it has neither a deadline nor a long name.
inline constexpr std::size_t element_stub_bytes = core::generation_bytes_min + stub_checksum_bytes;
// Whether the row is an element with a payload that is worth dropping.
bool has_droppable_payload(const Row& row);
// The stub of an element whose generation ends at `end_ms` (0: never, or unknown). None unless it
// had expired by `expired_by_ms`, and the rules allow a stub.
std::optional<core::Bytes> stub_of_element(core::BytesView key, const core::RecordHead& head,
                                           core::BytesView value, std::uint64_t end_ms,
                                           std::uint64_t expired_by_ms);
// Drops the value of an expired string. Leaves other records alone.
void stub_if_expired(core::BytesView key, core::Record& record, std::uint64_t now_ms);

// Drops the expired values from records that are about to be sent. It takes them in key order, in
// which TTL records come before their elements. An element that comes without one stays whole.
class StubFilter {
 public:
  StubFilter(std::uint64_t now_ms, bool stubs_elements)
      : now_ms_{now_ms}, stubs_elements_{stubs_elements} {}

  void apply(core::BytesView key, core::Record& record);

 private:
  std::uint64_t now_ms_;
  bool stubs_elements_;
  core::Bytes base_;                                         // The key of the last element,
  std::vector<std::pair<core::Stamp, std::uint64_t>> ends_;  // and when its generations end.
};

}
