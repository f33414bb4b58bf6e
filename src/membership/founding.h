#pragma once
// Decides what a node with a token and no cluster does after each round of questions to its seeds:
// join a member, found the cluster, or wait. Only the founder with the least name ever founds.
//
//   searching ──all founders wait──▶ confirming ──the same processes still wait──▶ founded
//       │  ▲─────────anything else────────┘ │
//       └──────────a member answers─────────┴──▶ following
//
// The answers of one round are from different moments. Two equal rounds prove that all founders
// were empty at the same moment, between the rounds. See "Founding" in README.md.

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

// Each founder must be up at the founding, so nobody needs more. The names fit into one report.
inline constexpr std::size_t founders_max = 16;

// What a node tells a host that has proved a token.
struct SeedReport {
  // The numbers are sent.
  enum class Stage : std::uint8_t {
    waiting,  // It is empty, and has no cluster.
    busy,     // It has no cluster, but holds data or is about to join.
    unready,  // A member that cannot admit a host now.
    forming,  // A member of a cluster that still lacks founders. Only these may join.
    open,
  };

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
  bool lacks_source = false;

  bool is_member() const { return stage >= Stage::unready; }
  friend bool operator==(const SeedReport&, const SeedReport&) = default;
};

// `ids`: the members and forgotten ids in its roster. That number never falls, so a cluster that
// was open once stays open.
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

  // `answers` excludes this process. Rounds must not overlap, and the node must be empty. The
  // first suitable member is chosen, so the order should vary.
  Step on_round(std::span<const SeedAnswer> answers);

  State state() const { return state_; }

 private:
  using Runs = std::map<std::string, std::uint64_t>;  // By the founder's name.

  Step follow(std::span<const SeedAnswer> answers) const;
  // The processes of the other founders, if nothing speaks against founding.
  std::variant<Runs, Wait> roll_call(std::span<const SeedAnswer> answers) const;

  std::string name_;
  std::set<std::string> founders_;
  State state_ = State::searching;
  Runs seen_;  // In the last round, while `confirming`.
};

}
