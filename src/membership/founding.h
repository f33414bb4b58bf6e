#pragma once
// Decides whether a node that has a token but no cluster should join a member, found the cluster or
// wait, after each round of seed queries. Only the founder whose name sorts first may found it.
//
//   searching ──all founders wait──▶ confirming ──the same processes still wait──▶ founded
//       │  ▲─────────anything else────────┘ │
//       └──────────a member answers─────────┴──▶ following
//
// The replies in one round are not simultaneous, but two identical rounds prove that all founders
// were empty at the same moment between the rounds. See "Founding" in README.md.

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <variant>

#include "core/ids.h"
#include "stability/membership_history.h"

namespace starling::membership {

// All founders must be up to found a cluster, so more would be impractical. This many names fit in
// one report.
inline constexpr std::size_t founders_max = 16;

// The status that a node reports to a host that has proved it holds a token.
struct SeedReport {
  // The numeric values are part of the wire format.
  enum class Stage : std::uint8_t {
    waiting,  // It is empty, and has no cluster.
    busy,     // It has no cluster, but holds data or is about to join.
    unready,  // A member that cannot admit a host now.
    forming,  // A member of a cluster that is still missing founders. Only they may join.
    open,
  };
  enum class WayBack : std::uint8_t { by_token, by_key, later };

  Stage stage = Stage::waiting;
  std::uint64_t run = 0;  // Identifies its process.
  std::string name{};
  std::set<std::string> founders{};
  core::NodeId id{};
  core::ClusterId cluster{};
  // What its roster says about the node that has asked.
  bool counts_asker = false;
  std::optional<stability::RemovalReason> removal{};
  // It has joined a cluster that may be new, and no ready member serves its first sync.
  bool needs_source = false;
  WayBack way_back = WayBack::by_token;  // For the node that has asked, if it was removed.

  bool is_member() const { return stage >= Stage::unready; }
  friend bool operator==(const SeedReport&, const SeedReport&) = default;
};

// `ids` is the number of members and forgotten ids in the roster. It never decreases, so once a
// cluster is open, it stays open.
SeedReport::Stage stage_of_member(bool is_ready, std::size_t ids, std::size_t founders);

struct SeedAnswer {
  enum class Kind : std::uint8_t {
    reported,
    refused,
    inconclusive,  // The name does not resolve, or a connection was accepted and then lost.
    unreachable,
  };

  std::string address;
  Kind kind = Kind::reported;
  SeedReport report{};  // If `reported`.
  std::string error{};  // Otherwise.
  // The seed has signed with the token. Without that, it may be a former member.
  bool is_signed = false;
};

// Whether the node `self` must end its first sync, because the only member that was ever ready has
// lost its disk. At most one node does so. The cluster stays the same.
bool takes_over_founding(const SeedReport& self, std::span<const SeedAnswer> answers);

class Founding {
 public:
  enum class State : std::uint8_t { searching, confirming, founded, following };

  struct Wait {
    std::string reason;  // A clause for operators.
  };
  struct Join {
    std::string address;
  };
  struct Found {};
  using Step = std::variant<Wait, Join, Found>;

  Founding(std::string name, std::set<std::string> founders);

  // `answers` excludes this process. Rounds must not overlap, and the node must be empty. If any
  // member has signed, only those count. The first suitable one is chosen, so the order should
  // vary.
  Step on_round(std::span<const SeedAnswer> answers);

  State state() const { return state_; }

 private:
  using Runs = std::map<std::string, std::uint64_t>;  // By the founder's name.

  Step follow(std::span<const SeedAnswer> answers) const;
  // Returns the processes of the other founders, or the reason why founding must wait.
  std::variant<Runs, Wait> roll_call(std::span<const SeedAnswer> answers) const;

  std::string name_;
  std::set<std::string> founders_;
  State state_ = State::searching;
  Runs seen_;  // In the last round, while `confirming`.
};

}
