#include "policy/satellite_presence.h"

#include <algorithm>
#include <utility>

#include "core/ids.h"

namespace starling::policy {
namespace {

using namespace std::chrono_literals;

// A new link or a finished download is reported after this long, together with any others.
constexpr auto good_news_after = 2s;
// A reconnect or a large comparison is not worth a report.
constexpr auto bad_news_after = 45s;
// A link also ends when the scope changes, and then returns by itself.
constexpr auto return_after_link = 15s;
// A batch of reports wakes all members, which costs each about a kilobyte: at most 20 MB a month.
constexpr std::uint64_t seconds_per_batch = 120;
constexpr pacing::BucketOptions batch_allowance{.per_second = 1, .burst = 30 * seconds_per_batch};
// A batch is written by one call.
constexpr std::size_t batch_documents_max = 512;
// A host that keeps being refused calls about once an hour.
constexpr auto unknown_kept_for = 2h;
// A thief can call with any number of new keys.
constexpr std::size_t unknown_max = 1024;

// How long a host that is overdue may still return.
std::uint64_t notice_ms(std::uint64_t period_ms) { return (period_ms + 1) / 2; }

}

SatellitePresence::SatellitePresence(const SatelliteDirectory& directory, core::NodeId self,
                                     core::Instant started)
    : directory_{directory}, self_{self}, started_{started}, batches_{batch_allowance, started} {}

void SatellitePresence::on_link_up(satellite::LinkId link, const std::string& key,
                                   std::string release, core::Now now) {
  keys_[link] = key;
  if (const auto host = directory_.hosts().find(key); host != directory_.hosts().end())
    on_reached(directory_.scope_of(host->second));
  last_links_[key] = {{self_, SatelliteState::behind, std::move(release)}, now.instant};
  on_link_status({.link = link}, now);
}

void SatellitePresence::on_reached(const std::string& scope) {
  reached_scopes_.insert(scope);
  heard_scopes_.insert(scope);
}

void SatellitePresence::on_unknown(const std::string& key, core::Instant now) {
  std::erase_if(unknown_, [now](const auto& one) { return now >= one.second + unknown_kept_for; });
  if (unknown_.size() < unknown_max || unknown_.contains(key)) unknown_[key] = now;
}

std::size_t SatellitePresence::forgotten_callers(core::Instant now) const {
  if (!has_forget_after()) return 0;
  return static_cast<std::size_t>(std::ranges::count_if(unknown_, [&](const auto& one) {
    return now < one.second + unknown_kept_for && !directory_.hosts().contains(one.first);
  }));
}

void SatellitePresence::on_link_status(const satellite::LinkStatus& status, core::Now now) {
  if (!keys_.contains(status.link)) return;
  auto& link = last_links_[keys_.at(status.link)];
  const auto state = status.is_in_sync ? SatelliteState::in_sync : SatelliteState::behind;
  if (std::exchange(link.report.state, state) != state) link.changed_at = now.instant;
  link.report.contact_ms = static_cast<std::uint64_t>(now.wall.ms - core::ms_of(status.heard_ago));
  link.holds_up_to = status.holds_up_to;
}

void SatellitePresence::on_link_down(satellite::LinkId id, core::Now now) {
  const auto key = keys_.extract(id);
  if (!key) return;
  auto& link = last_links_[key.mapped()];
  link.report.state = SatelliteState::away;
  link.changed_at = now.instant;
  link.holds_up_to = 0;
}

SatellitePresence::Whereabouts SatellitePresence::whereabouts(const HostDocument& host,
                                                              core::Instant now) const {
  Whereabouts known{directory_.report_about(host)};
  auto& report = known.report;
  const bool was_ours = report.member == self_;
  if (report.is_linked()) {
    report.contact_ms = 0;  // The report is not renewed while the link lasts.
    known.is_expected = was_ours && now < started_ + return_after_start;
    if (was_ours || !members_.contains(report.member)) report.state = SatelliteState::away;
  }
  if (const auto own = last_links_.find(host.key); own != last_links_.end()) {
    const auto& link = own->second;
    const bool is_linked = link.report.is_linked();
    if (is_linked || (!report.is_linked() && link.report.contact_ms >= report.contact_ms)) {
      report = link.report;
      known.is_expected = is_linked || now < link.changed_at + return_after_link;
      known.holds_up_to = link.holds_up_to;
    }
  }
  if (directory_.is_removed(host)) report.state = SatelliteState::removed;
  if (report.is_linked() && members_.contains(report.member))
    known.member = members_.at(report.member);
  return known;
}

std::optional<LinkReport> SatellitePresence::news_about(const HostDocument& host,
                                                        core::Instant now) const {
  const auto published = directory_.report_about(host);
  const auto own = last_links_.find(host.key);
  if (own == last_links_.end()) {
    const bool is_from_last_run = published.member == self_ && published.is_linked();
    if (!is_from_last_run || now < started_ + return_after_start) return std::nullopt;
    return LinkReport{.member = self_, .release = published.release};
  }
  const auto& [present, changed_at, holds_up_to] = own->second;
  if (published.member == self_) {
    if (present.state == published.state && present.release == published.release)
      return std::nullopt;
  } else if (!present.is_linked() || present.contact_ms <= published.contact_ms) {
    return std::nullopt;  // The satellite has gone to another member, and our link may be dead.
  }
  const bool is_bad_news = published.member == self_ && present.state > published.state;
  if (now < changed_at + (is_bad_news ? bad_news_after : good_news_after)) return std::nullopt;
  return present;
}

std::uint64_t SatellitePresence::period_ms_of(const HostDocument& host) const {
  const auto scope = directory_.scopes().find(directory_.scope_of(host));
  return scope == directory_.scopes().end() ? 0 : scope->second.forget_after_ms;
}

std::uint64_t SatellitePresence::wanted_expiry_ms(const HostDocument& host, core::Now now) const {
  const auto period_ms = period_ms_of(host);
  const auto now_ms = static_cast<std::uint64_t>(now.wall.ms);
  if (const auto own = last_links_.find(host.key); own != last_links_.end()) {
    const auto& report = own->second.report;
    if (report.is_linked() || now_ms < report.contact_ms + period_ms) return 0;
  }
  // For a host that is away, its last upstream decides.
  const auto upstream = directory_.report_about(host).member;
  if (upstream != self_ && members_.contains(upstream)) return host.expiry_ms;
  if (period_ms == 0) return 0;
  const auto latest_ms = now_ms + notice_ms(period_ms);
  if (host.expiry_ms != 0) return std::min(host.expiry_ms, latest_ms);
  return is_overdue(host, now) ? latest_ms : 0;
}

bool SatellitePresence::has_forget_after() const {
  return std::ranges::any_of(directory_.scopes(),
                             [](const auto& one) { return one.second.forget_after_ms != 0; });
}

// Otherwise a successor gets a name with a suffix.
bool SatellitePresence::blocks_name(const HostDocument& host) const {
  const auto scope = directory_.scopes().find(directory_.scope_of(host));
  if (scope != directory_.scopes().end() && scope->second.uses_names()) return true;
  const auto invitation = directory_.invitations().find(core::to_hex(host.invitation));
  return invitation != directory_.invitations().end() && !invitation->second.name.empty();
}

// Links to other live members count, too, because a whole fleet may have gone there.
void SatellitePresence::note_linked_scopes(core::Instant now) {
  for (const auto* const host : directory_.owners()) {
    if (whereabouts(*host, now).report.is_linked())
      heard_scopes_.insert(directory_.scope_of(*host));
  }
}

bool SatellitePresence::is_overdue(const HostDocument& host, core::Now now) const {
  if (now.instant < started_ + return_after_start) return false;
  const auto report = directory_.report_about(host);
  // The absence begins with our report of it, which is still due.
  if (report.member == self_ && report.is_linked()) return false;
  // Its upstream is down, and it may have no way to reach this member.
  const bool had_other_upstream = report.member != self_ && report.member != core::NodeId{};
  if (had_other_upstream && !reached_scopes_.contains(directory_.scope_of(host))) return false;
  // This member's own network may be down. But hosts that are all switched off look the same, and
  // must find their names free when they boot.
  if (!heard_scopes_.contains(directory_.scope_of(host)) && !blocks_name(host)) return false;
  const auto period_ms = period_ms_of(host);
  std::uint64_t since_ms =
      std::max(directory_.written("host/" + host.key), directory_.written("link/" + host.name))
          .ms();
  // The link may have lasted until its next renewal was due.
  if (report.is_linked()) since_ms += notice_ms(period_ms);
  return static_cast<std::uint64_t>(now.wall.ms) >= since_ms + period_ms;
}

// A member that is cut off from us may have given the host an expiry. Our write must be the later
// one before that passes. All hosts are due together, so that their renewals share their packets.
bool SatellitePresence::needs_renewal(const HostDocument& host, core::Now now) const {
  const auto own = last_links_.find(host.key);
  if (own == last_links_.end() || !own->second.report.is_linked()) return false;
  const auto interval_ms = notice_ms(period_ms_of(host));
  if (interval_ms == 0) return false;
  const std::uint64_t written_ms = directory_.written("host/" + host.key).ms();
  return written_ms / interval_ms < static_cast<std::uint64_t>(now.wall.ms) / interval_ms;
}

// A new value could replace the receipt of a later upload, and its stamp would vouch for entries.
std::optional<SatelliteDocument> SatellitePresence::receipt_of(const HostDocument& host) const {
  const auto key = "upload/" + host.name;
  if (!directory_.expiry_ms_of(key)) return std::nullopt;
  const auto scope = directory_.scopes().find(directory_.scope_of(host));
  if (scope == directory_.scopes().end()) return std::nullopt;
  return SatelliteDocument{.key = key,
                           .expiry_ms = scope->second.receipt_expiry_ms(host.expiry_ms),
                           .is_amendment = true};
}

// The two differ after a removal, and after concurrent writes on two members.
std::optional<SatelliteDocument> SatellitePresence::corrected_receipt_of(
    const HostDocument& host) const {
  const auto receipt = receipt_of(host);
  if (!receipt || directory_.expiry_ms_of(receipt->key) == receipt->expiry_ms) return std::nullopt;
  const auto upstream = directory_.report_about(host).member;
  if (upstream != self_ && members_.contains(upstream)) return std::nullopt;
  return receipt;
}

std::vector<SatelliteDocument> SatellitePresence::take_due_documents(core::Now now) {
  if (const auto& hosts = directory_.hosts(); last_links_.size() > hosts.size())
    std::erase_if(last_links_, [&](const auto& one) { return !hosts.contains(one.first); });
  const bool may_forget = has_forget_after();
  if (may_forget) note_linked_scopes(now.instant);
  const bool may_report = batches_.when(seconds_per_batch, now.instant) <= now.instant;
  std::vector<SatelliteDocument> due;
  const auto add = [&due](std::optional<SatelliteDocument> document) {
    if (document) due.push_back(*std::move(document));
  };
  for (const auto* const host : directory_.owners()) {
    if (due.size() >= batch_documents_max) break;
    const auto news = news_about(*host, now.instant);
    // This is the usual case, and the loop visits all satellites once a second.
    if (!news && !may_forget && host->expiry_ms == 0) continue;
    if (directory_.is_removed(*host)) {
      add(corrected_receipt_of(*host));
      continue;
    }
    // The first two ignore the allowance, because a delay could lose the host.
    if (const auto expiry_ms = wanted_expiry_ms(*host, now); expiry_ms != host->expiry_ms) {
      auto renewed = *host;
      renewed.expiry_ms = expiry_ms;
      due.push_back(to_document(renewed));
      due.push_back(to_document(news.value_or(directory_.report_about(*host)), renewed));
      add(receipt_of(renewed));
    } else if (needs_renewal(*host, now)) {
      due.push_back(to_document(*host));
      add(receipt_of(*host));
    } else {
      if (news && may_report) due.push_back(to_document(*news, *host));
      add(corrected_receipt_of(*host));
    }
  }
  heard_scopes_.clear();
  if (!due.empty()) batches_.take(seconds_per_batch, now.instant);
  return due;
}

}
