#include "resp/data/pops.h"

#include <fmt/core.h>

#include <cmath>
#include <string>
#include <string_view>

#include "resp/data/arguments.h"
#include "resp/data/elements.h"

namespace starling::resp {
namespace {

constexpr std::string_view no_pops_here =
    "ERR this host may not pop from lists, because jobs would run twice if two hosts did. Run the "
    "workers on one host, and set [queues] allow_pops = [\"\"] there";
constexpr std::string_view no_pops_while_behind =
    "ERR this host may not pop while it is behind or needs to rejoin its cluster, because it might "
    "hold jobs that have already run; see starling doctor";
constexpr std::string_view no_pops_without_space =
    "ERR this host may not pop while its disk is almost full, because the worker could not record "
    "the job and would lose it. Free up disk space; DEL, UNLINK and trims work until the "
    "reserved space runs out";

void refuse_pop(DataCall& call, core::BytesView error) {
  if (!call.records.has_cache_misses()) ++call.service.clients.rejected["pops"];
  stop_call(call, error);
}

void refuse_pop_from(DataCall& call, core::BytesView key) {
  auto& service = call.service;
  const std::string shown{key.substr(0, policy::pop_prefix_bytes_max)};
  const auto database = call.request.database;
  if (!call.records.has_cache_misses()) {
    service.clients.queues.refused = {std::string{call.request.command->name}, database, shown,
                                      service.world.now().instant};
  }
  if (service.settings.pops.prefixes.empty()) return refuse_pop(call, no_pops_here);
  refuse_pop(call, fmt::format("ERR this host may not pop from '{}' in database {}, because jobs "
                               "would run twice if two hosts did. If no other host pops from this "
                               "key, extend [queues] allow_pops or pop_databases",
                               shown, database));
}

}

std::optional<std::uint64_t> pop_timeout_at(DataCall& call, std::size_t index) {
  const auto seconds = double_at(call, index, "ERR timeout is not a float or out of range");
  if (!seconds) return std::nullopt;
  const auto ms = std::ceil(*seconds * 1000);
  if (ms < 0) return reply_error(call, "ERR timeout is negative");
  if (ms >= static_cast<double>(INT64_MAX - call.records.now_ms()))
    return reply_error(call, "ERR timeout is out of range");
  return static_cast<std::uint64_t>(ms);
}

std::optional<PopOptions> parse_blocking_pop(DataCall& call) {
  const auto last = call.arguments() - 1;
  const auto timeout_ms = pop_timeout_at(call, last);
  if (!timeout_ms) return std::nullopt;
  return PopOptions{.end_of_keys = last, .timeout_ms = timeout_ms};
}

std::optional<PopOptions> parse_multiple_pop(DataCall& call, Type type) {
  const bool blocks = call.request.command->has(flag_blocking);
  PopOptions options{.first_key = blocks ? 3u : 2u};
  const auto keys = count_at(call, options.first_key - 1, 1, texts::no_numkeys);
  if (!keys) return std::nullopt;
  const auto end = options.end_of_keys = options.first_key + *keys;
  options.is_from_front = is_word_at(call, end, type == Type::list ? "left" : "min");
  if (!options.is_from_front && !is_word_at(call, end, type == Type::list ? "right" : "max"))
    return reply_error(call, texts::syntax);
  if (end + 1 < call.arguments()) {
    if (!is_word_at(call, end + 1, "count") || end + 3 != call.arguments())
      return reply_error(call, texts::syntax);
    const auto count = count_at(call, end + 2, 1, "ERR count should be greater than 0");
    if (!count) return std::nullopt;
    options.count = *count;
  }
  if (!blocks) return options;
  options.timeout_ms = pop_timeout_at(call, 1);
  return options.timeout_ms ? std::optional{options} : std::nullopt;
}

bool may_pop(DataCall& call, const PopOptions& options) {
  // A satellite can pop only in its local databases, which no other host has.
  if (call.service.is_satellite) return reserve_space_for_job(call);
  for (auto at = options.first_key; at < options.end_of_keys; ++at) {
    note_queue(call, at);
    if (call.service.settings.pops.covers(call.request.database, call.argument(at))) continue;
    refuse_pop_from(call, call.argument(at));
    return false;
  }
  if (!call.service.world.has_caught_up()) {
    refuse_pop(call, no_pops_while_behind);
  } else if (call.records.has_rescued_pops()) {
    refuse_pop(call, no_jobs_before_rescue);
  }
  return !call.is_stopped && reserve_space_for_job(call);
}

bool reserve_space_for_job(DataCall& call) {
  if (!call.records.reserve_space_for_job()) refuse_pop(call, no_pops_without_space);
  return !call.is_stopped;
}

void note_queue(DataCall& call, std::size_t index) {
  if (call.argument(index).starts_with("dramatiq:"))
    call.service.clients.queues.dramatiq_at = call.service.world.now().instant;
}

void pop_from_first(DataCall& call, Type type, const PopOptions& options,
                    core::FunctionRef<void(node::Collection&, std::size_t)> pop) {
  for (auto at = options.first_key; at < options.end_of_keys; ++at) {
    // As in Redis, a key that gets another type does not end the wait.
    if (call.request.has_blocked && call.describe(at).type != type) continue;
    auto* const collection = call.open(at, type);
    if (collection == nullptr) return;
    if (collection->state().size > 0) return pop(*collection, at);
  }
  call.reply.null_array();
  if (options.timeout_ms) call.block(*options.timeout_ms);
}

}
