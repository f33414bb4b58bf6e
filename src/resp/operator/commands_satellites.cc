// STARLING SATELLITES: a member's scopes, invitations and satellites.

#include <chrono>
#include <optional>

#include "identity/satellite_invitation.h"
#include "resp/dispatch/commands.h"
#include "resp/operator/text_operation.h"
#include "resp/protocol/argument_reader.h"

namespace starling::resp::commands {
namespace {

constexpr auto satellites_usage =
    "ERR usage: STARLING SATELLITES LIST [scope], SCOPES, INVITATIONS, PROGRESS scope [position], "
    "SETSCOPE scope [READ prefix]... [SEND stream]... [WRITE prefix]... [KEEP s] [RATE bytes] [DB "
    "n] [LOCALDB n]... [UPSTREAM address]... [FORGETAFTER s], INVITE scope [NAME name] [SECONDS s "
    "| FOREVER], REVOKE id, MOVE name scope, or REMOVE name [EXPEL]";

constexpr std::uint64_t satellite_seconds_max = 3650ULL * 24 * 60 * 60;

// Replies quote a name, and a misplaced argument may be an invitation.
std::string read_satellite_name(ArgumentReader& in) {
  const auto& name = in.next();
  in.require(satellite::is_name(name),
             "ERR the name of a scope or satellite must have 1 to 63 characters of a-z, 0-9 and -");
  return name;
}

void read_scope_options(ArgumentReader& in, policy::ScopeDocument& scope) {
  const auto database = [&] {
    return static_cast<core::Space>(in.number(0, core::databases - 1, texts::no_database));
  };
  while (in.has_more()) {
    if (in.accept("read")) {
      scope.read.emplace_back(in.key());
    } else if (in.accept("send")) {
      scope.send.emplace_back(in.key());
    } else if (in.accept("write")) {
      scope.write.emplace_back(in.key());
    } else if (in.accept("keep")) {
      scope.keep_ms =
          1000 * in.number(0, satellite_seconds_max, "ERR entries can be kept for up to 3650 days");
    } else if (in.accept("rate")) {
      scope.bytes_per_day = in.number(0);
    } else if (in.accept("db")) {
      scope.database = database();
    } else if (in.accept("localdb")) {
      scope.local_databases.set(database());
    } else if (in.accept("forgetafter")) {
      scope.forget_after_ms =
          1000 * in.number(60, satellite_seconds_max,
                           "ERR satellites can be forgotten after 1 minute to 3650 days");
    } else {
      in.require(in.accept("upstream"));
      scope.addresses.push_back(in.next());
    }
  }
}

void read_invitation_options(ArgumentReader& in, SatelliteOrder& order) {
  while (in.has_more()) {
    if (in.accept("name")) {
      order.name = read_satellite_name(in);
    } else if (in.accept("seconds")) {
      order.valid_for = std::chrono::seconds{in.number(1, satellite_seconds_max)};
    } else {
      in.require(in.accept("forever"));
      order.valid_for.reset();
    }
  }
}

// Its id, or the whole invitation.
std::uint64_t read_invitation_id(ArgumentReader& in) {
  const auto& word = in.next();
  const auto whole = identity::SatelliteInvitation::parse(word);
  const auto id = whole ? whole->id() : core::from_hex(word);
  in.require(id.has_value(),
             "ERR that is neither an invitation for satellites nor its id; see starling satellites "
             "invite --list");
  return id.value_or(0);
}

SatelliteOrder read_satellite_order(ArgumentReader& in) {
  using enum SatelliteOrder::Act;
  SatelliteOrder order;
  const auto is = [&](std::string_view word, SatelliteOrder::Act act) {
    order.act = act;
    return in.accept(word);
  };
  if (is("list", list)) {
    if (in.has_more()) order.scope.name = read_satellite_name(in);
  } else if (is("progress", progress)) {
    order.scope.name = read_satellite_name(in);
    if (in.has_more()) order.position = in.number(1);
  } else if (is("setscope", set_scope)) {
    order.scope.name = read_satellite_name(in);
    read_scope_options(in, order.scope);
  } else if (is("invite", invite)) {
    order.scope.name = read_satellite_name(in);
    read_invitation_options(in, order);
  } else if (is("revoke", revoke)) {
    order.invitation = read_invitation_id(in);
  } else if (is("move", move)) {
    order.name = read_satellite_name(in);
    order.scope.name = read_satellite_name(in);
  } else if (is("remove", remove)) {
    order.name = read_satellite_name(in);
    order.expels = in.accept("expel");
  } else {
    in.require(is("scopes", list_scopes) || is("invitations", list_invitations));
  }
  return order;
}

std::unique_ptr<Operation> starling_satellites(Caller caller, Request& request, Reply& reply) {
  ArgumentReader in{request.arguments, 2};
  auto order = read_satellite_order(in);
  if (in.finish()) return ask_daemon(caller, std::move(order));
  return refuse(reply, in.error() == texts::syntax ? satellites_usage : in.error());
}

}

Rows satellites_rows() {
  return {{"starling|satellites", -3, flags_administers | flag_loading, no_keys, "starling",
           "0.5.0",
           "Manages the hosts that hold only some key prefixes. LIST [scope], SCOPES, INVITATIONS "
           "and PROGRESS scope [position] return JSON. SETSCOPE scope [READ prefix]... [SEND "
           "stream]... [WRITE prefix]... [KEEP s] [RATE bytes] [DB n] [LOCALDB n]... [UPSTREAM "
           "address]... [FORGETAFTER s], INVITE scope [NAME name] "
           "[SECONDS s | FOREVER], "
           "REVOKE id, MOVE name scope and REMOVE name [EXPEL] make changes.",
           starling_satellites}};
}

}
