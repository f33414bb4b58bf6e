// CLIENT TRACKING and related commands: see dispatch/tracking.h. The error texts are those of
// Redis.

#include <fmt/core.h>

#include <algorithm>
#include <iterator>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "resp/dispatch/commands.h"
#include "resp/limits.h"
#include "resp/protocol/argument_reader.h"
#include "resp/protocol/texts.h"

namespace starling::resp::commands {
namespace {

using TrackingMode = TrackingOptions::Mode;

TrackingOptions read_tracking(ArgumentReader& in) {
  TrackingOptions options;
  bool broadcasts = false;
  bool opts_in = false;
  bool opts_out = false;
  while (in.has_more()) {
    if (in.accept_flag("bcast", broadcasts)) continue;
    if (in.accept_flag("optin", opts_in)) continue;
    if (in.accept_flag("optout", opts_out)) continue;
    if (in.accept_flag("noloop", options.skips_own_writes)) continue;
    if (in.accept("redirect", 1)) {
      in.require(options.redirect.value == 0,
                 "ERR A client can only redirect to a single other client");
      const auto id = in.integer();
      in.require(id > 0, texts::no_client_to_redirect);
      options.redirect = {static_cast<std::uint64_t>(id)};
    } else if (in.accept("prefix")) {
      options.prefixes.insert(in.next());
      in.require(options.prefixes.size() <= limits::tracked_prefixes_max, texts::too_many_prefixes);
    } else {
      in.fail();
    }
  }
  if (!broadcasts && !options.prefixes.empty())
    in.fail("ERR PREFIX option requires BCAST mode to be enabled");
  if (broadcasts && (opts_in || opts_out))
    in.fail("ERR OPTIN and OPTOUT are not compatible with BCAST");
  if (opts_in && opts_out) in.fail("ERR You can't use both OPTIN and OPTOUT");
  if (opts_in) options.mode = TrackingMode::opt_in;
  if (opts_out) options.mode = TrackingMode::opt_out;
  if (broadcasts) options.mode = TrackingMode::broadcast;
  return options;
}

// Empty if a client may change from one mode to the other.
std::string mode_switch_error(TrackingMode from, TrackingMode to) {
  const bool has_broadcast = from == TrackingMode::broadcast || to == TrackingMode::broadcast;
  const bool has_reads = from == TrackingMode::reads || to == TrackingMode::reads;
  if (from == to || (has_reads && !has_broadcast)) return {};
  return std::string{"ERR You can't switch "} +
         (has_broadcast ? "BCAST mode on/off" : "OPTIN/OPTOUT mode") +
         " before disabling tracking for this client, and then re-enabling it with a different "
         "mode.";
}

std::string prefixes_error(const TrackingOptions& options, const Arguments& words) {
  const auto& prefixes = options.prefixes;
  std::size_t bytes = 0;
  for (const auto& prefix : prefixes) bytes += prefix.size() + sizeof prefix;
  if (bytes > limits::tracked_prefix_bytes_max) return std::string{texts::too_many_prefixes};
  const auto shorter = std::ranges::adjacent_find(
      prefixes, [](const auto& one, const auto& next) { return next.starts_with(one); });
  if (shorter == prefixes.end()) return {};
  const auto position_of = [&](const core::Bytes& prefix) {
    return std::ranges::find(words, prefix);
  };
  const auto [first, other] = std::ranges::minmax(*shorter, *std::next(shorter), {}, position_of);
  return fmt::format(
      "ERR Prefix '{}' overlaps with another prefix '{}'. Prefixes for a single client must not "
      "overlap.",
      first, other);
}

// Returns the error; empty if there is none.
std::string begin_tracking(Service& service, node::ClientId client, TrackingOptions options,
                           const Arguments& words) {
  if (options.redirect.value != 0) {
    const auto target = service.sessions.find(options.redirect);
    if (target == service.sessions.end()) return std::string{texts::no_client_to_redirect};
    if (target->second->user_name() != service.sessions.at(client)->user_name())
      return "NOPERM invalidations can be redirected only to a connection of the same user";
  }
  const bool wants_all = options.mode == TrackingMode::broadcast && options.prefixes.empty();
  if (const auto* const former = service.tracking.options_of(client)) {
    if (auto text = mode_switch_error(former->mode, options.mode); !text.empty()) return text;
    options.prefixes.insert(former->prefixes.begin(), former->prefixes.end());
  }
  if (wants_all) options.prefixes = {""};
  if (auto text = prefixes_error(options, words); !text.empty()) return text;
  if (service.tracking.switch_on(client, std::move(options))) return {};
  return std::string{texts::too_many_prefixes};
}

}

void client_tracking(Caller caller, const Request& request, Reply& reply) {
  ArgumentReader in{request.arguments, 3};
  auto options = read_tracking(in);
  if (in.has_failed()) return reply.error(in.error());
  if (core::equals_ignoring_case(request.arguments[2], "off")) {
    caller.service.tracking.switch_off(caller.session.id);
  } else if (core::equals_ignoring_case(request.arguments[2], "on")) {
    const auto error =
        begin_tracking(caller.service, caller.session.id, std::move(options), request.arguments);
    if (!error.empty()) return reply.error(error);
  } else {
    return reply.error(texts::syntax);
  }
  caller.session.has_opted = false;
  caller.service.report_interest();
  reply.ok();
}

void client_caching(Caller caller, const Request& request, Reply& reply) {
  const auto* const options = caller.service.tracking.options_of(caller.session.id);
  if (options == nullptr) {
    return reply.error(
        "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or "
        "OPTOUT mode enabled");
  }
  ArgumentReader in{request.arguments, 2};
  const bool is_yes = in.accept("yes");
  if (!is_yes && !in.accept("no")) return reply.error(texts::syntax);
  if (options->mode != (is_yes ? TrackingMode::opt_in : TrackingMode::opt_out)) {
    return reply.error(
        is_yes ? "ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode."
               : "ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.");
  }
  caller.session.has_opted = true;
  reply.ok();
}

void client_getredir(Caller caller, const Request&, Reply& reply) {
  const auto* const options = caller.service.tracking.options_of(caller.session.id);
  options == nullptr ? reply.integer(-1) : reply.count(options->redirect.value);
}

void client_trackinginfo(Caller caller, const Request& request, Reply& reply) {
  const auto* const found = caller.service.tracking.options_of(caller.session.id);
  const auto [mode, redirect, skips_own_writes, prefixes] = found ? *found : TrackingOptions{};
  std::vector<std::string_view> flags{found ? "on" : "off"};
  if (mode == TrackingMode::broadcast) flags.push_back("bcast");
  if (mode == TrackingMode::opt_in) flags.push_back("optin");
  if (mode == TrackingMode::opt_out) flags.push_back("optout");
  if (caller.session.has_opted)
    flags.push_back(mode == TrackingMode::opt_in ? "caching-yes" : "caching-no");
  if (skips_own_writes) flags.push_back("noloop");
  const auto& sessions = caller.service.sessions;
  if (redirect.value != 0 && (!sessions.contains(redirect) || sessions.at(redirect)->is_closing))
    flags.push_back("broken_redirect");
  reply.map(3);
  reply.field("flags").set(flags.size());
  for (const auto flag : flags) reply.bulk(flag);
  reply.bulk("redirect");
  client_getredir(caller, request, reply);
  reply.field("prefixes").bulks(prefixes);
}

Rows tracking_rows() {
  return {
      {"client|tracking", -3, flags_anytime | flag_no_multi, no_keys, "connection", "6.0.0",
       "Turns invalidation messages for client-side caching ON or OFF. They cover writes from all "
       "hosts. Options: REDIRECT BCAST PREFIX OPTIN OPTOUT NOLOOP.",
       client_tracking},
      {"client|caching", 3, flags_anytime, no_keys, "connection", "6.0.0",
       "Sets whether the keys read by the next command are tracked: YES or NO.", client_caching},
      {"client|getredir", 2, flags_anytime, no_keys, "connection", "6.0.0",
       "Returns the id of the connection that receives the invalidation messages.",
       client_getredir},
      {"client|trackinginfo", 2, flags_anytime, no_keys, "connection", "6.2.0",
       "Returns the tracking options of this connection.", client_trackinginfo},
  };
}

}
