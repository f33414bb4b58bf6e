#pragma once
// The cluster that a satellite follows, reduced to what a download depends on. It has one or two
// members, which lag, acknowledge and purge without regard to any satellite.
//
// The office may have one accident: a member is lost, a member is rolled back to a snapshot, or the
// whole office is restored from one. That can lose writes which the satellite already has.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "core/prng.h"
#include "model/satellite_store.h"

namespace starling::model::satellites {

struct Member {
  core::NodeId id;
  Store store;
  std::uint16_t process = 0;  // Each start has a new number, and an empty change log.
  core::Hlc synced{};         // It holds everything up to here, but may not know that yet.
  core::Hlc completeness{};
  core::Hlc horizon{};
};

class Office {
 public:
  Office(core::Prng& prng, std::size_t size);
  Office(const Office&) = delete;
  Office& operator=(const Office&) = delete;

  Member& any_member() { return members[prng_.below(members.size())]; }
  // Null if that process has ended.
  Member* find(std::uint16_t process);

  // ---- commands. An expiry of zero means no TTL.
  void set(Member& member, Name name, std::uint64_t expiry_ms);
  void del(Member& member, Name name);
  void expire(Member& member, Name name, std::uint64_t expiry_ms);
  void hset(Member& member, std::uint64_t field);
  void hdel(Member& member, std::uint64_t field);
  // Gives Name::config the constant field and one other.
  void replace_config(Member& member, std::uint64_t other_field);
  // `amount` is a bit that no other increment has, or zero.
  void increment(Member& member, Increments amount);

  // ---- events
  // A rumour, or a part of a repair.
  void send_one();
  // The members cover each other. Each finds that out later, in acknowledge().
  void sync();
  void acknowledge();
  // Makes all members complete up to now.
  void settle();
  void purge(Member& member, std::uint64_t window_ms);
  void make_stubs(Member& member);
  void restart(Member& member);
  void take_snapshot();
  void have_accident();

  // ---- for the judge
  bool has_had_accident() const { return has_had_accident_; }
  // The accident may have set this key back, so that its values may vanish or return.
  bool is_set_back(Name name) const { return set_back_.contains(name); }
  // The field has become a stub, and no member has its value any more.
  bool has_dropped(const Key& key, const core::Stamp& stamp) const;

  std::uint64_t now_ms = 1000;
  std::vector<Member> members;
  std::vector<std::pair<Key, Record>> history;  // Every record that a command has written.

 private:
  core::Stamp next_stamp(const Member& member);
  core::Hlc highest_horizon() const;
  void write(Member& member, const Key& key, const Record& record);
  void write_base(Member& member, Name name, core::RecordHead head);
  void write_field(Member& member, const Key& key, const core::Stamp& generation);
  core::Stamp generation_to_write(const Member& member, Name name);
  Key own_share_key(const Member& member, const core::Stamp& generation);
  void catch_up(Member& behind, const Member& current);

  core::Prng& prng_;
  std::uint16_t processes_ = 0;
  std::optional<Member> snapshot_;
  bool has_had_accident_ = false;
  std::set<Name> set_back_;
  std::set<core::Stamp> stubbed_;
};

}
