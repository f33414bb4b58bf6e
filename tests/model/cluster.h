#pragma once
// The state of a small cluster with one key, and all events that can change it. The real code
// decides what the rules decide: `stability::Stability`, `stability/rules.h`, `membership::Roster`.
// The model adds the rest of a node: a clock, a store that loses unsynced data, and messages that
// arrive late or more than once.
//
// Time is counted in timestamps, four for each cut. Cuts are 30 s apart, so each cut is a step of
// the horizon. Sets of versions, members or hosts are bit masks.

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/record.h"
#include "core/stamp.h"
#include "stability/clock_rules.h"
#include "stability/history_merge.h"
#include "stability/stability.h"

namespace starling::model {

using Timestamp = std::uint8_t;
using Mask = std::uint16_t;

inline constexpr int timestamps_per_cut = 4;
inline constexpr int hosts_max = 4;
inline constexpr int versions_max = 8;
inline constexpr int messages_max = 3;
inline constexpr int no_version = -1;
// A tombstone window of this many cuts outlasts every history.
inline constexpr int long_window = 60;

// A clock that is far ahead reads this or more. No history reaches it by ticking. Clocks that were
// ahead together go on from there when they have been set right.
inline constexpr Timestamp far_ahead = 64;
// The end of the interval of a member that is not forgotten.
inline constexpr Timestamp still = 0xFF;

core::Hlc hlc_of(Timestamp timestamp);
Timestamp timestamp_of(core::Hlc hlc);
core::Cut cut_of(int number);
int number_of(core::Cut cut);

constexpr bool is_in(Mask mask, int bit) { return bit >= 0 && (mask >> bit & 1) != 0; }
constexpr Mask bit(int number) { return static_cast<Mask>(1U << number); }

struct Version {
  Timestamp timestamp = 0;  // When it was made.
  std::uint8_t origin = 0;
  bool is_tombstone = false;
  // For an amendment: the stamp of the version that it amends.
  Timestamp amends = 0;
  std::uint8_t amends_origin = 0;
  std::uint8_t expires = 0;  // At the end of this cut; 0: never.
  Mask knew = 0;             // The versions that its writer had stored. Only the checks read it.

  core::RecordHead head() const;
  // The order of heads: the stamp of the value, then that of the amendment.
  friend bool operator<(const Version& a, const Version& b) { return a.rank() < b.rank(); }
  std::array<std::uint8_t, 4> rank() const {
    if (amends == 0) return {timestamp, origin, 0, 0};
    return {amends, amends_origin, timestamp, origin};
  }
};

struct Host {
  std::uint8_t id = 0;
  bool belongs_to_cluster = true;  // Otherwise it lacks the secret, and hears nobody.
  bool is_joiner = false;          // It has entered, and has not seen its id in another roster yet.
  bool was_current = false;        // At some time under its present id.
  Timestamp clock = 0;             // Node time.
  bool is_wrong = false;           // Its wall clock is far ahead, too.
  bool is_confirmed_far = false;   // A member has agreed with its time, which is far ahead.
  std::uint8_t first_cut = 0;      // After a start, no root of an earlier cut is known.
  Mask held = 0;                   // Versions that it has received; the newest is its record.
  Mask durable = 0;                // The part of `held` that survives power loss.
  Mask rescued = 0;                // On the rescue list, and marked as unsent.
  Mask unmarked = 0;               // The rest of that list.
  Mask seen = 0;                   // Versions that were ever durable in this store.
  Mask stored = 0;                 // Versions that were ever its record, and deletes that lost.
  Mask stored_durably = 0;         // The part of `stored` that survives power loss.
  bool is_cut_off = false;         // No message reaches it or leaves it.
  // While it rests: the last timestamp that it has saved, which may be its date after a power loss.
  std::optional<Timestamp> lease{};
  std::uint8_t former = 0;   // Its previous id.
  std::uint8_t removed = 0;  // Its last id that a member has refused as absent.
  stability::Stability stability{{}, {}, {}};

  const stability::MembershipHistory& membership_history() const {
    return stability.membership_history();
  }
  bool is_member() const { return membership_history().contains({id}); }
  bool is_far() const { return clock >= far_ahead; }
};

// A message, with the state of its sender at the time of sending.
struct Message {
  enum class Kind : std::uint8_t { none, heartbeat, record, left, standing };
  Kind kind = Kind::none;
  std::uint8_t from = 0;  // Id.
  std::uint8_t to = 0;    // Id; 0: any host.
  std::uint8_t cut = 0;
  // The root (the version of the only key), or the record that is sent.
  std::int8_t version = no_version;
  bool is_giver_current = false;
  bool is_full = false;  // Whether a heartbeat contains frontier and acknowledgements.
  bool is_leased = true;
  Timestamp horizon = 0;
  // In a record: the beginning of the sender's interval. In a standing: the sender's reach.
  Timestamp since = 0;
  stability::MembershipHistory membership_history;
  std::uint8_t acknowledged = 0;
  std::array<std::uint8_t, 8> frontier{};          // In roster order.
  std::array<std::uint8_t, 8> acknowledgements{};  // In roster order.
};

struct Action {
  enum class Kind : std::uint8_t {
    write,
    erase,
    expire,   // Amends: the value expires with the present cut.
    persist,  // Amends: the value never expires.
    tick,
    sync,
    power_loss,   // If b is 1, host a has saved its stability::Progress.
    notice_loss,  // At host a.
    rumour,       // Host a receives version b.
    heartbeat,
    short_heartbeat,
    meet,
    give,
    offer,  // From host a to host b.
    keep_heartbeat,
    keep_record,
    keep_left,  // The last three: the message is delayed.
    deliver,    // Host b receives the delayed message a.
    move_horizon,
    purge,
    forget,         // Host a forgets member b.
    keep_standing,  // Of host a.
    let_in,         // Host a invites host b, which enters, and may not reach it afterwards.
    copy,
    restore,
    wipe,  // Of host a's disk.
    tick_all,
    talk,
    repair,       // Many small steps at once: see apply().
    write_ahead,  // The clock of host a is far ahead, and it writes.
    set_right,    // The clock of host a is right again.
    // The clocks of all hosts are far ahead, but for host b (hosts_max: for none).
    ahead_together,
    listen,         // Host a compares its time with those of the others.
    clone,          // Host b starts with a copy of the disk of host a, which is cut off.
    come_back,      // Host a is no longer cut off.
    find_copy,      // Another member notices that host a and a copy of it run.
    clone_checked,  // As `clone`, but the host check notices it.
    split,          // The hosts of the mask a lose all others. In the end they join host 0.
    inherit,        // Each host that is behind, and equals a current member, becomes current.
    remove,         // Host a removes member b as absent.
    purge_early,    // Host a is behind and full. It compares with host b, and purges if it may.
    rest,           // Host a saves its time, and then not again until it stores a record.
    let_leave,      // Host a removes member b, which leaves. Only scripts use it.
    be_refused,     // Host a hears only that host b has removed it. Only scripts use it.
  };
  Kind kind;
  std::uint8_t a = 0;
  std::uint8_t b = 0;
};

inline constexpr std::size_t action_kinds = 44;

struct Copy {  // A backup.
  bool exists = false;
  std::uint8_t host = 0;
  Mask held = 0;
  Mask seen = 0;
  core::Hlc acknowledged{};
  std::uint8_t id = 0;
  stability::MembershipHistory membership_history{};
};

class Cluster {
 public:
  // The first `members` of `hosts` form one roster. The others are strangers.
  Cluster(int hosts, int members);

  // From now on, horizons stay this many cuts behind the lowest acknowledgement.
  void open_window(int cuts);
  // An action that is impossible in this state changes nothing.
  void apply(Action action);
  // Everything that the future depends on, as bytes.
  std::string code() const;
  // The inverse of code().
  static Cluster from_code(const std::string& code);
  std::string show() const;
  std::string show(Action action) const;

  // The first promise that was broken; null: none.
  const char* broken() const { return broken_; }
  // Reports a broken promise if two current members disagree at or below their horizon.
  void compare_current();
  // Lets all hosts talk until nothing changes, and checks the result. Old ids of hosts that come
  // back are forgotten before or after that.
  void heal(bool forgets_first);

  const std::vector<Host>& hosts() const { return hosts_; }
  const std::vector<Version>& versions() const { return versions_; }
  int used(Action::Kind kind) const { return used_[static_cast<std::size_t>(kind)]; }
  int messages() const { return message_count_; }
  const Copy& backup() const { return copy_; }

 private:
  friend class Coder;
  int newest(Mask mask) const;
  int root(const Host& host, Mask mask, int cut) const;
  int in_tree(const Host& host) const;
  core::RecordHead head_of(int version) const {
    return versions_[static_cast<std::size_t>(version)].head();
  }
  // Whether `version` amends the value that `held` has, too.
  bool amends(int version, int held) const;
  Mask up_to(Mask mask, int cut) const;
  bool is_newer(int version, int than) const;
  int applied_cut(const Host& host) const { return host.clock / timestamps_per_cut; }
  int host_of(int id) const;
  Timestamp horizon_of(const Host& host) const { return timestamp_of(host.stability.horizon()); }

  void write(Host& host, Action::Kind kind);
  void merge(Host& host, int version);
  void tick(Host& host);
  void sync(Host& host);
  void note_own_cut(Host& host);
  void end_sessions(const Host& host);
  void power_loss(Host& host, bool resumes = false);
  void restart(Host& host, const stability::MembershipHistory& membership_history,
               core::Hlc horizon, core::Hlc completeness);
  void notice_loss(Host& host);
  void enter(Host& host, const stability::MembershipHistory& membership_history);
  void renew(Host& host) { enter(host, host.membership_history()); }
  void invite(Host& host, stability::MembershipHistory of_inviter);
  void begin_alone(Host& host);
  void clone(const Host& host, Host& copy);
  Host* twin_of(const Host& host);
  // Whether another host runs under the same id, or did.
  bool is_shared(const Host& host) const;
  // Whether one of two copies wrote this version. The other copy may acknowledge without it.
  bool is_of_one_copy(int version) const;
  void find_copy(Host& host);
  // Whether the host may take this horizon; if not, it takes a new id.
  bool has_acknowledged(Host& host, core::Hlc horizon, core::Hlc since);
  // Whether the action needs a message that cannot arrive now.
  bool must_wait(Action action) const;
  void set_right(Host& host);
  void ahead_together(int without);
  void listen(Host& host);
  void set_aside(Host& host);
  // The host refuses what is stamped so far ahead of its own clock.
  static bool is_too_far(const Host& host, Timestamp timestamp) {
    return timestamp >= far_ahead && !host.is_far() && timestamp != still;
  }
  // The newest cut, by the wall clocks that are right.
  int last_cut() const;
  void move_to_cut(Host& host, int cut);
  std::uint8_t number_of_host(const Host& host) const {
    return static_cast<std::uint8_t>(&host - hosts_.data());
  }
  void let_in(const Host& host, Host& joiner);
  bool may_send(int version) const;
  bool may_have_purged(const Host& host, int version) const;
  void rumour(Host& host, int version);
  void purge(Host& host);
  void move_horizon(Host& host);
  std::optional<Message> heartbeat_of(const Host& host, bool is_full) const;
  void mark_caught_up_from_peer(Host& host, const Host& member);
  void on_heartbeat(Host& host, const Message& heartbeat);
  Message standing_of(const Host& host) const;
  void on_standing(Host& host, const Message& theirs);
  void meet(Host& a, Host& b);
  bool may_meet_in_session(const Host& a, const Host& b) const;
  core::Hlc fence_of(const Host& host, core::Hlc since, int version) const;
  bool is_of_session(const Host& host, const Message& message) const;
  std::optional<Message> record_of(const Host& giver, const Host& taker) const;
  void on_record(Host& host, const Message& message);
  std::optional<Message> left_by(const Host& behind, const Host& current) const;
  void on_left(Host& host, const Message& message);
  void set_aside(Host& host, int version);
  void forget(Host& host, int id, stability::RemovalReason reason);
  // Puts a roster in force, together with what the host has stored of the ids that it removes.
  void follow(Host& host, stability::MembershipHistory membership_history);
  core::Hlc newest_stored(const Host& host, core::NodeId writer) const;
  // Returns whether that has changed the roster.
  bool publish(Host& host, core::Hlc up_to = stability::MembershipInterval::still);
  // Whether a host that is behind may send this version, although the horizon has passed it.
  bool may_return(const Host& host, int version) const;
  void be_refused(Host& host, const Host& member);
  void purge_early(Host& host, Host& member);
  // Whether `member` has all that the others had accepted when they heard of that purge.
  bool has_heard_from_all(const Host& host, const Host& member) const;
  bool survives_delete(int value, int deleted) const;
  void look_at_unsent_writes();
  bool are_apart(int a, int b) const { return is_in(away_, a) != is_in(away_, b); }
  void join_sides();
  void restore(Host& host);
  void wipe(Host& host);
  void excuse_what_is_gone(const Host* loser = nullptr);
  void keep(const std::optional<Message>& message);
  void deliver(const Message& message, Host& host);
  void talk();
  void repair(Host& a, Host& b);
  void break_promise(const char* which) {
    if (broken_ == nullptr) broken_ = which;
  }
  Host* furthest();
  void forget_the_absent(Host& through);
  void meet_all(Host& through);
  void one_roster(Host& through, bool forgets_first);
  void bring_together();
  Mask listed_on(const Host& host) const;
  bool is_set_aside(int version) const;
  void look_for_current();
  void look_at_the_end();
  void look_at_the_window();

  std::vector<Host> hosts_;
  std::vector<Version> versions_;
  std::array<Message, messages_max> messages_{};
  int message_count_ = 0;
  Copy copy_;
  std::array<std::uint8_t, action_kinds> used_{};  // How often each kind of action was taken.
  std::uint8_t window_ = 0;                        // In cuts.
  Timestamp window_begin_ = 0;                     // The largest horizon at open_window().
  std::uint8_t next_id_ = 1;
  Mask acknowledged_ = 0;       // Versions acknowledged to a client as durable.
  Mask effective_ = 0;          // Versions that were durable on some host.
  Mask lost_ = 0;               // Versions that were lost before they were durable.
  Mask excused_ = 0;            // Versions of which every copy was destroyed.
  std::uint8_t copied_id_ = 0;  // The id of a disk that was copied.
  Mask copied_ = 0;             // Versions that were ever durable on that disk before the copy.
  Mask brought_late_ = 0;  // Versions of a joiner that a member took below its acknowledgement.
  Mask away_ = 0;          // Hosts: see Action::Kind::split.
  Mask seen_away_ = 0;     // The versions that these had seen when they joined.
  Mask returned_ = 0;      // Versions that a member took from a host that was behind.
  const char* broken_ = nullptr;
};

}
