#pragma once
// The rules by which a satellite keeps a copy of the members' keys, although no purge waits for it.
//
// It asks one member at a time, its upstream. It first compares all keys, and then follows the
// upstream's change log. The algorithm is a coroutine that pauses while each reply is in transit.
// Meanwhile the members may write or purge, and the link may end. The satellite never purges: only
// a comparison removes its dead records.

#include <cstddef>
#include <cstdint>
#include <generator>
#include <optional>
#include <set>
#include <vector>

#include "core/prng.h"
#include "model/satellite_office.h"

namespace starling::model::satellites {

// Each variant lacks one rule, or has a wrong one in its place.
enum class Variant {
  none,
  // ---- what is removed
  never_removes,
  removes_above_completeness,
  removes_only_up_to_horizon,
  reads_completeness_last,
  removes_field_before_floor,
  // ---- which member may serve
  accepts_any_member,
  forgets_horizon_at_restart,
  requires_highest_completeness,
  // ---- the order within a key
  stores_replacement_immediately,
  removes_ttl_first,
  lists_elements_before_fetching_ttl,
  removes_ttl_of_kept_element,
  keeps_ttl_while_it_has_elements,
  // ---- when to compare
  forgets_kept_record,
  forgets_won_merge,
  takes_cursor_after_comparison,
  ignores_gap,
  ignores_new_process,
  ignores_absent_logged_record,
  // ---- shares
  compares_shares_by_head,
  waits_for_busy_share,
  removes_string_before_shares,
  // ---- siblings
  fetches_one_write,
  fetches_no_other_sibling,
  removes_one_write,
  forgets_derived_sibling,
  log_omits_derived_sibling,
  // ---- stubs
  forgets_refused_stub,
  forgets_revived_stub,
  removes_revived_field,
  log_omits_placeholder,
};

class Satellite {
 public:
  Satellite(Office& office, core::Prng& prng, Variant variant)
      : office_{office}, prng_{prng}, variant_{variant}, store_{office.now_ms} {}
  Satellite(const Satellite&) = delete;
  Satellite& operator=(const Satellite&) = delete;

  const Store& store() const { return store_; }
  // Null without a link.
  Member* upstream() const { return link_ ? office_.find(link_->process) : nullptr; }
  // It has a link and has read the whole log, and no comparison is pending.
  bool is_idle() const;

  // Returns false if the member cannot serve this satellite.
  bool link(const Member& member);
  void unlink() { link_.reset(); }
  // Handles the reply that is in transit, and sends the next request.
  void step();
  void restart();
  // The upstream's change log loses the entries that the satellite has yet to read.
  void miss_changes();
  void make_stubs() { store_.make_stubs(); }

 private:
  struct Pause {};
  using Task = std::generator<Pause>;

  struct Link {
    std::uint16_t process;
    Task task;
    std::optional<std::ranges::iterator_t<Task>> progress{};
  };

  struct Cursor {
    std::uint16_t process;
    std::size_t position;
  };

  // What a restart loses.
  struct Memory {
    std::optional<Cursor> cursor;  // None until a comparison of all keys has ended.
    bool has_gap = false;
    std::optional<core::Hlc> repeat_at;  // The completeness at which all keys are compared again.
    std::set<Name> to_compare;
    std::set<Name> comparing;
    std::uint16_t last_process = 0;
    core::Hlc inherited_up_to;  // What did not come from that process was made up to here.
  };

  // The upstream reads all of this at one moment.
  struct Reply {
    Key key;
    core::Hlc completeness;
    core::Hlc horizon;
    std::optional<Record> record{};
    core::Stamp floor{};
    Store::Records writes{};  // Under a conflict rule: the base record and all siblings.
  };

  Task follow();
  Task follow_change(Change change);
  bool must_compare_all();
  Task compare_all();
  Task compare(Name name);
  Task compare_writes(Name name, Part part);
  Task compare_elements(Name name);
  std::vector<Key> differences(Name name, Part first, Part last) const;
  Task fetch(Key key, Reply& reply);

  Task apply(Reply reply);
  void store_reply(const Reply& reply);
  bool is_ahead(const Record& ours, const Reply& reply) const;
  void remove_or_keep(const Key& key, const Reply& reply);
  void replace_writes(const Reply& reply);
  void merge(const Key& key, const Record& theirs);
  void follow_derived_records();
  void repeat_after(core::Hlc made);

  bool is(Variant variant) const { return variant_ == variant; }

  Office& office_;
  core::Prng& prng_;
  Variant variant_;
  Store store_;
  core::Hlc highest_horizon_{};  // Persisted with the records.
  Memory memory_;
  std::size_t kept_ = 0;  // Counts the records that stayed although the upstream differs.
  std::optional<Link> link_;
};

}
