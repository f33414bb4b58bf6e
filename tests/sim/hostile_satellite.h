#pragma once
// A stolen satellite with a modified daemon. It is admitted, and has learned the names of all keys.
// Most of its requests are valid or nearly so: their keys and ranges lie at the edges of its scope,
// or just beyond them. Its links check every reply, and it looks for its own values in keys that
// it does not own.

#include <cstdint>
#include <memory>
#include <vector>

#include "core/prng.h"
#include "sim/satellite_link.h"

namespace starling::sim {

class HostileSatellite {
 public:
  // It attacks from now on. The timeline and the members must outlive this object.
  HostileSatellite(std::vector<Host*> members, satellite::Scope scope, Timeline& timeline,
                   Reporter reporter, core::Prng prng);

  void stop();
  void lose_uploads() { line_.loses_uploads = true; }

  std::uint64_t replies_with_records() const { return replies_with_records_; }
  std::uint64_t uploads_stored() const { return uploads_stored_; }
  std::uint64_t links_dropped() const { return links_dropped_; }

 private:
  void act();
  void connect();
  void on_reply(const satellite::Reply& reply);
  satellite::Request some_request();
  satellite::Request some_request_about_uploads();
  satellite::StreamEntries some_entries();
  satellite::KeyRows some_rows();
  satellite::CheckRows some_check();
  core::Bytes some_own_key();
  void look_for_traces(Host& member) const;
  satellite::Match some_match();
  satellite::Poll some_poll();
  core::Bytes some_key();
  core::Range some_range();
  core::Bytes changed(core::Bytes bytes);
  std::uint64_t some_number();

  std::vector<Host*> members_;
  std::shared_ptr<const satellite::Scope> scope_;
  Timeline& timeline_;
  Reporter reporter_;
  core::Prng prng_;
  Line line_;
  std::shared_ptr<SatelliteLink> link_;
  std::vector<core::Bytes> inside_;  // The keys of a member's records.
  std::vector<core::Bytes> outside_;
  satellite::LogPosition position_ = 0;
  bool is_waiting_ = false;
  bool has_resumed_ = false;
  std::uint64_t upload_number_ = 0;
  std::uint64_t uploads_stored_ = 0;
  bool is_stopped_ = false;
  std::uint64_t replies_with_records_ = 0;
  std::uint64_t links_dropped_ = 0;
};

}
