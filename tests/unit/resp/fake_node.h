#pragma once
// A fake node for tests of the Redis protocol, and a client without a socket. The node keeps its
// records in a map; the test sets its clock and decides when it answers.

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "resp/connection.h"
#include "resp/dispatch/service.h"

namespace starling::resp::testing {

inline constexpr std::uint64_t noon_ms = 1'800'000'000'000;

class FakeNode final : public node::RecordAccess {
 public:
  FakeNode();
  ~FakeNode();

  // ---- set by the test: its clock, and how it answers
  std::uint64_t now = noon_ms;
  std::uint64_t lead_ms = 0;  // How far `now` is ahead of the wall clock.
  std::uint64_t date_lead_ms = 0;
  std::optional<node::Refusal> refuses;
  bool refuses_only_growth = false;  // Of these, only changes that need disk space.
  bool reads_immediately = false;
  bool runs_now = false;
  bool is_loading = false;
  bool has_caught_up = true;
  bool has_little_space = false;
  std::uint64_t turn = 1;      // In which calls run immediately.
  std::set<core::Bytes> cold;  // Encoded keys whose reads wait for thaw().
  std::uint64_t amount = 0;    // Of a refusal.
  node::Status status;
  // For a satellite, which also needs Service::is_satellite.
  bool is_satellite = false;
  std::optional<satellite::Scope> scope;
  std::set<core::Bytes> loading_prefixes;
  std::set<core::Bytes> expired_early;  // Encoded keys that a scan lists without a type.
  reports::Daemon daemon;
  std::vector<node::LocalReply> comparison;  // The replies to a LocalCompare.
  node::LocalReply why = node::WhyReport{};  // The reply to a LocalWhy; the key is added.

  // ---- calls that it has received, and further replies
  std::vector<std::pair<node::OnReply, node::LocalReply>> answers;  // Not delivered yet.
  std::size_t writes = 0;
  std::size_t amendments = 0;
  std::size_t calls = 0;
  std::vector<core::Bytes> keys_ahead;  // Of the last LocalCall.
  std::vector<core::Bytes> expected;    // Keys that were announced, see node::Node::prefetch.
  std::uint64_t scanned_from = 0;       // The cursor of the last LocalScan.
  std::size_t runs = 0;                 // Calls that ran immediately.
  node::Ack last_ack = node::Ack::fast;
  std::vector<node::LocalAdmin::Act> acts;
  bool obeys = true;  // Whether JOIN, FORGET and BACKUP succeed.
  node::AdminResult::Code admin_code{};
  bool is_behind = false;                // Until ADOPT.
  std::deque<node::LocalReply> rescues;  // The reply to each LocalRescue, in order.
  std::vector<node::LocalRescue> rescued;
  std::deque<node::LocalReply> verifies;  // The reply to each LocalVerify, in order.
  std::vector<node::LocalVerify> verified;
  node::LocalReply past = node::PastPage{node::PastPage::RefusalReason::history_off};
  std::vector<node::LocalPast> asked_past;
  policy::Documents documents;
  std::deque<node::LocalReply> journal;  // The reply to each LocalConflicts, in order.
  std::vector<node::LocalConflicts> asked_conflicts;
  diff::Query compared;
  std::string compared_from;
  std::vector<node::LocalWait> waits;
  std::vector<node::LocalAwait> awaits;
  node::Awaited awaited;  // The reply to each of them.
  std::vector<node::Publish> published;
  node::Listen listens;

  void thaw();

  void put_user(core::BytesView key, core::BytesView value, std::uint64_t expiry_ms = 0);
  std::optional<std::string> value_of(core::BytesView key);

  // ---- node::RecordAccess
  bool add_key(core::BytesView key) override;
  bool has_cache_misses() const override { return !missed_keys_.empty(); }
  std::optional<node::Refused> refusal(bool needs_space) const override;
  const core::Record* get(core::BytesView key) override;
  replica::KeyWatch watch(core::BytesView) override { return {}; }
  core::Stamp last_change(core::BytesView key) override;
  core::Bytes take_value(core::BytesView key) override { return get(key)->value; }
  core::Bytes take_spare_buffer() override { return {}; }
  void put(core::BytesView key, core::Bytes value, std::uint64_t expiry_ms) override;
  bool amend(core::BytesView key, std::uint64_t expiry_ms) override;
  bool erase(core::BytesView key) override;
  bool runs_once() const override { return runs_once_; }
  void note_time(core::Duration) override {}
  void keep_answer() override {}
  void postpone() override { is_postponed_ = true; }
  node::KeyState describe(core::BytesView key) override;
  bool is_plain(core::BytesView) const override { return true; }
  node::Collection& collection(core::BytesView key) override;
  std::optional<node::KeyPage> list_keys(const node::KeyQuery&) override {
    return node::KeyPage{.has_too_many = true};
  }
  std::uint64_t rows_used() const override { return 0; }
  bool spend(std::uint64_t) override { return true; }
  void split(core::FunctionRef<node::SplitPlan()>) override {}
  bool reserve_space_for_job() override { return !has_little_space; }
  bool has_rescued_pops() const override { return false; }
  void drop() override { is_dropped_ = true; }
  std::size_t bytes_to_write() const override { return bytes_; }
  std::uint64_t live_records(core::Space database) const override;
  std::uint64_t now_ms() const override { return now; }
  stability::NodeTime node_time() const override {
    return {static_cast<std::int64_t>(now), static_cast<std::int64_t>(now - date_lead_ms)};
  }

 private:
  friend class FakeWorld;

  void on_event(node::Event event);
  void on_call(node::LocalCall call);
  void on_scan(const node::LocalScan& scan);
  void run(node::LocalCall call);
  std::optional<node::Ran> run_immediately(node::LocalCall& call, bool& is_cold);
  // Runs the body, and takes its changes back if it has dropped them.
  void run_whole(node::LocalCall& call, core::Bytes& bytes);
  void remember(core::BytesView key);
  void say(node::OnReply to, std::string text);

  std::map<core::Bytes, core::Record, std::less<>> records_;
  std::map<core::Bytes, core::Stamp, std::less<>> deletes_;
  std::vector<node::LocalCall> blocked_by_;
  std::uint64_t stamps_ = 0;
  bool has_met_cold_ = false;
  // What the running body has changed, with the records from before.
  std::vector<std::pair<core::Bytes, std::optional<core::Record>>> before_;
  bool is_dropped_ = false;
  bool is_postponed_ = false;
  bool runs_once_ = true;
  std::set<core::Bytes> missed_keys_;  // Cold keys that the running body wanted to add.
  std::size_t bytes_ = 0;              // Written by the running body.
};

// Connects a service to a fake node.
class FakeWorld : public World, public Administration {
 public:
  explicit FakeWorld(FakeNode& node) : node_{node} {}

  void submit(node::Event event) override { node_.on_event(std::move(event)); }
  void prefetch(core::BytesView key, crdt::Type, core::BytesView) override {
    node_.expected.emplace_back(key);
  }
  std::optional<node::Ran> run(node::LocalCall& call) override;
  bool is_loading() const override { return node_.is_loading; }
  bool has_caught_up() const override { return node_.has_caught_up; }
  bool is_satellite() const override { return node_.is_satellite; }
  const satellite::Scope* scope() const override { return node_.scope ? &*node_.scope : nullptr; }
  satellite::Access access_to(core::Space database, core::BytesView key) const override;
  core::Now now() const override;
  node::Status status() const override { return node_.status; }
  reports::Measurements measure() const override { return {node_.status, node_.daemon}; }
  const policy::Documents& documents() const override { return node_.documents; }

  // The answer describes the request.
  void carry_out(const node::ReplyTo& reply_to, const AdminRequest& request) override;
  std::string show(View view) override;
  core::Result<void> load_users() override { return {}; }

 private:
  FakeNode& node_;
};

// A server without sockets, and one client of it.
class FakeServer {
 public:
  explicit FakeServer(RespSettings settings = {}, Via via = Via::tcp);
  ~FakeServer();

  // Sends raw bytes and returns all replies that are possible now.
  std::string say(core::BytesView bytes);
  std::string hear();
  // Sends one command, whose arguments are separated by spaces.
  std::string ask(const std::string& line) { return say(encode(words_of(line))); }
  std::string ask_words(const std::vector<std::string>& words) { return say(encode(words)); }

  static std::vector<std::string> words_of(const std::string& line);
  static std::string encode(const std::vector<std::string>& words);

  FakeNode node;
  FakeWorld world{node};
  Service service;
  std::unique_ptr<Connection> client;
  std::size_t lost = 0;  // Times that the client was to be disconnected.

 private:
  std::string heard_;
};

std::string bulk(core::BytesView bytes);

}
