#pragma once
// The satellites of a random run. Each has two upstreams, a scope, an application with local keys,
// perhaps a till that uploads, and one fault after another until the audit. Their faults are drawn
// as they happen, so they are not part of the plan. In a third of the runs, a hostile satellite
// attacks the members.
//
//   satellite_run.cc     scopes, faults and applications
//   satellite_audit.cc   compares the satellites with the members

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "sim/hostile_satellite.h"
#include "sim/satellite.h"
#include "sim/till.h"

namespace starling::sim {

// Compares the records of a satellite with those of a member. Any record that the member's horizon
// has passed counts as purged. Returns the first difference.
std::optional<std::string> what_differs(Satellite& satellite, Host& member);

class SatelliteRun {
 public:
  struct Options {
    std::size_t satellites = 0;
    std::uint64_t seed = 0;
    Knobs knobs{};
    std::vector<core::Bytes> shared_prefixes{};
    std::vector<core::Bytes> own_prefixes{};  // Each satellite starts with one of them.
    bool is_ordinary = true;                  // No host has an accident.
    // Clients of the members write large collections, large values, and bursts of small keys.
    bool writes_catalogue = false;
    std::optional<Till::Options> uploads{};
    std::vector<Host*> members{};  // The first one is a member at the end.
  };

  // The run begins immediately. `skip` makes time pass on all hosts, and must call on_skip().
  SatelliteRun(Options options, Timeline& timeline, Reporter reporter,
               std::function<void(core::Duration)> skip);

  void on_skip(core::Duration time);
  void close_catalogue() { options_.writes_catalogue = false; }
  // From now until the audit, the members get no uploads, so that they can come to rest.
  void hold_uploads();
  // Whether the members are equal, and no client writes.
  void set_quiet(bool is_quiet);
  // Ends all faults, and checks the satellites. The members must be equal. Returns statistics.
  std::string audit();
  std::uint64_t entries_checked() const;

 private:
  static constexpr core::Space local_database = 1;  // The members have keys in it, too.

  // What an upstream held when its change log ended at this position.
  struct Probe {
    satellite::LinkId link;
    const Host* upstream = nullptr;
    satellite::LogPosition position = 0;
    std::optional<Contents> records{};  // None: the probe has been judged.
  };
  struct Shop {
    std::unique_ptr<Satellite> satellite;
    core::Prng prng;
    std::unique_ptr<Till> till{};  // Null: it uploads nothing.
    std::function<void()> end_fault{};
    std::set<core::Bytes> own_keys{};  // Acknowledged as durable, and never deleted.
    std::uint64_t local_calls = 0;
    Probe probe{};
    bool has_rotten = false;
  };

  // satellite_run.cc
  void add_shop(std::size_t number);
  void enrol(Shop& shop);
  void suffer_later(Shop& shop);
  std::function<void()> begin_fault(Shop& shop);
  std::function<void()> begin_clock_fault(Shop& shop);
  std::function<void()> begin_image_fault(Shop& shop);
  void replace_disk(Shop& shop);
  void change_scope(Shop& shop);
  void rot(Shop& shop);
  void use_local_keys(Shop& shop);
  void write_catalogue();
  // satellite_audit.cc
  void look_later(Shop& shop);
  void check_probe(Shop& shop);
  void compare_reads(Shop& shop, Invariant invariant, std::function<void()> done = [] {});
  bool has_news_of_quiet(Shop& shop) const;
  bool await(core::Duration timeout, const std::function<bool(Shop&)>& holds);
  void heal();
  void wait_out_leads();
  bool await_sync();
  void check_reads();
  bool check_records();
  void check_store(Shop& shop);
  void check_rest();

  Options options_;
  Timeline& timeline_;
  Reporter reporter_;
  std::function<void(core::Duration)> skip_;
  core::Prng prng_;
  std::deque<Shop> shops_;
  std::optional<HostileSatellite> hostile_;
  std::optional<core::Instant> quiet_since_;
  bool is_healed_ = false;
  std::uint64_t faults_ = 0;
  std::uint64_t reports_checked_ = 0;
};

}
