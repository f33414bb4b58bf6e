#include "app/peers/invitations.h"

#include <algorithm>
#include <map>
#include <memory>
#include <set>
#include <utility>

#include "app/runtime/submit_job.h"
#include "identity/voucher.h"
#include "reports/findings.h"
#include "reports/membership_json.h"

namespace starling::app {
namespace {

using identity::Passes;

// A host that joins waits some seconds for each address that does not answer.
constexpr std::size_t addresses_max = 4;
// Each member can have one of its own.
constexpr std::size_t invitations_max = core::limits::roster_members_max;

// Holds a copy, for the worker.
auto is_listed_in(const membership::Roster& roster) {
  return [history = roster.membership_history()](core::NodeId id) {
    return history.find(id) != nullptr;
  };
}

std::string state_of(const Passes::Entry& entry, core::WallTime now) {
  if (entry.state == Passes::State::open && entry.until < now) return "expired";
  if (entry.state == Passes::State::open) return entry.uses_left > 0 ? "open" : "used";
  return entry.state == Passes::State::revoked ? "revoked" : "ended by expulsion";
}

}

// Filled on the loop, run by the worker, and then read on the loop.
struct Invitations::Job {
  std::string path;
  identity::NodeKey key;
  Step step;
  Done done;
  std::set<core::NodeId> expelled{};
  std::vector<std::uint64_t> ended{};

  Outcome run() {
    const auto stored = STARLING_TRY(read_private(path));
    Passes passes{key, stored.value_or(core::Bytes{})};
    const auto before = passes.encode();
    ended = passes.end_for(expelled);
    auto result = step(passes);
    const auto after = passes.encode();
    if (after == before) return result;
    STARLING_TRY(write_private(path, after));
    return result;
  }
};

Invitations::Invitations(NodeTime now, net::WorkerPool& worker, const std::string& data_dir,
                         const Credentials& ours, const membership::Roster& roster,
                         OnNotice on_notice)
    : now_{std::move(now)},
      worker_{worker},
      path_{data_dir + "/invitations"},
      ours_{ours},
      roster_{roster},
      on_notice_{std::move(on_notice)} {}

void Invitations::make(std::uint16_t uses, std::chrono::seconds valid_for,
                       std::vector<std::string> addresses, Done done) {
  if (ours_.restored_from) {
    return done(core::fail(core::Errc::refused,
                           std::string{"this node was restored from a backup, so hosts that joined "
                                       "it would get deleted keys back: "} +
                               reports::restored_advice));
  }
  if (addresses.empty()) {
    return done(core::fail(core::Errc::refused,
                           "this host has no address that other hosts can reach; connect it to a "
                           "network, or set [peers] advertise"));
  }
  addresses.resize(std::min(addresses.size(), addresses_max));
  identity::Invitation invitation{
      digest_key_of(ours_.secret).cluster_id(), ours_.key.hash(), {}, std::move(addresses)};
  auto step = [invitation, uses, valid_for, now = now_(),
               is_listed = is_listed_in(roster_)](Passes& passes) mutable -> Outcome {
    passes.remove_expired(now, is_listed);
    if (passes.entries().size() >= invitations_max) {
      return core::fail(core::Errc::over_limit,
                        "this node has too many invitations; to invalidate them all, run starling "
                        "node rotate-key");
    }
    invitation.pass = passes.make(uses, {now.ms + std::chrono::milliseconds{valid_for}.count()});
    return identity::to_line(invitation);
  };
  run(std::move(step), std::move(done));
}

void Invitations::list(Done done) {
  std::map<core::NodeId, std::string> names;
  for (const auto& [id, member] : roster_.contacts()) names.emplace(id, member.name);
  auto step = [names = std::move(names), now = now_(),
               is_listed = is_listed_in(roster_)](Passes& passes) -> Outcome {
    std::vector<api::ListedInvitation> rows;
    for (const auto& [id, entry] : passes.entries()) {
      if (entry.until < now && std::ranges::all_of(entry.hosts, is_listed)) continue;
      rows.push_back({.id = core::to_hex(id),
                      .state = state_of(entry, now),
                      .expires_ms = entry.until.ms,
                      .uses_left = entry.uses_left});
      for (const auto host : entry.hosts) {
        rows.back().hosts.push_back(names.contains(host) ? names.at(host) : core::to_text(host));
      }
    }
    std::ranges::sort(rows, {}, &api::ListedInvitation::expires_ms);
    return reports::invitations_json({.invitations = std::move(rows)});
  };
  run(std::move(step), std::move(done));
}

void Invitations::revoke(std::uint64_t id, std::move_only_function<void(Users)> done) {
  const auto hosts = std::make_shared<std::vector<core::NodeId>>();  // Filled by the worker.
  const auto step = [id, hosts](Passes& passes) -> Outcome {
    if (!passes.revoke(id)) {
      return core::fail(core::Errc::refused, "this node has no invitation " + core::to_hex(id) +
                                                 "; revoke it on the member that created it");
    }
    const auto& users = passes.entries().at(id).hosts;
    hosts->assign(users.begin(), users.end());
    return {};
  };
  run(step, [hosts, done = std::move(done)](Outcome outcome) mutable {
    if (!outcome) return done(std::unexpected(outcome.error()));
    done(*hosts);
  });
}

void Invitations::admit(core::Bytes pass, core::Bytes joiner_key, Done done) {
  auto step = [pass = std::move(pass), joiner_key = std::move(joiner_key), key = ours_.key,
               id = ours_.id, expulsions = expulsions_in(roster_),
               now = now_()](Passes& passes) -> Outcome {
    STARLING_TRY(passes.use(pass, joiner_key, now));
    return identity::make_voucher(key,
                                  {identity::VoucherKind::invitation, id, joiner_key, expulsions});
  };
  run(std::move(step), std::move(done));
}

// After a failure, the next operation does the same work.
void Invitations::on_roster_changed() {
  run([](Passes&) { return Outcome{}; }, [](Outcome) {});
}

void Invitations::run(Step step, Done done) {
  const auto job = std::make_shared<Job>(path_, ours_.key, std::move(step), std::move(done));
  job->expelled = membership::ids_of_expelled_hosts(roster_);
  const auto finish = [this, job](Outcome outcome) {
    for (const auto id : job->ended) {
      on_notice_({core::Severity::info, "roster",
                  "the invitation " + core::to_hex(id) +
                      " is no longer valid because a host that used it was expelled"});
    }
    job->done(std::move(outcome));
  };
  if (submit_job(worker_, [job] { return job->run(); }, finish)) return;
  job->done(core::fail(core::Errc::refused, "the member is busy, try again"));
}

}
