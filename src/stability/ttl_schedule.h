#pragma once
// The history of a database's maximum TTLs, built from the documents that this node holds. A limit
// applies to every value written before the limit ended, and the shortest one wins. To raise a
// limit, a member declares a longer one and retires the old one. See "A maximum TTL" in README.md.
//
//   firm ──its document is marked──▶ retiring ──every member has confirmed──▶ ended
//
// Only a firm limit ages records, so by the time a limit ends, no member is using it to purge.

#include <compare>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <vector>

#include "core/ids.h"
#include "core/stamp.h"
#include "stability/ttl_limit.h"

namespace starling::stability {

// The contents of a document's key.
struct TtlDocument {
  enum class Kind : std::uint8_t { limit, confirmation, end };

  std::uint64_t seconds = 0;
  std::uint64_t number = 0;  // Distinguishes a limit from earlier ones of the same length.
  Kind kind = Kind::limit;
  std::uint64_t detail = 0;  // The member that confirms, or the timestamp at which the limit ends.

  friend auto operator<=>(const TtlDocument&, const TtlDocument&) = default;
};

// The state of a document's record. Only limit documents are marked.
enum class TtlMark : std::uint8_t { plain, retiring, deleted };

struct TtlWrite {
  TtlDocument document;
  TtlMark mark = TtlMark::plain;
};

class TtlSchedule {
 public:
  using Members = std::span<const core::NodeId>;

  void add(const TtlWrite& stored, core::Hlc stamp);

  // The limit of a value with this stamp, for this node's writes and for records of peers.
  std::optional<TtlLimit> limit_at(core::Hlc stamp) const;
  std::optional<TtlLimit> present() const { return limit_at({~std::uint64_t{0}}); }
  // The limit to which a stored value may be shortened. A retiring limit may have ended before the
  // value was written, so it does not count.
  std::optional<TtlLimit> certain_at(core::Hlc stamp) const;
  // The limit by which records age. It remains when all retiring limits have ended.
  std::optional<TtlLimit> firm() const { return certain_at({~std::uint64_t{0}}); }
  // The stamp of the newest document that declares this limit.
  core::Hlc declared(TtlLimit ttl) const;
  // This or present() changes whenever certain_at() does. Zero if no limit was ever retired.
  std::uint32_t history_hash() const;
  std::size_t size() const { return limits_.size(); }

  // The writes that make this the firm limit; 0: none.
  std::vector<TtlWrite> change_to(std::uint64_t seconds) const;
  // The writes that member `self` still has to perform. `now` is above every stamp that it holds.
  std::vector<TtlWrite> duties_of(core::NodeId self, Members members, core::Hlc now) const;
  // The members that have yet to confirm a retiring limit or write its end.
  std::vector<core::NodeId> awaited(Members members) const;

 private:
  struct Limit {
    std::optional<TtlMark> mark{};  // None: its own document has not arrived.
    core::Hlc declared{};
    std::map<core::NodeId, core::Hlc> confirmed{};
    std::optional<core::Hlc> end{};

    bool is_firm() const { return mark == TtlMark::plain && confirmed.empty() && !end; }
    // The member that writes the end; none while a confirmation is missing.
    std::optional<core::NodeId> decider(Members members) const;
  };

  std::map<TtlDocument, Limit> limits_;  // The shortest comes first.
};

}
