#pragma once
// Which satellites are connected to which member. A member knows its own links, and reports them to
// the others in documents. Every member receives these, some over metered links, so a report is
// written only when a change has lasted, and at a limited rate.
//
// This class also implements `--forget-after`. An expiry would pass while the office is down, too,
// so a host's documents get one only when a running upstream finds it absent for a whole period.

#include <chrono>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "core/time.h"
#include "pacing/token_bucket.h"
#include "policy/satellite_directory.h"
#include "satellite/status.h"

namespace starling::policy {

// After a start of this member, its satellites may need this long to return.
inline constexpr std::chrono::seconds return_after_start{120};

// In all arguments, `wall` is node time.
class SatellitePresence {
 public:
  struct Whereabouts {
    LinkReport report{};
    std::string member{};      // The name of the one that it is linked to; empty: none.
    bool is_expected = false;  // It is linked to this member, or will probably be soon.
    satellite::LogPosition holds_up_to = 0;  // See satellite::LinkStatus. Only for this member.
  };

  // `directory` outlives this.
  SatellitePresence(const SatelliteDirectory& directory, core::NodeId self, core::Instant started);

  // `key`: as in HostDocument.
  void on_link_up(satellite::LinkId link, const std::string& key, std::string release,
                  core::Now now);
  void on_link_status(const satellite::LinkStatus& status, core::Now now);
  void on_link_down(satellite::LinkId link, core::Now now);
  // A host of this scope has reached this member, even if it was refused.
  void on_reached(const std::string& scope);
  // A former satellite has called, but the directory does not have its key.
  void on_unknown(const std::string& key, core::Instant now);
  // How many of those have called lately, and are still unknown. Zero unless a scope forgets hosts.
  std::size_t forgotten_callers(core::Instant now) const;
  std::size_t links() const { return keys_.size(); }
  // The names of the members that are alive, this one included. Other reports are out of date.
  void set_live_members(std::map<core::NodeId, std::string> names) { members_ = std::move(names); }

  Whereabouts whereabouts(const HostDocument& host, core::Instant now) const;
  // The reports to write now, and the hosts whose expiry must change. Call it about once a second.
  std::vector<SatelliteDocument> take_due_documents(core::Now now);

 private:
  struct OwnLink {
    LinkReport report{};
    core::Instant changed_at{};  // Of the state.
    satellite::LogPosition holds_up_to = 0;
  };

  // What this member would report about the host now; none: the published report can stay.
  std::optional<LinkReport> news_about(const HostDocument& host, core::Instant now) const;
  std::uint64_t wanted_expiry_ms(const HostDocument& host, core::Now now) const;
  bool is_overdue(const HostDocument& host, core::Now now) const;
  // Whether a new host may be waiting for this one's name.
  bool blocks_name(const HostDocument& host) const;
  bool has_forget_after() const;  // In any scope.
  void note_linked_scopes(core::Instant now);
  bool needs_renewal(const HostDocument& host, core::Now now) const;
  // Gives the host's receipt the expiry that follows from the host's. None: there is no receipt.
  std::optional<SatelliteDocument> receipt_of(const HostDocument& host) const;
  // The same, but only if the stored expiry is wrong, and this member is the one to correct it.
  std::optional<SatelliteDocument> corrected_receipt_of(const HostDocument& host) const;
  std::uint64_t period_ms_of(const HostDocument& host) const;  // Zero: it is never forgotten.

  const SatelliteDirectory& directory_;
  core::NodeId self_;
  core::Instant started_;
  std::map<core::NodeId, std::string> members_;
  std::map<std::string, OwnLink> last_links_;      // By key. Includes those that have ended.
  std::map<satellite::LinkId, std::string> keys_;  // Of the links that are up.
  std::set<std::string> reached_scopes_;           // Since the start.
  std::set<std::string> heard_scopes_;             // Since the last take_due_documents().
  std::map<std::string, core::Instant> unknown_;   // The last call of each key.
  pacing::TokenBucket batches_;
};

}
