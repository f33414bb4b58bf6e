#pragma once
// One run of a daemon, without sockets and threads: a real Node on the simulator's store, with real
// connections of clients. It starts from its store as the daemon does.

#include <array>
#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "app/data_dir/identity.h"
#include "node/node.h"
#include "resp/connection.h"

namespace starling::fuzz {

std::string name_of_host(core::NodeId id);
std::string address_of_host(core::NodeId id);

enum class Kind { member, satellite };

class Process final : resp::World, resp::Administration {
 public:
  static constexpr std::size_t clients = 3;

  // `store` and `now` outlive the process.
  Process(ports::Store& store, const app::Identity& identity, const core::Now& now,
          const resp::RespSettings& settings, Kind kind = Kind::member);

  void deliver(node::Event event) { node_.handle(std::move(event), now_); }
  // Connects first if necessary.
  void send(std::size_t client, core::BytesView bytes);
  void disconnect(std::size_t client);
  // Runs one turn of the event loop. False: there was nothing to do.
  bool run_turn();
  // Everything that the client has received on its present connection.
  const std::string& heard_by(std::size_t client) const { return clients_[client].heard; }
  node::Status status() const override { return node_.status(now_); }
  bool has_forgotten(core::NodeId peer) const {
    return node_.trust_of(peer, {}) == node::PeerTrust::forgotten;
  }

  const core::NodeId id;
  bool is_disk_stalled = false;  // The answers of the store wait.
  bool has_split_call = false;   // The store has the plan of one.
  bool wants_restart = false;
  bool checks_key_metadata = true;
  std::vector<node::SendFrame> frames;
  std::vector<node::SendDatagram> datagrams;
  std::vector<node::DropLink> dropped_links;
  std::vector<node::SendOnSatelliteLink> satellite_messages;
  std::vector<node::DropSatelliteLink> dropped_satellite_links;

 private:
  struct Client {
    std::unique_ptr<resp::Connection> connection;
    std::string heard;
  };

  void submit(node::Event event) override { deliver(std::move(event)); }
  void prefetch(core::BytesView key, crdt::Type type, core::BytesView name) override {
    node_.prefetch(key, type, name);
  }
  std::optional<node::Ran> run(node::LocalCall& call) override { return node_.run(call, now_); }
  bool is_loading() const override { return false; }
  bool has_caught_up() const override { return true; }
  bool is_satellite() const override { return kind_ == Kind::satellite; }
  const satellite::Scope* scope() const override { return node_.mirror()->scope().get(); }
  satellite::Access access_to(core::Space database, core::BytesView user_key) const override {
    return node_.access_to(database, user_key);
  }
  core::Now now() const override { return now_; }
  reports::Measurements measure() const override { return {status(), {}}; }
  const policy::Documents& documents() const override { return documents_; }
  void carry_out(const node::ReplyTo& reply_to, const resp::AdminRequest&) override {
    unsupported_.push_back(reply_to.answer);
  }
  std::string show(View) override { return "{}"; }
  core::Result<void> load_users() override { return {}; }

  resp::Connection* connection_of(node::ClientId client);
  bool serve_clients();
  template <typename Effect>
  void perform(Effect& effect);

  const Kind kind_;
  ports::Store& store_;
  const core::Now& now_;
  policy::Documents documents_;
  resp::Service service_;
  mutable node::Node node_;  // Its status() is not const.
  std::array<Client, clients> clients_;
  std::deque<node::Event> from_store_;
  std::vector<node::OnReply> unsupported_;  // Requests that only app/ can carry out.
};

}
