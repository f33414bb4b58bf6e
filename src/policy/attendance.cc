#include "policy/attendance.h"

#include <algorithm>
#include <tuple>

#include "core/byte_reader.h"
#include "core/little_endian.h"

namespace starling::policy {
namespace {

constexpr std::size_t planned_voters_max = 7;     // Two may be off.
constexpr std::size_t attendance_row_bytes = 10;  // The id, and both counts.

// Judges a member by the condition that it reports, and by what this node sees.
bool is_in_order(const node::MemberStatus& member, const node::Status& status) {
  // Neither a rescue list nor another host's full disk keeps a member from voting.
  constexpr auto harmless =
      membership::condition::has_unsent_rescued | membership::condition::depends_on_stuck;
  const auto problems = member.condition & ~harmless;
  if (member.state != membership::MemberState::alive || problems != 0 || member.is_frozen)
    return false;
  if (member.is_self)
    return status.refuses_writes.empty() && !status.is_disk_low && status.is_current;
  constexpr std::chrono::milliseconds tolerance{60'000};
  const std::chrono::milliseconds offset{member.offset_ms.value_or(0)};
  return member.sync_problem != node::SyncProblem::no_space_there &&
         member.unproven_for <= tolerance && std::max(offset, -offset) <= tolerance;
}

std::uint64_t earned_weight(const Candidate& candidate) {
  const auto share = candidate.minutes.per_thousand();
  return share >= 990 ? 3 : share >= 950 ? 2 : 1;
}

}

void Attendance::note(const node::Status& status) {
  for (const auto& member : status.members) {
    if (!member.is_in_roster) continue;
    auto& minutes = members_[member.id];
    ++minutes.seen;
    if (is_in_order(member, status)) ++minutes.in_order;
  }
}

Attendance::Minutes Attendance::of(core::NodeId member) const {
  return members_.contains(member) ? members_.at(member) : Minutes{};
}

core::Bytes Attendance::encode() const {
  core::Bytes bytes;
  for (const auto& [id, minutes] : members_) {
    core::append_little_endian(bytes, id.value, 8);
    core::append_little_endian(bytes, minutes.seen, 1);
    core::append_little_endian(bytes, minutes.in_order, 1);
  }
  return bytes;
}

void Attendance::add_encoded(core::BytesView bytes) {
  core::ByteReader in{bytes};
  while (in.rest().size() >= attendance_row_bytes) {
    auto& minutes = members_[in.node_id()];
    minutes.seen += in.number(1);
    minutes.in_order += in.number(1);
  }
}

std::vector<Candidate> plan_voters(const node::Status& status, const Attendance& attendance) {
  std::vector<Candidate> others;
  for (const auto& member : status.members) {
    if (member.is_in_roster && member.state == membership::MemberState::alive &&
        !member.key.empty())
      others.push_back({&member, attendance.of(member.id)});
  }
  std::vector<Candidate> chosen;
  std::map<std::string, int> chosen_at;  // By site.
  while (!others.empty() && chosen.size() < planned_voters_max) {
    const auto best = std::ranges::max_element(others, {}, [&](const Candidate& one) {
      return std::tuple{earned_weight(one), -chosen_at[one.member->site], one.minutes.in_order};
    });
    ++chosen_at[best->member->site];
    chosen.push_back(*best);
    others.erase(best);
  }
  assign_weights(chosen);
  return chosen;
}

void assign_weights(std::vector<Candidate>& voters) {
  std::uint64_t total = 0;
  for (auto& voter : voters) {
    voter.weight = earned_weight(voter);
    total += voter.weight;
  }
  for (; total > voters.size(); --total) {
    auto& heaviest = std::ranges::max_element(voters, {}, &Candidate::weight)->weight;
    if (3 * heaviest < total) return;
    --heaviest;
  }
}

}
