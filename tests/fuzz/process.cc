#include "fuzz/process.h"

#include <algorithm>
#include <type_traits>
#include <utility>

#include "fuzz/fuzzers.h"
#include "fuzz/input.h"
#include "resp/dispatch/parts.h"
#include "store/fetch_many.h"
#include "support/invariants.h"

namespace starling::fuzz {
namespace {

// Host 3 has neither a cache nor a sketch, so that both ways to read and to repair are used.
node::NodeOptions options_of(core::NodeId id, const resp::RespSettings& settings, Kind kind) {
  node::NodeOptions options;
  options.id = id;
  options.name = name_of_host(id);
  options.address = address_of_host(id);
  options.cluster_secret = "a secret of the fuzzer";
  options.is_satellite = kind == Kind::satellite;
  options.recent_records_bytes = id.value == 3 ? 0 : 64 * 1024;
  options.sketch_cells = id.value == 3 ? 0 : 64;
  options.horizon_step_seconds = 2;
  options.window = stability::no_window;
  // Real time must not change a run, so either each slow call uses up its turn, or none does.
  const bool takes_turns = id.value == 3 && settings.part_bytes < resp::limits::part_bytes;
  options.call_time_per_turn = takes_turns ? core::Duration{} : core::Duration::max();
  return options;
}

}

std::string name_of_host(core::NodeId id) { return "n" + std::to_string(id.value); }
std::string address_of_host(core::NodeId id) { return "host-" + std::to_string(id.value) + ":1"; }

Process::Process(ports::Store& store, const app::Identity& identity, const core::Now& now,
                 const resp::RespSettings& settings, Kind kind)
    : id{identity.id},
      kind_{kind},
      store_{store},
      now_{now},
      service_{settings, *this, *this},
      node_{options_of(id, settings, kind), identity.persisted, store, core::Prng{id.value}} {
  service_.dice = core::Prng{id.value};
  service_.on_reply = [this](node::ClientId client, std::uint64_t ticket, node::LocalReply reply) {
    if (auto* connection = connection_of(client)) connection->on_reply(ticket, std::move(reply));
  };
  node_.resume_split_call([this](core::BytesView plan) {
    has_split_call = true;
    return resp::body_of_parts(service_, plan);
  });
  node_.start(now_);
}

resp::Connection* Process::connection_of(node::ClientId client) {
  for (const auto& [connection, heard] : clients_) {
    if (connection && connection->session().id == client) return connection.get();
  }
  return nullptr;
}

void Process::send(std::size_t client, core::BytesView bytes) {
  auto& connection = clients_[client].connection;
  if (connection && (connection->is_finished() || connection->is_overflowing())) disconnect(client);
  if (!connection) {
    const auto via = client == 2 ? resp::Via::unix_socket : resp::Via::tcp;
    connection = std::make_unique<resp::Connection>(service_, via, "127.0.0.1:2", "127.0.0.1:1");
  }
  connection->receive(bytes);
}

void Process::disconnect(std::size_t client) {
  const auto& [connection, heard] = clients_[client];
  if (!connection) return;
  const node::LocalCancel cancel{connection->session().id};
  const bool is_waiting = connection->has_calls_out();
  if (!is_waiting) count_replies(heard);
  clients_[client] = {};
  if (is_waiting) deliver(cancel);
}

template <typename Effect>
void Process::perform(Effect& effect) {
  if constexpr (std::is_same_v<Effect, node::WriteBatch>) {
    if (checks_key_metadata) testing::check_key_metadata(effect.changes);
    for (const auto& [name, value] : effect.changes.meta) {
      if (name == ports::Meta::split_call) has_split_call = !value.empty();
    }
    store_.write_blocking(effect.changes).value();
    from_store_.emplace_back(node::Written{effect.batch});
  } else if constexpr (std::is_same_v<Effect, node::SyncStore>) {
    store_.sync().value();
    from_store_.emplace_back(node::Synced{effect.sync});
  } else if constexpr (std::is_same_v<Effect, node::FetchRecords>) {
    auto found = store::fetch_many(store_, effect.keys, effect.want);
    from_store_.emplace_back(replica::answer_to(std::move(effect), std::move(found)).value());
  } else if constexpr (requires { effect.read(*store_.snapshot()); }) {
    auto found = effect.read(*store_.snapshot());
    from_store_.emplace_back(replica::answer_to(std::move(effect), std::move(found)).value());
  } else if constexpr (std::is_same_v<Effect, node::SendFrame>) {
    frames.push_back(std::move(effect));
  } else if constexpr (std::is_same_v<Effect, node::SendDatagram>) {
    datagrams.push_back(std::move(effect));
  } else if constexpr (std::is_same_v<Effect, node::DropLink>) {
    dropped_links.push_back(std::move(effect));
  } else if constexpr (std::is_same_v<Effect, node::SendOnSatelliteLink>) {
    satellite_messages.push_back(std::move(effect));
  } else if constexpr (std::is_same_v<Effect, node::DropSatelliteLink>) {
    dropped_satellite_links.push_back(std::move(effect));
  } else if constexpr (std::is_same_v<Effect, node::RestartProcess>) {
    trace("restart", effect.reason);
    wants_restart = true;
  } else if constexpr (std::is_same_v<Effect, node::Reply>) {
    effect.answer(std::move(effect.reply));
  } else if constexpr (std::is_same_v<Effect, node::AnswersDue>) {
    auto& reached = service_.due(effect.ack);
    reached = std::max(reached, effect.turn);
  } else if constexpr (std::is_same_v<Effect, node::KeysChanged>) {
    service_.key_events.on_changed(effect);
    service_.waiters.on_changed(effect);
  } else if constexpr (std::is_same_v<Effect, core::Notice>) {
    trace(name_of_host(id), effect.text);
  }
}

bool Process::run_turn() {
  const bool takes_answer = !is_disk_stalled && !from_store_.empty();
  if (takes_answer) {
    deliver(std::move(from_store_.front()));
    from_store_.pop_front();
  }
  const bool has_served = serve_clients();
  auto effects = node_.end_turn(now_);
  for (auto& effect : effects) std::visit([this](auto& one) { perform(one); }, effect);
  node_.check_invariants();
  return takes_answer || has_served || !effects.empty();
}

bool Process::serve_clients() {
  for (const auto& answer : std::exchange(unsupported_, {})) {
    answer(node::AdminResult{false, "this needs the daemon"});
  }
  service_.turn_shares.begin_turn(1);
  service_.report_interest();
  auto& subscriptions = service_.subscriptions;
  service_.release_publications();
  bool has_served = subscriptions.has_messages();
  if (has_served) {
    subscriptions.deliver(
        {.protocol_of = [this](node::ClientId to) { return connection_of(to)->session().protocol; },
         .push = [this](node::ClientId to, core::BytesView text) { connection_of(to)->push(text); },
         .lose = [this](node::ClientId to) { connection_of(to)->finish(); }});
  }
  service_.waiters.on_time(now_.instant);
  has_served |= service_.waiters.has_due();
  while (service_.waiters.has_due()) connection_of(service_.waiters.take_due())->serve_waiter();
  for (auto& [connection, heard] : clients_) {
    if (!connection) continue;
    const auto output = connection->take_output();
    if (!output.empty()) trace("reply", output);
    heard += output;
    connection->set_undelivered(0);
    if (!connection->can_resume()) continue;
    connection->resume();
    has_served = true;
  }
  return has_served;
}

}
