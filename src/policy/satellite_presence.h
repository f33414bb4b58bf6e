#pragma once
// Which satellites are connected to which member. A member knows its own links, and reports them to
// the others in documents. Every member receives these, some over metered links, so a report is
// written only when a change has lasted, and at a limited rate.

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/time.h"
#include "policy/satellite_directory.h"

namespace starling::policy {

// A new link or a finished download is reported after this long, together with any others.
inline constexpr std::chrono::seconds good_news_after{2};
// A reconnect or a large comparison is not worth a report.
inline constexpr std::chrono::seconds bad_news_after{45};
// After a start of this member, its satellites may need this long to return.
inline constexpr std::chrono::seconds return_after_start{120};
// A link also ends when the scope changes, and then returns by itself.
inline constexpr std::chrono::seconds return_after_link{15};

class SatellitePresence {
 public:
  struct Whereabouts {
    LinkReport report{};       // Its state may be `removed`.
    core::NodeId member{};     // The one that it is linked to; zero: none.
    bool is_expected = false;  // It is away, but will probably link to this member soon.
  };

  // `directory` outlives this.
  SatellitePresence(const SatelliteDirectory& directory, core::NodeId self, core::Instant started)
      : directory_{directory}, self_{self}, started_{started} {}

  // The present state of this member's link to the host.
  void on_link(const HostDocument& host, const LinkReport& report, core::Instant now);
  // The other members that are alive. The reports of all others are out of date.
  void set_live_members(std::set<core::NodeId> members) { live_members_ = std::move(members); }

  // Requires that the entry has a host.
  Whereabouts whereabouts(const SatelliteDirectory::Entry& entry, core::Instant now) const;
  // The reports to write now. Call it about once a second, but not while the last ones are being
  // written.
  std::vector<SatelliteDocument> take_due_reports(core::Instant now);

 private:
  // Allows a burst of uses, and then one for each interval.
  class Allowance {
   public:
    bool take(core::Instant now, core::Duration interval, int burst);

   private:
    std::optional<core::Instant> full_at_;
  };

  struct OwnLink {
    std::uint64_t generation = 0;
    LinkReport report{};
    std::optional<core::Instant> updated_at{};     // None: not since the start.
    std::optional<core::Instant> differs_since{};  // From the published report.
    Allowance good_news{};
  };

  bool is_due(OwnLink& link, const LinkReport& published, core::Instant now) const;

  const SatelliteDirectory& directory_;
  core::NodeId self_;
  core::Instant started_;
  std::set<core::NodeId> live_members_;
  std::map<std::string, OwnLink> links_;  // By name.
  Allowance batches_;
};

}
