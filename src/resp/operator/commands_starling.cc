// STARLING: commands that Redis does not have. The program `starling` uses them, and any Redis
// client can.

#include <algorithm>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "diff/scope.h"
#include "reports/json.h"
#include "reports/rules_json.h"
#include "resp/dispatch/commands.h"
#include "resp/dispatch/operations.h"
#include "resp/limits.h"
#include "resp/protocol/argument_reader.h"
#include "resp/protocol/texts.h"

namespace starling::resp::commands {
namespace {

constexpr std::string_view counters_help[] = {
    "Increments (INCR, HINCRBY, ZINCRBY, etc.) from all nodes add up, even after a partition.",
    "SET, DEL and other overwrites replace only the increments that their node has seen, so",
    "running GETSET hits 0 on one node collects each increment exactly once. An increment",
    "returns the total known to this node, so the result is not unique across nodes."};
constexpr std::string_view types_help[] = {
    "The supported types are string, hash, set, sorted set, list and stream. Elements merge",
    "individually: if two writes to an element are concurrent, the later one wins. Only a host",
    "with [queues] allow_pops can pop from lists. HyperLogLogs are not supported."};

void reply_lines(Reply& reply, std::span<const std::string_view> lines) {
  reply.array(lines.size());
  for (const auto line : lines) reply.simple(line);
}

using ComparedPages = node::LocalCompare::Pages;

// The reply is one array: entries, and then the summary or, for a page, the progress.
class CompareOperation final : public AskingOperation {
 public:
  CompareOperation(Caller caller, node::LocalCompare call)
      : AskingOperation{caller},
        call_{std::move(call)},
        names_{reports::names_of(service_.world.status())},
        values_{values_for(caller)} {}

  void ask() override { service_.world.submit(call_); }

  std::size_t held_bytes() const override { return bytes_; }

  Step on_reply(node::LocalReply answer, Reply& reply) override {
    const auto* page = std::get_if<diff::Page>(&answer);
    if (page == nullptr) return fail(reply, failure_of(answer));
    const auto at = now();
    const bool is_whole = call_.pages == ComparedPages::all;
    for (const auto& entry : page->entries) {
      if (is_whole && is_too_large()) break;
      kept_.push_back(reports::diff_entry_json(entry, names_, at, values_));
      bytes_ += kept_.back().size() + sizeof(std::string);
    }
    if (is_whole && !page->summary) return Step::wait;
    if (is_whole && is_too_large()) return fail(reply, texts::reply_too_large);
    reply.array(kept_.size() + 1);
    for (const auto& line : kept_) reply.bulk(line);
    reply.bulk(reports::diff_page_json(*page, at));
    return Step::done;
  }

 private:
  bool is_too_large() const { return bytes_ > service_.settings.reply_bytes_max(); }

  node::LocalCompare call_;
  reports::MemberNames names_;
  const reports::Values values_;
  std::vector<std::string> kept_;
  std::size_t bytes_ = 0;  // Of these.
};

class AdminOperation final : public AskingOperation {
 public:
  AdminOperation(Caller caller, node::LocalAdmin::Act act) : AskingOperation{caller}, act_{act} {}

  void ask() override { service_.world.submit(node::LocalAdmin{reply_to_, act_}); }

  std::size_t held_bytes() const override { return sizeof *this; }

  Step on_reply(node::LocalReply answer, Reply& reply) override {
    if (const auto* adopted = std::get_if<node::Adopted>(&answer)) {
      reply.bulk(reports::adopted_json(*adopted));
    } else if (std::holds_alternative<node::Done>(answer)) {
      reply.ok();
    } else {
      return fail(reply, failure_of(answer));
    }
    return Step::done;
  }

 private:
  const node::LocalAdmin::Act act_;
};

// Reads one or two names of members, and options, in any order. An option without its value is
// taken for a name.
void read_compare(ArgumentReader& in, node::LocalCompare& call) {
  auto& query = call.query;
  std::optional<std::uint64_t> limit;
  std::vector<std::string> sides;
  while (in.has_more()) {
    if (const bool excludes = in.accept("exclude", 1); excludes || in.accept("prefix", 1)) {
      query.filters.push_back({core::Bytes{in.key()}, excludes});
      in.require(
          diff::is_within_limits(query),
          "ERR a comparison accepts at most 64 prefixes and exclusions, up to 8 KiB in total");
    } else if (in.accept("limit", 1)) {
      limit = in.number();
    } else if (in.accept("db", 1)) {
      query.database =
          static_cast<core::Space>(in.number(0, core::databases - 1, texts::no_database));
    } else if (in.accept("from", 1)) {
      call.from = in.next();
    } else if (in.accept("paged")) {
      call.pages = ComparedPages::first;
    } else if (!in.accept_flag("withvalues", query.has_values)) {
      sides.push_back(in.next());
    }
  }
  query.entries_max = call.pages == ComparedPages::first
                          ? limit.value_or(UINT64_MAX)
                          : std::min<std::uint64_t>(limit.value_or(limits::diff_entries_default),
                                                    limits::diff_entries_max);
  if (call.from.empty() && sides.size() == 2) {
    call.from = sides.front();
  } else if (sides.size() != 1) {
    return in.fail();
  }
  call.peer = sides.back();
}

std::unique_ptr<Operation> starling_diffnext(Caller caller, Request&, Reply&) {
  return std::make_unique<CompareOperation>(
      caller, node::LocalCompare{.reply_to = caller.reply_to(), .pages = ComparedPages::next});
}

}

void starling_help(Caller caller, const Request& request, Reply& reply) {
  if (request.arguments.size() == 2) return container_help(caller, request, reply);
  const auto& topic = request.arguments[2];
  if (core::equals_ignoring_case(topic, "counters")) return reply_lines(reply, counters_help);
  if (core::equals_ignoring_case(topic, "types")) return reply_lines(reply, types_help);
  reply.error("ERR unknown help topic; the topics are: counters, types");
}

void starling_status(Caller caller, const Request&, Reply& reply) {
  reply.bulk(reports::status_json(caller.service.world.measure()));
}

void starling_monitor(Caller caller, const Request& request, Reply& reply) {
  using View = Administration::View;
  ArgumentReader in{request.arguments, 2};
  const bool is_passive = in.accept("passive");
  if (!in.finish()) return reply.error(texts::syntax);
  reply.bulk(
      caller.service.administration.show(is_passive ? View::passive_monitor : View::monitor));
}

void starling_history(Caller caller, const Request&, Reply& reply) {
  reply.bulk(caller.service.administration.show(Administration::View::history));
}

void starling_spec(Caller caller, const Request& request, Reply& reply) {
  const auto& what = request.arguments[2];
  if (core::equals_ignoring_case(what, "list"))
    return reply.bulk(caller.service.administration.show(Administration::View::rules));
  if (core::equals_ignoring_case(what, "checks")) return reply.bulk(reports::checks_json());
  reply.error(texts::syntax);
}

void starling_forecast(Caller caller, const Request&, Reply& reply) {
  const auto& world = caller.service.world;
  reply.bulk(reports::forecast_json(world.measure(), world.now().wall));
}

void starling_tuning(Caller caller, const Request&, Reply& reply) {
  reply.bulk(reports::tuning_json(caller.service.world.measure()));
}

void starling_metrics(Caller caller, const Request&, Reply& reply) {
  reply.bulk(reports::metrics_json(caller.service.world.measure()));
}

void starling_members(Caller caller, const Request&, Reply& reply) {
  reply.bulk(reports::members_json(caller.service.world.measure()));
}

void starling_check(Caller caller, const Request& request, Reply& reply) {
  ArgumentReader in{request.arguments, 2};
  const bool is_for_any = in.accept("any");
  if (!in.finish()) return reply.error(texts::syntax);
  const auto status = caller.service.world.status();
  // A client asks again until all members are equal. In a large cluster that keeps every member
  // busy. So a client that needs only one equal member says ANY.
  if (!is_for_any || !status.is_large) caller.service.world.submit(node::AwaitEquality{});
  reply.bulk(reports::check_json(status));
}

void starling_ack(Caller caller, const Request& request, Reply& reply) {
  constexpr std::array<std::string_view, node::ack_levels> names{"fast", "durable", "2", "2 sites"};
  const auto& words = request.arguments;
  const auto asked = words.size() == 4 ? words[2] + " " + words[3] : words[2];
  const auto name = std::ranges::find_if(
      names, [&](std::string_view one) { return core::equals_ignoring_case(asked, one); });
  if (name == names.end() || words.size() > 4) return reply.error(texts::syntax);
  const auto ack = static_cast<node::Ack>(name - names.begin());
  if (node::needs_second_host(ack) && caller.service.is_satellite) {
    return reply.error(
        "ERR this host is a satellite, so no second host can confirm its writes; use STARLING ACK "
        "DURABLE");
  }
  if (ack == node::Ack::two_sites && !caller.service.settings.has_site) {
    return reply.error(
        "ERR this node has no site: set [peers] site and restart it, or use STARLING ACK 2");
  }
  caller.session.ack = ack;
  reply.ok();
}

void starling_stream(Caller caller, const Request& request, Reply& reply) {
  ArgumentReader in{request.arguments, 2};
  const bool is_on = in.accept("on");
  if (!is_on && !in.accept("off")) return reply.error(texts::syntax);
  caller.session.streams = is_on;
  reply.ok();
}

std::unique_ptr<Operation> starling_diff(Caller caller, Request& request, Reply& reply) {
  node::LocalCompare call{.reply_to = caller.reply_to()};
  ArgumentReader in{request.arguments, 2};
  read_compare(in, call);
  if (in.has_failed()) return refuse(reply, in.error());
  // A peer may still hold a value that was deleted or overwritten here.
  if (call.query.has_values && values_for(caller) == reports::Values::hidden)
    return refuse(reply, texts::values_for_operators);
  caller.session.needs_cancel = true;
  return std::make_unique<CompareOperation>(caller, std::move(call));
}

std::unique_ptr<Operation> starling_freeze(Caller caller, Request&, Reply&) {
  return std::make_unique<AdminOperation>(caller, node::LocalAdmin::Act::freeze);
}

std::unique_ptr<Operation> starling_thaw(Caller caller, Request&, Reply&) {
  return std::make_unique<AdminOperation>(caller, node::LocalAdmin::Act::thaw);
}

// Requires the word YES, so that nobody declares a node complete by mistake.
std::unique_ptr<Operation> starling_adopt(Caller caller, Request& request, Reply& reply) {
  if (!core::equals_ignoring_case(request.arguments[2], "yes")) return refuse(reply, texts::syntax);
  return std::make_unique<AdminOperation>(caller, node::LocalAdmin::Act::adopt);
}

Rows starling_rows() {
  return {
      {"starling", -2, flag_container | flag_unmonitored, no_keys, "starling", "0.1.0",
       "Commands for inspecting and managing this node and its cluster."},
      {"starling|help", -2, flags_anytime, no_keys, "starling", "0.1.0",
       "Lists the subcommands, or explains a topic: counters, types.", starling_help},
      {"starling|status", 2, flags_tells, no_keys, "starling", "0.1.0",
       "Returns the state of this node, as JSON.", starling_status},
      {"starling|metrics", 2, flags_tells, no_keys, "starling", "0.1.0",
       "Returns all of this node's metrics with their units and descriptions, as JSON.",
       starling_metrics},
      {"starling|monitor", -2, flags_tells, no_keys, "starling", "0.1.0",
       "Returns what starling top shows: metrics, members that need attention, differences, as "
       "JSON. Starts comparisons with members that differ, unless you add PASSIVE.",
       starling_monitor},
      {"starling|history", 2, flags_tells, no_keys, "starling", "0.1.0",
       "Returns selected metrics for each minute of the last 24 hours, as JSON.", starling_history},
      {"starling|forecast", 2, flags_tells, no_keys, "starling", "0.3.0",
       "Returns this node's one-hour forecasts and their past accuracy, as JSON.",
       starling_forecast},
      {"starling|tuning", 2, flags_tells, no_keys, "starling", "0.3.0",
       "Returns the values that this node tunes automatically and the reason for each, as JSON.",
       starling_tuning},
      {"starling|spec", 3, flags_tells, no_keys, "starling", "0.1.0",
       "LIST: returns the fleet's specifications and which members comply, as JSON. CHECKS: lists "
       "the available checks.",
       starling_spec},
      {"starling|members", 2, flags_tells, no_keys, "starling", "0.1.0",
       "Returns the members, as JSON.", starling_members},
      {"starling|check", -2, flags_tells, no_keys, "starling", "0.1.0",
       "[ANY]: returns whether all members are in sync, as JSON. ANY queries only neighbours.",
       starling_check},
      {"starling|ack", -3, flags_anytime, no_keys, "starling", "0.1.0",
       "Sets when this connection's writes are acknowledged: FAST, DURABLE (once synced to disk), "
       "2 (once synced on two hosts) or 2 SITES.",
       starling_ack},
      {"starling|stream", 3, flags_anytime | flag_no_multi, no_keys, "starling", "0.1.0",
       "ON: RESCUE sends one reply per entry, followed by a summary. OFF: it sends one array.",
       starling_stream},
      {"starling|diff", -3, flag_readonly | flags_steps | flag_loading, no_keys, "starling",
       "0.1.0",
       "Compares node A (default: this one) with B: [FROM A] [DB n] [PREFIX p] [EXCLUDE p] "
       "[LIMIT n] [WITHVALUES] [PAGED] B.",
       starling_diff},
      {"starling|diffnext", 2, flag_readonly | flags_steps | flag_loading, no_keys, "starling",
       "0.2.0", "Returns the next page of this connection's DIFF PAGED.", starling_diffnext},
      {"starling|adopt", 3, flags_administers | flag_loading, no_keys, "starling", "0.1.0",
       "YES: declares this node's data complete. Use it when no member with complete data is left.",
       starling_adopt},
      {"starling|freeze", 2, flags_administers | flag_loading, no_keys, "starling", "0.1.0",
       "Pauses all replication on this node, including repair, until THAW.", starling_freeze},
      {"starling|thaw", 2, flags_administers | flag_loading, no_keys, "starling", "0.1.0",
       "Resumes replication after FREEZE.", starling_thaw},
  };
}

}
