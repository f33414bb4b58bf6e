// STARLING RESCUE LIST [ALL] [AFTER next] [COUNT n] | LIST KEYS key … | APPLY (ALL | key …) |
// DISCARD (ALL | key …): the records on the rescue list. A plain LIST and APPLY ALL take only those
// that are marked as unsent. The node handles a bounded chunk per call.
//
// As with DIFF: after STREAM ON each record is a reply of its own, the summary last. Otherwise the
// reply is one array. LIST shows COUNT records in it, APPLY and DISCARD show the first hundred.

#include <algorithm>
#include <deque>
#include <utility>

#include "core/range.h"
#include "reports/kept_json.h"
#include "resp/dispatch/commands.h"
#include "resp/dispatch/operations.h"
#include "resp/limits.h"
#include "resp/protocol/argument_reader.h"
#include "resp/protocol/texts.h"

namespace starling::resp::commands {
namespace {

using Act = node::LocalRescue::Act;
using Scope = node::LocalRescue::Scope;

// A page of LIST ends after this many chunks, even if they had only unmarked records.
constexpr std::size_t page_chunks_max = 256;

struct RescueOptions {
  Act act = Act::list;
  std::string name;                // The name of `act`.
  std::deque<core::Range> ranges;  // One range with all keys, or two for each named key: its base
                                   // record, then its elements.
  Scope scope = Scope::all;
  bool names_keys = false;
  std::size_t shown_max = limits::diff_entries_default;
  std::size_t records_max = SIZE_MAX;  // LIST stops after this many records.
};

class RescueOperation final : public AskingOperation {
 public:
  RescueOperation(Caller caller, RescueOptions options)
      : AskingOperation{caller},
        options_{std::move(options)},
        streams_{caller.session.streams},
        names_{reports::names_of(service_.world.status())} {
    summary_.action = options_.name;
  }

  void ask() override {
    const auto left = options_.records_max - std::min(options_.records_max, looked_at_);
    service_.world.submit(
        node::LocalRescue{reply_to_, options_.act, options_.ranges.front(), left, options_.scope});
  }

  std::size_t held_bytes() const override { return bytes_; }

  Step on_reply(node::LocalReply answer, Reply& reply) override {
    auto* chunk = std::get_if<node::RescueChunk>(&answer);
    if (chunk == nullptr) {
      if (looked_at_ == 0 && !streams_) return fail(reply, failure_of(answer));
      summary_.failure = failure_of(answer);  // Earlier chunks are done; the summary counts them.
      return finish(reply);
    }
    handle_chunk(*chunk, reply);
    const bool is_long = !options_.names_keys && ++chunks_ >= page_chunks_max;
    const bool is_enough =
        looked_at_ >= options_.records_max || ((is_full() || is_long) && options_.act == Act::list);
    if (!chunk->rest.is_empty() && !is_enough) {
      options_.ranges.front() = chunk->rest;
      return Step::ask;
    }
    if (options_.act == Act::list && !chunk->rest.is_empty()) summary_.next = chunk->rest.begin;
    options_.ranges.pop_front();
    return options_.ranges.empty() ? finish(reply) : Step::ask;
  }

 private:
  // The reply should not grow further.
  bool is_full() const { return 2 * bytes_ >= service_.settings.reply_bytes_max(); }

  void handle_chunk(const node::RescueChunk& chunk, Reply& reply) {
    for (const auto& entry : chunk.entries) {
      ++looked_at_;
      reports::count_outcome(summary_, entry.outcome);
      keep(reports::rescue_entry_json(entry, names_, now()), reply);
    }
    if (options_.names_keys) note_if_not_listed(chunk, reply);
    summary_.left = chunk.left.unsent;
    summary_.left_unmarked = chunk.left.unmarked;
  }

  void note_if_not_listed(const node::RescueChunk& chunk, Reply& reply) {
    const auto key = ports::key_at(options_.ranges.front().begin);
    if (!core::is_element(key)) named_ = key;
    is_listed_ |= !chunk.entries.empty();
    if (!core::is_element(key) || !chunk.rest.is_empty() || std::exchange(is_listed_, false))
      return;
    ++looked_at_;
    ++summary_.not_listed;
    keep(reports::not_rescued_json(named_), reply);
  }

  void keep(std::string line, Reply& reply) {
    if (streams_) return reply.bulk(line);
    if (kept_.size() >= options_.shown_max || (is_full() && options_.act != Act::list)) return;
    bytes_ += line.size() + sizeof(line);
    kept_.push_back(std::move(line));
  }

  Step finish(Reply& reply) {
    if (!streams_) {
      reply.array(kept_.size() + 1);
      for (const auto& line : kept_) reply.bulk(line);
    }
    reply.bulk(reports::rescue_summary_json(summary_));
    return Step::done;
  }

  RescueOptions options_;
  const bool streams_;
  const reports::MemberNames names_;
  api::RescueSummary summary_;
  std::vector<std::string> kept_;
  std::size_t bytes_ = 0;  // The size of `kept_`.
  std::size_t looked_at_ = 0;
  std::size_t chunks_ = 0;
  core::Bytes named_;       // The present named key,
  bool is_listed_ = false;  // and whether one of its records was found.
};

// Reads one or more keys.
void read_keys(ArgumentReader& in, core::Space database, RescueOptions& options) {
  options.names_keys = true;
  do {
    const auto key = core::encode_key(in.key(), database);
    options.ranges.push_back(ports::rescue_range({key, key + '\0'}));
    options.ranges.push_back(
        ports::rescue_range(core::range_beginning(core::begin_of_elements(key))));
  } while (in.has_more());
}

void read_all_or_keys(ArgumentReader& in, core::Space database, RescueOptions& options) {
  if (!in.accept_last("all")) return read_keys(in, database, options);
  options.ranges = {core::all_keys()};
  if (options.act == Act::apply) options.scope = Scope::unsent;
}

// Reads [ALL] [AFTER next] [COUNT n], or KEYS key …
void read_list(ArgumentReader& in, core::Space database, RescueOptions& options) {
  if (in.accept("keys")) return read_keys(in, database, options);
  auto range = core::all_keys();
  options.records_max = limits::diff_entries_default;
  options.scope = in.accept("all") ? Scope::all : Scope::unsent;
  while (in.has_more()) {
    if (in.accept("after", 1)) {
      range.begin = in.next();
      in.require(core::is_encoded_key(ports::key_at(range.begin)), texts::invalid_cursor);
    } else if (in.accept("count")) {
      options.records_max = std::min<std::size_t>(in.number(1), limits::diff_entries_max);
    } else {
      in.fail();
    }
  }
  options.shown_max = options.records_max;
  options.ranges = {range};
}

}

std::unique_ptr<Operation> starling_rescue(Caller caller, Request& request, Reply& reply) {
  ArgumentReader in{request.arguments, 2};
  RescueOptions options;
  if (in.accept("list")) {
    options.name = "list";
    read_list(in, request.database, options);
  } else if (in.accept("apply")) {
    options.act = Act::apply;
    options.name = "apply";
    read_all_or_keys(in, request.database, options);
  } else if (in.accept("discard")) {
    options.act = Act::discard;
    options.name = "discard";
    read_all_or_keys(in, request.database, options);
  }
  if (!in.finish()) return refuse(reply, in.error());
  return std::make_unique<RescueOperation>(caller, std::move(options));
}

Rows rescue_rows() {
  return {
      {"starling|rescue", -3, flags_administers, no_keys, "starling", "0.1.0",
       "Manages the records on the rescue list: LIST [ALL] [AFTER next] [COUNT n], APPLY or "
       "DISCARD (ALL | keys).",
       starling_rescue},
  };
}

}
