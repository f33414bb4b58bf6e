#pragma once
// Runs comparisons between two nodes (diff/README.md) on behalf of clients and peers. Also answers
// or relays requests from comparisons that run elsewhere. Results are pulled one page at a time.
//
//   application ─LocalCompare──▶ this node, A ═questions═▶ B
//   application ─LocalCompare──▶ this node ─Run─▶ A ═questions═▶ B
//               ◀─Page─────────            ◀─Page─
//
// A satellite is always A, and B is its upstream.

#include <cstddef>
#include <cstdint>
#include <list>
#include <optional>
#include <string>

#include "core/prng.h"
#include "node/inspect/diff_channel.h"
#include "node/inspect/diff_host.h"
#include "satellite/mirror.h"

namespace starling::node {

class Compares {
 public:
  // All references outlive this, and so does `mirror`, which is null on a member.
  Compares(Shared& shared, const membership::Membership& members, Neighbours& neighbours,
           Surveys& surveys, satellite::Mirror* mirror, core::Prng prng);
  ~Compares();

  void on_compare(LocalCompare call);
  void on_client_gone(ClientId client);

  // On an error nothing has changed, and the caller drops the link.
  core::Result<void> on_message(core::NodeId link, diff::Message message);
  void on_link(core::NodeId peer, LinkChange change);

  std::optional<core::Instant> next_deadline() const;
  // Advances all comparisons and delivers any pages that are due.
  void end_turn();

 private:
  struct Side {
    core::NodeId id;
    std::string name;
    membership::Address address;
  };
  // The return address for a request from another node.
  struct Requester {
    core::NodeId link{};
    core::NodeId id{};
    std::uint64_t number = 0;
  };
  struct Job;

  // Finds a node by name, id or address. The error message is suitable for users.
  core::Result<Side> find(const std::string& called) const;
  core::Result<Side> find_upstream(const LocalCompare& call) const;
  // `relay`: see DiffChannel.
  core::Result<Job*> open(const core::Result<Side>& a, const core::Result<Side>& b,
                          diff::Query query, core::NodeId relay);
  template <typename Predicate>
  void close_if(Predicate is_meant);
  void on_run(const Requester& requester, diff::Run run);
  void answer(const Requester& requester, diff::Body body);
  void advance(Job& job);
  void hand_out(Job& job);

  Shared& shared_;
  satellite::Mirror* const mirror_;
  DiffHost host_;
  core::Prng prng_;
  std::uint64_t numbers_;  // Starts at random: a relay may deliver replies from before a restart.
  DiffChannel::Parts parts_;
  std::list<Job> jobs_;
  std::size_t answering_ = 0;  // Requests from other nodes that are waiting for the store.
};

}
