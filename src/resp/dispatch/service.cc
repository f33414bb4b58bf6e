#include "resp/dispatch/service.h"

#include <algorithm>
#include <utility>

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

bool Service::reserve_answer(node::ClientId client, std::size_t bytes) {
  // A value that is larger than the whole budget is read when little else is held.
  const auto reserved = std::min(bytes, settings.buffer_bytes_max / 4 * 3);
  const auto at = sessions.find(client);
  if (at == sessions.end()) return true;  // The client has left, and the call will be cancelled.
  auto& session = *at->second;
  if (session.reserved_bytes >= reserved) return true;
  // Clients that keep what is too little could wait for each other for ever.
  const auto before = std::exchange(session.reserved_bytes, 0);
  session.held_bytes -= before;
  buffered_bytes -= before;
  if (!has_room_for_answer(reserved)) {
    const auto needed = reserved + settings.buffer_bytes_max / 8;
    if (awaited_bytes == 0 || needed < awaited_bytes) awaited_bytes = needed;
    return false;
  }
  session.reserved_bytes = reserved;
  session.held_bytes += reserved;
  buffered_bytes += reserved;
  return true;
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
