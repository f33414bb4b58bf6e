// An expelled host that runs a modified daemon (forger.h). Once a member knows of the expulsion, no
// key of that host may be in its roster, get a link to it, or receive its records.
//
//   members ──╳── deceived member ──── expelled host
//      └─────────────────┴──────────── accomplice, with a key of the expelled host

#include <chrono>
#include <format>
#include <utility>

#include "identity/node_key.h"
#include "membership/roster.h"
#include "sim/attackers.h"

namespace starling::sim {
namespace {

using namespace std::chrono_literals;

constexpr core::Duration accomplice_tries_every = 500ms;

}

void Attackers::begin_forgery(const Fault& fault) {
  const auto& forgery = *fault.forgery;
  const auto host = fault.hosts.front();
  const auto id = cluster_.at(host).id();
  attack_.emplace(&fault, id, Forger{forgery, id, attacks_.fork("forger")});
  // The expelled host is checked for what it reads, so it must not read through its accomplice.
  network_.block(host, forgery.accomplice);
  network_.block(forgery.accomplice, host);
  cut_off_deceived(true);
  timeline_.after(forgery.cut_off_for, [this] { cut_off_deceived(false); });
}

void Attackers::cut_off_deceived(bool is_cut_off) {
  const auto deceived = attack_->fault->forgery->deceived;
  attack_->is_cut_off = is_cut_off;
  logbook_.tell(
      std::format("host {} is {}", deceived, is_cut_off ? "cut off" : "no longer cut off"));
  for (std::size_t other = 0; other < cluster_.hosts().size(); ++other) {
    if (other == deceived || other == attack_->fault->hosts.front()) continue;
    for (const auto& [from, to] : {std::pair{deceived, other}, std::pair{other, deceived}})
      is_cut_off ? network_.block(from, to) : network_.unblock(from, to);
  }
}

bool Attackers::is_out_of_reach(std::size_t host) const {
  if (is_forger(host)) return true;
  return attack_ && attack_->is_cut_off && attack_->fault->forgery->deceived == host;
}

bool Attackers::is_forger(std::size_t host) const {
  if (!attack_ || attack_->has_ended) return false;
  return host == attack_->fault->hosts.front() || host == attack_->fault->forgery->accomplice;
}

// The first member has expelled the host. New links make its node send its roster.
void Attackers::start_forging() {
  const auto host = attack_->fault->hosts.front();
  if (!is_forger(host)) return;
  logbook_.tell(std::format("host {} begins to forge", host));
  const auto links = cluster_.links_of(host);
  for (const auto& [id, peer] : links) network_.drop_link(host, peer, "a modified daemon");
  admit_accomplice();
}

void Attackers::admit_accomplice() {
  const auto& forgery = *attack_->fault->forgery;
  if (!is_forger(forgery.accomplice)) return;
  const bool is_by_expelled = forgery.voucher == Forgery::Voucher::expelled;
  auto& inviter = cluster_.at(is_by_expelled ? attack_->fault->hosts.front() : forgery.deceived);
  const auto token = forgery.voucher == Forgery::Voucher::token ? attack_->forger.token() : 0;
  const auto would_admit = [&] {
    if (!cluster_.is_ready(inviter.index())) return false;
    if (is_by_expelled) return true;
    const auto& roster = inviter.node().roster();
    if (token != 0) return roster.tokens().is(token, membership::TokenState::valid);
    // The expelled host uses its invitation again, once it has forged its expulsions there.
    return attack_->deceived.contains(inviter.index()) && !expulsions_.is_known_to(roster);
  };
  auto& accomplice = cluster_.at(forgery.accomplice);
  if (!would_admit() || !accomplice.join(inviter, token))
    return timeline_.after(accomplice_tries_every, [this] { admit_accomplice(); });

  accomplice.start();
  logbook_.tell(std::format("host {} joins through {} as {}", accomplice.index(), inviter.index(),
                            core::to_text(accomplice.id())));
  attack_->forger.plant(accomplice.key());
  expulsions_.add_key(accomplice.key());
  auditor_.holdings().on_accomplice(accomplice.id());
  // A member that lists it already does not ask for the voucher, which names its real inviter.
  timeline_.after(is_by_expelled ? 1500ms : 0ms, [this, host = accomplice.index()] {
    if (cluster_.at(host).is_up()) network_.host_up(host);
  });
}

void Attackers::end_forgery() {
  attack_->has_ended = true;
  take_down_thief(attack_->fault->forgery->accomplice);
}

// The operator follows SECURITY.md, and checks that `starling members` lists no foreign host. An
// expulsion spares those that its member knew, and the first expulsion may have been lost.
void Attackers::forget_forged_ids() {
  if (!attack_) return;
  for (const auto& key : attack_->forger.keys()) operator_.retire(identity::id_of_key(key));
  operator_.forget_retired();
}

void Attackers::forge(std::size_t to, std::size_t from, node::Frame& frame) {
  auto* const introduction = std::get_if<membership::Introduction>(&frame.body);
  if (introduction == nullptr || !expulsions_.has_expulsion()) return;
  auto& forger = attack_->forger;
  if (is_forger(to)) {
    for (const auto& one : introduction->roster.expulsions) expulsions_.on_revealed(one);
    return forger.overhear(*introduction);
  }
  if (!is_forger(from)) return;
  forger.rewrite(*introduction, cluster_.at(from).roster(), cluster_.at(to).id());
  for (const auto& key : forger.keys()) expulsions_.add_key(key);
  attack_->deceived.insert(to);
  ++logbook_.stats().forged_rosters;
}

// ---- checks -------------------------------------------------------------------------------------

// The host stores this roster, or starts with it.
void Attackers::check_for_forged_keys(std::size_t host, const membership::Roster& roster) {
  if (!attack_ || is_forger(host) || cluster_.is_thief(host)) return;
  for (const auto& expulsion : roster.expulsions()) {
    if (expulsion.id != attack_->expelled || attack_->forger.has_feigned(expulsion)) continue;
    if (!expulsions_.has_expulsion()) timeline_.after(0s, [this] { start_forging(); });
    expulsions_.on_expelled(expulsion, roster);
  }
  logbook_.add(expulsions_.check_roster(host, roster));
}

// Whether `peer` is the expelled host or its accomplice, and `host` has stored an expulsion that
// bars it.
bool Attackers::is_barred(std::size_t host, std::size_t peer) {
  if (!is_forger(peer) || is_forger(host) || cluster_.is_thief(host) || !cluster_.at(host).is_up())
    return false;
  const auto& roster = cluster_.at(host).node().roster();
  if (cluster_.at(peer).id() == attack_->expelled) return expulsions_.is_known_to(roster);
  return expulsions_.bars(roster, cluster_.at(peer).key());
}

void Attackers::check_sent_to_forger(std::size_t host, std::size_t peer, const node::Frame& frame) {
  const bool has_records =
      std::holds_alternative<gossip::Rumours>(frame.body) || !given_records(frame).empty();
  if (!has_records || !is_forger(peer) || !network_.has_link(host, peer)) return;
  if (cluster_.is_thief(peer)) ++logbook_.stats().sent_to_accomplice;
  if (!is_barred(host, peer)) return;
  logbook_.add({{Invariant::expelled_keys_get_no_data,
                 std::format("but host {} sends records to host {}", host, peer)}});
}

void Attackers::check_stored_rosters(std::size_t host, const ports::Batch& everything) {
  if (cluster_.is_thief(host)) return;
  for (const auto& [meta, bytes] : everything.meta) {
    if (attack_ && meta == ports::Meta::roster)
      check_for_forged_keys(host, membership::Roster::decode(bytes).value());
  }
}

}
