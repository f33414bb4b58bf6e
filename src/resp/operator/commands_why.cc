// Questions about replication. STARLING WHY key [type element] shows what each member holds for one
// key or element. STARLING SURVEY shows some metrics of each. STARLING ARRIVING and BACKLOG show
// what is still on its way for one key.

#include <cstdint>
#include <utility>

#include "core/limits.h"
#include "replica/write/stream.h"
#include "reports/element_texts.h"
#include "reports/json.h"
#include "resp/dispatch/commands.h"
#include "resp/dispatch/operations.h"
#include "resp/operator/why_operation.h"
#include "resp/protocol/texts.h"

namespace starling::resp::commands {
namespace {

class SurveyOperation final : public AskingOperation {
 public:
  explicit SurveyOperation(Caller caller) : AskingOperation{caller} {}

  void ask() override { service_.world.submit(node::LocalSurvey{reply_to_}); }

  std::size_t held_bytes() const override { return sizeof *this; }

  Step on_reply(node::LocalReply answer, Reply& reply) override {
    const auto* report = std::get_if<node::MetricsReport>(&answer);
    if (report == nullptr) return fail(reply, failure_of(answer));
    reply.bulk(reports::survey_json(*report, reports::names_of(service_.world.status())));
    return Step::done;
  }
};

std::unique_ptr<Operation> starling_survey(Caller caller, Request&, Reply&) {
  return std::make_unique<SurveyOperation>(caller);
}

void starling_backlog(DataCall& call) {
  auto* const collection = call.open(2, crdt::Type::stream);
  if (collection == nullptr) return;
  replica::Stream stream{*collection};
  if (!stream.exists()) return call.reply.map(0);
  core::Stamp first;
  stream.each({}, core::Direction::forwards, [&](const replica::Stream::Entry& entry) {
    first = crdt::entry_of_name(entry.name).value_or(core::Stamp{});
    return false;
  });
  const auto undelivered = stream.undelivered();
  const std::pair<const char*, std::uint64_t> numbers[] = {
      {"entries", stream.state().shown},
      {"oldest_ms", first.hlc.ms()},
      {"waiting", stream.state().waiting},
      {"undelivered", undelivered.count},
      {"undelivered_since_ms", undelivered.oldest.ms()}};
  call.reply.map(std::size(numbers) + 1);
  for (const auto& [name, number] : numbers) call.reply.field(name).count(number);
  const auto groups = stream.groups();
  call.reply.field("groups").map(groups.size());
  for (const auto& group : groups) call.reply.field(group.name()).bulk(group.owner().name);
}

}

std::unique_ptr<Operation> starling_why(Caller caller, Request& request, Reply& reply) {
  const auto& key = request.arguments[2];
  if (key.size() > core::limits::key_bytes_max) return refuse(reply, texts::key_too_large);
  const auto& words = request.arguments;
  if (words.size() == 3) return std::make_unique<WhyOperation>(caller, request.key(2));
  // The reply would tell whether a deleted member was in the set.
  if (values_for(caller) == reports::Values::hidden)
    return refuse(reply, texts::values_for_operators);
  for (const auto type : {crdt::Type::hash, crdt::Type::set, crdt::Type::zset, crdt::Type::list,
                          crdt::Type::stream}) {
    if (words.size() != 5 || !core::equals_ignoring_case(words[3], crdt::name_of(type))) continue;
    const auto name =
        reports::element_of_label(type, words[4], reports::names_of(caller.service.world.status()));
    if (!name)
      return refuse(
          reply,
          "ERR identify a pushed item, stream entry or group by the name that starling diff "
          "--values or starling history prints, because ids and indexes differ between hosts");
    return std::make_unique<WhyOperation>(
        caller, crdt::element_key(request.key(2), crdt::kind_of(type), *name));
  }
  return refuse(reply, texts::syntax);
}

void starling_arriving(DataCall& call) {
  const auto arrival = call.records.collection(call.request.key(2)).arrival();
  if (!arrival) return call.reply.array(0);
  call.reply.array(2);
  call.reply.bulk(std::to_string(arrival->floor.value));
  call.reply.integer(arrival->timeout / std::chrono::milliseconds{1});
}

Rows why_rows() {
  return {
      {"starling|why", -3, flag_readonly | flags_steps | flag_loading, after_subcommand, "starling",
       "0.1.0",
       "Returns what every member holds, which record wins and why, as JSON: key [type element].",
       starling_why},
      {"starling|survey", 2, flag_readonly | flags_steps | flag_loading, no_keys, "starling",
       "0.1.0",
       "Asks every member for its keys, tombstones, conflicts, disk, lag and uptime, as JSON.",
       starling_survey},
      {"starling|arriving", 3, flags_looks, after_subcommand, "starling", "0.2.0",
       "Returns an empty reply unless a peer might be replacing the key. In that case, returns its "
       "version and how many milliseconds to wait for the next one.",
       starling_arriving},
      {"starling|backlog", 3, flags_looks, after_subcommand, "starling", "0.3.0",
       "Counts a stream's entries that are visible, waiting, or not yet on all members: key.",
       starling_backlog},
  };
}

}
