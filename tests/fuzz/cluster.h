#pragma once
// Up to three hosts on a network without delay, driven by the lines of an input. Time passes only
// when a line says so. README.md lists the lines.

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <utility>

#include "fuzz/input.h"
#include "fuzz/process.h"
#include "support/memory_store.h"

namespace starling::fuzz {

struct Host {
  store::Disk disk{core::Prng{1}};
  store::MemoryStore store{disk};
  std::unique_ptr<Process> process;  // Null: stopped.
  std::uint64_t starts = 0;
  bool is_partitioned = false;
  // An entry was changed in a way that no checksum shows, so its key metadata may be inconsistent.
  bool has_forged_entry = false;
};

class Cluster {
 public:
  // Has one host, unless one of `lines` is "!cluster HOSTS MEMBERS".
  explicit Cluster(std::span<const Line> lines, resp::RespSettings settings = {},
                   Kind kind = Kind::member);

  void run(const Line& line);
  // Runs turns and carries messages until nothing is left to do at the present time.
  void settle();
  // Advances the clocks in one step. A split call runs one part.
  void pass(std::uint64_t ms);
  void stop(Host& host);
  void start(Host& host);
  // Delivers the frame through the codec. False: the codec has refused it.
  bool carry(core::NodeId from, core::NodeId to, const node::Frame& frame);

  // Disconnects all clients, and ends partitions, stalls and freezes. Lets split calls finish.
  void heal();
  // Runs STARLING VERIFY on every host. Returns the first reply that reports damage.
  std::optional<std::string> find_damage(bool repairs = false);
  void expect_convergence();

  Host& selected() { return hosts_[selected_]; }
  core::Now now() const { return now_; }

  // Sees every frame before it is encoded. Returns whether it has changed the frame.
  std::function<bool(core::NodeId from, node::Frame&)> intercept;

 private:
  Process* process_of(core::NodeId id);
  void link_all();
  void unlink(core::NodeId a, core::NodeId b);
  void unlink(Host& host);
  bool carry_messages(Process& from);
  // None: the process has ended meanwhile.
  std::optional<std::string> ask(Host& host, const Line& command);
  void run_on_process(Process& process, const Line& line);

  resp::RespSettings settings_;
  Kind kind_;
  core::Now now_{core::Instant{std::chrono::hours{12}}, {1'800'000'000'000}};
  std::deque<Host> hosts_;
  std::set<std::pair<core::NodeId, core::NodeId>> links_;  // Has each link in both directions.
  bool has_lost_member_ = false;
  std::uint64_t next_id_ = 20;
  std::size_t selected_ = 0;
  std::size_t client_ = 0;
};

}
