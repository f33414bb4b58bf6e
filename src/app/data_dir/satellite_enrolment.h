#pragma once
// What makes a host a satellite: its key, and what a member has granted to that key. Both are in
// the private file `satellite` of the data directory. The node's own id and key play no part, so
// they may change. All functions block.

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "config/settings.h"
#include "core/notice.h"
#include "core/result.h"
#include "core/time.h"
#include "identity/node_key.h"
#include "store/salvage.h"
#include "wire/satellite_codec.h"

namespace starling::app {

struct SatelliteEnrolment {
  // For the next enrolment. It is stored first, so that a retry counts as the same host.
  std::optional<identity::NodeKey> next_key{};
  std::optional<identity::NodeKey> key{};  // None: the host is not enrolled.
  // The secret, and the newest grant. A copy of a satellite keeps the grant until it has enrolled.
  std::optional<wire::SatelliteAnswer> answer{};
  std::uint64_t invitation = 0;  // The id of the one that it has used.
  std::uint64_t configured = 0;  // The id of the one in `[peers] join` at that time; 0: none.
  std::string host_name{};       // The setting `name` at that time.
  // An address that has worked, although the grant does not list it. It is tried last, so that a
  // mistake in a scope's addresses can be corrected at the office.
  std::string spare_address{};
  bool is_new = false;      // The store may still be a member's, or that of an earlier enrolment.
  bool keeps_data = false;  // With `is_new`: this disk's write prefixes replace the members'.
  // The disk has come from another host with unsent writes. Only an operator knows under
  // which name they belong, so `[peers] join` does not enrol it.
  bool has_foreign_backlog = false;
};

// Empty if there is no file.
core::Result<SatelliteEnrolment> read_enrolment(const std::string& data_dir);
core::Result<void> write_enrolment(const std::string& data_dir,
                                   const SatelliteEnrolment& enrolment);
// For a member whose disk was copied: the copies must not share the key of a failed enrolment.
void discard_enrolment(const std::string& data_dir);

// After a salvage. The keys that a satellite has lost would otherwise be deleted on the members.
core::Result<void> stop_uploading_rows(ports::Store& store);

// Runs before the node exists, and replaces the store of a host that has just enrolled for the
// first time. A member that has left keeps the records of its scope, and nothing else. After a
// crash, call it again.
core::Result<void> convert_store(std::unique_ptr<store::RocksStore>& store,
                                 const store::RocksOptions& options, core::WallTime wall,
                                 const store::Progress& progress);

// Runs after convert_store(). Returns whether this host is a satellite, or its settings make it
// one. If so, it prepares the store and runs the host check. Fails if a satellite's invitation is
// configured on a host that has keys or other members, and has not left.
core::Result<bool> prepare_satellite(ports::Store& store, const config::Settings& settings,
                                     core::WallTime wall,
                                     const std::function<void(const core::Notice&)>& notice);

}
