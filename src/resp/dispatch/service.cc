#include "resp/dispatch/service.h"

#include <algorithm>
#include <utility>

#include "core/assert.h"
#include "core/little_endian.h"
#include "identity/node_key.h"
#include "resp/dispatch/command.h"
#include "resp/dispatch/command_table.h"
#include "resp/limits.h"
#include "resp/lua/script_engine.h"

namespace starling::resp {

Service::Service(RespSettings settings_, World& world_, Administration& administration_)
    : settings{std::move(settings_)},
      world{world_},
      administration{administration_},
      dice{core::from_little_endian(identity::random_bytes(8))},
      commands(command_table().size()) {}

Service::~Service() = default;

void Service::release_publications() {
  subscriptions.release([this](node::Event event) { world.submit(std::move(event)); });
}

void Service::report_interest() {
  const node::Listen wanted{.to_publications = !subscriptions.is_empty(),
                            .to_changes = key_events.is_on(),
                            .to_touched = tracking.clients() > 0 || waiters.is_listening()};
  if (wanted == told_) return;
  told_ = wanted;
  world.submit(wanted);
}

void Service::note_unsupported(const Arguments& arguments) {
  const auto* const known = find_command(arguments[0]);
  auto name = arguments[0].substr(0, std::min<std::size_t>(arguments[0].find('|'), 32));
  if (known && known->has(flag_container) && known->exists_with(settings) && arguments.size() > 1)
    name += "|" + arguments[1].substr(0, 32);
  clients.unsupported.note(name, world.now().instant);
}

// A claim counts only if it fits once the present answers are delivered. Otherwise it may need
// memory that the later commands free only by running.
std::size_t Service::first_claim_before(node::ClientId client) const {
  STARLING_ASSERT(answer_bytes <= buffered_bytes);
  const auto budget = settings.budget();
  const auto lasting = buffered_bytes - answer_bytes + subscriptions.waiting_bytes();
  for (const auto& one : claims_) {
    if (one.client == client) break;
    if (lasting + one.bytes + budget.small_commands() <= budget.total) return one.bytes;
  }
  return 0;
}

bool Service::has_memory_for_answer(node::ClientId client, std::size_t bytes) const {
  return has_memory(bytes + bytes_claimed(client) + settings.budget().small_commands());
}

void Service::claim(node::ClientId client, std::size_t bytes) {
  const auto at = std::ranges::find(claims_, client, &Claim::client);
  if (at == claims_.end()) return claims_.push_back({client, bytes});
  at->bytes = bytes;
}

void Service::drop_claim(node::ClientId client) {
  const auto at = std::ranges::find(claims_, client, &Claim::client);
  if (at == claims_.end()) return;
  claims_.erase(at);
  if (!claims_.empty()) awaited_bytes = 1;  // The node must ask again for the calls behind it.
}

bool Service::await_answer(node::ClientId client, std::size_t bytes) {
  const auto claimed = bytes > limits::client_free_bytes ? bytes_claimed(client) : 0;
  if (reserve_answer(client, bytes, claimed)) {
    drop_claim(client);
    return true;
  }
  const auto wanted = std::min(bytes, settings.budget().one_client());
  claim(client, wanted);
  const auto needed = wanted + settings.budget().small_commands();
  if (claimed == 0 && (awaited_bytes == 0 || needed < awaited_bytes)) awaited_bytes = needed;
  return false;
}

bool Service::reserve_answer(node::ClientId client, std::size_t bytes, std::size_t spared) {
  // A value that is larger than the whole budget is read when little else is held.
  const auto wanted = std::min(bytes, settings.budget().one_client());
  const auto at = sessions.find(client);
  if (at == sessions.end()) return true;  // The client has left, and the call will be cancelled.
  auto& session = *at->second;
  if (session.reserved_bytes >= wanted) return true;
  // Clients that keep what is too little could wait for each other for ever.
  set_reserved(session, 0);
  if (!has_memory(wanted + spared + settings.budget().small_commands())) return false;
  set_reserved(session, wanted);
  return true;
}

void Service::set_reserved(Session& session, std::size_t bytes) {
  const auto before = std::exchange(session.reserved_bytes, bytes);
  for (auto* sum : {&session.held_bytes, &session.answer_bytes, &buffered_bytes, &answer_bytes}) {
    *sum = *sum - before + bytes;
  }
}

bool Service::holds_answer(node::ClientId client, std::size_t bytes) {
  const auto at = sessions.find(client);
  const auto held = at == sessions.end() ? bytes : at->second->held_bytes;
  return bytes <= held + limits::output_soft_bytes || reserve_answer(client, bytes);
}

ScriptEngine& Service::scripts() {
  if (!scripts_) {
    scripts_ = std::make_unique<ScriptEngine>(settings.script_steps, settings.script_bytes_max());
  }
  return *scripts_;
}

CommandStatistics& Service::statistics_of(const Command& command) {
  return commands[command.index];
}

std::size_t Service::scripts_kept() const { return scripts_ ? scripts_->size() : 0; }

}
