#pragma once
// A simulated satellite: a host with the real node, and the part of the daemon that keeps it linked
// to one of its upstreams. It reports invalid messages, and has a book check its store.

#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "sim/host.h"
#include "sim/satellite_book.h"
#include "sim/satellite_link.h"
#include "sim/sibling_book.h"

namespace starling::sim {

class Satellite final : private Surroundings {
 public:
  struct Options {
    std::string name = "s0";
    std::vector<Host*> upstreams{};  // It tries them in turn.
    satellite::Scope scope{};
    Knobs knobs{};
    Line line{};
    std::shared_ptr<const core::ConflictRules> rules = conflict_rules();
    bool may_go_back = false;  // See SatelliteBook.
  };

  // The timeline and the upstreams must outlive this object.
  Satellite(Options options, Timeline& timeline, const Reporter& reporter, core::Prng prng);

  // Erases the disk, and takes the digest key of this member. The host must be down.
  void enrol(const Host& member);
  // These do nothing if the host is in that state already.
  void start();
  void kill() { host_.kill(); }
  void lose_power();
  // The host must be down.
  void put_image(const Host::Image& image);

  void set_online(bool is_online);
  // Its next link goes to the next upstream.
  void cut_link();
  // A link that has lost an upload ends when they pass again.
  void lose_uploads(bool loses);
  // Gives the scope a new version. The other upstreams hear of it `lag` later than the first one.
  void set_prefixes(std::vector<core::Bytes> prefixes, core::Duration lag = {});

  Host& host() { return host_; }
  const std::string& name() const { return options_.name; }
  const std::vector<Host*>& upstreams() const { return options_.upstreams; }
  std::uint64_t starts() const { return starts_; }
  // Whether it has resumed its uploads at several members, or at one under several ids.
  bool has_failed_over() const { return resumed_at_.size() > 1; }
  const Reporter& reporter() const { return reporter_; }  // It puts the name in front.
  const satellite::Scope& scope() const { return options_.scope; }
  const Line& line() const { return options_.line; }
  const SatelliteBook& book() const { return book_; }
  // Null unless a link works.
  const SatelliteLink* link() const { return link_ && !link_->is_cut() ? link_.get() : nullptr; }
  // The host must be up.
  satellite::MirrorStatus status() const { return host_.node().mirror()->status(); }
  // Whether it reports that, under the newest version of its scope.
  bool is_in_sync() const;

 private:
  void dial_later(core::Duration pause);
  void dial();
  void on_link_ended(const std::optional<std::string>& reason);
  void on_link_down(satellite::LinkId id, const std::optional<std::string>& reason);
  void tell_scope(std::size_t upstream);

  void on_batch(std::size_t, const ports::Batch& changes) override { book_.on_batch(changes); }
  void on_synced(std::size_t) override { book_.read_changes(); }
  void on_restart_process(std::size_t, const std::string& reason) override;
  void on_notice(std::size_t, const core::Notice& notice) override;
  // A satellite has no peers.
  void on_send(std::size_t, node::SendDatagram&&) override {}
  void on_send(std::size_t, core::NodeId, const node::Frame&, core::BytesView) override {}
  void on_dial(std::size_t, const node::Dial&) override {}
  void on_undial(std::size_t, const node::Undial&) override {}
  void on_beacon(std::size_t) override {}
  void on_drop_link(std::size_t, core::NodeId, const std::string&) override {}
  void on_metered(std::size_t, node::SetMetered) override {}
  void on_new_key(std::size_t) override {}
  void on_reply(std::size_t, node::ClientId, std::uint64_t, node::LocalReply&&) override {}
  void on_event(std::size_t, const node::Event&) override {}

  Options options_;
  Timeline& timeline_;
  Reporter reporter_;
  core::Prng prng_;
  Host host_;
  SatelliteBook book_{host_, options_.upstreams, reporter_, options_.may_go_back};
  std::vector<std::shared_ptr<const satellite::Scope>> scopes_;  // As each upstream knows it.
  std::shared_ptr<SatelliteLink> link_;
  std::size_t next_upstream_ = 0;
  std::set<core::NodeId> resumed_at_;
  std::uint64_t starts_ = 0;
  std::uint64_t enrolments_ = 0;
  bool is_dialling_ = false;
  bool is_online_ = true;
};

}
