// The acts: members are forgotten and return, disks are replaced by an old image, copied or wiped,
// backups are restored, hosts join.

#include <algorithm>
#include <chrono>
#include <format>
#include <string>

#include "sim/fault_injector.h"

namespace starling::sim {
namespace {

using namespace std::chrono_literals;

constexpr core::Duration old_id_forgotten_after = 2s;

}

void FaultInjector::begin_act(const Fault& fault) {
  const auto host = fault.hosts.front();
  switch (fault.kind) {
    case FaultKind::forget:
      take_down(host, FaultKind::kill);
      operator_.retire(cluster_.at(host).id());
      return timeline_.after(fault.lasts / 4, [this] { operator_.forget_retired(); });
    case FaultKind::put_back:
    case FaultKind::restore:
      return take_image(fault);
    case FaultKind::wipe:
      take_down(host, FaultKind::kill);
      auditor_.excuse_lost_disk(host, {});
      operator_.retire(cluster_.at(host).id());
      cluster_.at(host).put_image(nullptr);
      auditor_.forget_past(host);
      incidents_.twins.erase(host);
      settle_twins();
      return timeline_.after(fault.lasts / 4, [this] { operator_.forget_retired(); });
    case FaultKind::clone:
      return begin_clone(fault, host, fault.hosts.back());
    case FaultKind::mutual_forget:
      partition(fault, true);
      for (const auto each : fault.hosts) operator_.retire(cluster_.at(each).id());
      for (std::size_t each = 0; each < plan_.hosts; ++each) forget_other_site(fault, each);
      return;
    case FaultKind::copied_image:
      return begin_second_site(fault);
    case FaultKind::join_with_data:
      operator_.add_founder(host);
      [[fallthrough]];
    case FaultKind::join:
    case FaultKind::leave:
      cluster_.expect_one_more();
      operator_.start_application(host);
      return start(host);
    default:
      return;
  }
}

void FaultInjector::end_act(const Fault& fault) {
  const auto host = fault.hosts.front();
  switch (fault.kind) {
    case FaultKind::forget:
    case FaultKind::wipe:
      return start(host);
    case FaultKind::put_back:
      put_image(fault);
      return start_copy(fault, host);
    case FaultKind::restore:
      put_image(fault);
      cluster_.at(host).renew();
      return start(host);
    case FaultKind::mutual_forget:
    case FaultKind::copied_image:
      return partition(fault, false);
    case FaultKind::join_with_data:
      return operator_.invite_founder(host);
    case FaultKind::leave:
      return operator_.begin_removal(host);
    default:
      return;
  }
}

void FaultInjector::take_image(const Fault& fault) {
  const auto host = fault.hosts.front();
  images_.insert_or_assign(&fault, Image{cluster_.at(host).image(), auditor_.held_by(host)});
}

// Replaces the disk of the host by the image taken earlier.
void FaultInjector::put_image(const Fault& fault) {
  const auto host = fault.hosts.front();
  take_down(host, FaultKind::kill);
  const auto former = cluster_.at(host).id();
  auto image = images_.extract(&fault);
  auditor_.excuse_lost_disk(host, image.mapped().held.versions);
  incidents_.twins.erase(host);
  cluster_.at(host).put_image(&image.mapped().data);
  const auto id = cluster_.at(host).id();
  if (cluster_.is_held_by_another(host)) {
    begin_sharing(fault, host);
    auditor_.holdings().on_twin_put_back(cluster_.book_of(host), image.mapped().held, id);
  } else {
    auditor_.holdings().on_put_back(id, image.mapped().held);
  }
  auditor_.forget_past(host);
  settle_twins();
  if (!cluster_.is_held(former)) operator_.retire(former);
}

// Starts a second host with a copy of the disk while the first one runs.
void FaultInjector::begin_clone(const Fault& fault, std::size_t host, std::size_t twin) {
  // Corrupt records are copied, too.
  for (std::size_t i = 0; i < incidents_.rotten.size(); ++i) {
    if (incidents_.rotten[i].first == host)
      incidents_.rotten.emplace_back(twin, incidents_.rotten[i].second);
  }
  const auto image = cluster_.at(host).image();
  cluster_.at(twin).put_image(&image);
  begin_sharing(fault, twin);
  auditor_.forget_past(twin);
  auditor_.holdings().on_twin(cluster_.book_of(twin), auditor_.held_by(host),
                              cluster_.at(twin).id());
  cluster_.expect_one_more();
  start_copy(fault, twin);
}

// Only a copy that passes the host check may write under its old id.
void FaultInjector::start_copy(const Fault& fault, std::size_t host) {
  if (!fault.is_noticed || cluster_.at(host).is_blank()) {
    auditor_.on_unnoticed_copy(host);
    return start(host);
  }
  const auto copied_id = cluster_.at(host).id();
  cluster_.at(host).fail_host_check();
  start(host);
  if (cluster_.at(host).id() == copied_id)
    logbook_.add({{Invariant::copy_takes_new_id, std::format("but not host {}", host)}});
}

void FaultInjector::begin_second_site(const Fault& fault) {
  const auto twin = fault.hosts.front();
  partition(fault, true);
  begin_clone(fault, 0, twin);
  cluster_.expect_one_more();
  timeline_.after(1s, [this, &fault, twin, invitee = fault.hosts.back()] {
    forget_other_site(fault, twin);
    if (cluster_.is_ready(twin)) cluster_.at(invitee).join(cluster_.at(twin));
    start(invitee);
  });
}

// One site consists of the hosts of the fault.
void FaultInjector::forget_other_site(const Fault& fault, std::size_t host) {
  for (std::size_t other = 0; other < plan_.hosts; ++other) {
    if (std::ranges::contains(fault.hosts, other) == std::ranges::contains(fault.hosts, host))
      continue;
    cluster_.at(host).deliver(
        node::LocalForget{cluster_.at(host).reply_to(operator_id, cluster_.next_ticket()),
                          core::to_text(cluster_.at(other).id()), true});
  }
}

// The disk of `twin` has the id of another host.
void FaultInjector::begin_sharing(const Fault& fault, std::size_t twin) {
  incidents_.twins.insert(twin);
  if (!fault.is_noticed || cluster_.at(twin).is_blank())
    incidents_.copied.insert(cluster_.at(twin).id());
}

void FaultInjector::on_restart_process(std::size_t host, const std::string& reason) {
  logbook_.tell(std::format("host {} restarts: {}", host, reason));
  // Not within the host's own turn: it must not be taken down while it runs.
  timeline_.after(0s, [this, host] {
    if (!cluster_.at(host).is_up()) return;
    if (cluster_.is_thief(host)) {
      attackers_.take_down_thief(host);
      return attackers_.start_thief(host);
    }
    take_down(host, FaultKind::kill);
    start(host);
    auditor_.read_rotten();
  });
}

// The host has a new id. The checkers continue under that id, and no host will write under the
// former one.
void FaultInjector::on_renewed(std::size_t host, core::NodeId former, core::NodeId former_book) {
  auditor_.excuse_purged(former_book);
  operator_.forget_warnings(host);
  incidents_.twins.erase(host);
  auditor_.on_new_id(host, former_book);
  settle_twins();
  // The members have already removed that id, so the operator has nothing to do.
  if (auditor_.is_absent(former)) {
    incidents_.returned.insert(host);
    typed_.book().on_return(host);
    return;
  }
  if (cluster_.is_held(former)) return;
  operator_.retire(former);
  timeline_.after(old_id_forgotten_after, [this] { operator_.forget_retired(); });
}

// Ends the special treatment of a shared id when only one host still uses it.
void FaultInjector::settle_twins() {
  std::erase_if(incidents_.twins, [this](std::size_t twin) {
    if (cluster_.is_held_by_another(twin)) return false;
    auditor_.holdings().on_twin_left_alone(cluster_.book_of(twin));
    return true;
  });
}

}
