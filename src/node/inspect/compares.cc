#include "node/inspect/compares.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "core/limits.h"
#include "diff/answers.h"
#include "diff/comparison.h"
#include "node/limits.h"
#include "satellite/diff_channel.h"

namespace starling::node {
namespace {

diff::Page failed_page(std::string failure, diff::FailureCause cause = diff::FailureCause::other) {
  return {.summary = diff::Summary{.failure = std::move(failure), .failure_cause = cause}};
}

constexpr auto comparison_is_gone =
    "the comparison was closed because the client paused for too long or the node restarted";

}

// One comparison and its reader.
struct Compares::Job {
  DiffChannel channel;  // To B if this node is A; otherwise to A.
  std::string a_name;
  std::string b_name;
  core::Instant asked_at;  // By the reader, for its last page.
  core::Instant ready_at;  // When this node was last able to compare.
  bool is_page_wanted = true;
  bool has_ended = false;  // The last page was handed out.

  std::optional<satellite::DiffChannel> upstream{};  // On a satellite, instead of `channel`.
  std::optional<diff::Comparison> comparison{};      // If this node is A.
  diff::Run run{};    // The last question to A, or the last one of a reader on another node.
  diff::Page page{};  // Its answer.
  bool has_page_of_a = false;

  std::optional<ReplyTo> client{};  // None: the reader is `requester`.
  bool is_paced = true;
  Requester requester{};

  bool has_page() const { return comparison ? comparison->has_page() : has_page_of_a; }
  void ask_a() {
    channel.ask(run, [this](diff::Message answer) {
      auto* const next = std::get_if<diff::Page>(&answer.body);
      page = next != nullptr ? std::move(*next) : failed_page("unexpected reply to a page request");
      has_page_of_a = true;
      if (!page.summary || page.summary->failure.empty()) return;
      page.summary->failure.insert(0, a_name + " says: ");
    });
  }
  void fail(diff::Failure failure) {
    if (comparison) return comparison->fail(std::move(failure));
    page = failed_page(std::move(failure.text), failure.cause);
    has_page_of_a = true;
  }
  diff::Page take_page() {
    if (comparison) return comparison->take_page();
    if (std::exchange(has_page_of_a, false) && !page.summary) {
      ++run.page;
      ask_a();
    }
    return std::exchange(page, {.keys = page.keys, .records = page.records});
  }
};

Compares::Compares(Shared& shared, const membership::Membership& members, Neighbours& neighbours,
                   Surveys& surveys, satellite::Mirror* mirror, core::Prng prng)
    : shared_{shared},
      mirror_{mirror},
      host_{shared},
      prng_{prng},
      numbers_{prng_.next() >> 32},
      parts_{shared, host_, members, neighbours, surveys, numbers_} {}

Compares::~Compares() = default;

// ---- opening and closing ------------------------------------------------------------------------

core::Result<Compares::Side> Compares::find(const std::string& called) const {
  const auto is_called = [&](const Side& side) {
    return called == side.name || called == side.address || called == core::to_text(side.id);
  };
  Side self{host_.id(), shared_.options.name, parts_.members.self().address};
  if (called.empty() || is_called(self)) return self;
  std::vector<Side> found;
  for (const auto& member : parts_.members.members().rows()) {
    const Side side{member.id, member.name, member.address};
    if (is_called(side)) found.push_back(side);
  }
  if (found.empty()) return core::fail(core::Errc::refused, "no member is called " + called);
  // A host that was set up again has the name of its former id, which is no longer linked.
  const auto is_linked = [&](const Side& side) { return shared_.links.is_up(side.id); };
  const auto linked = std::ranges::count_if(found, is_linked);
  if (linked == 1) return *std::ranges::find_if(found, is_linked);
  if (found.size() == 1) return found.front();
  std::string ids;
  for (const auto& side : found) ids += " " + core::to_text(side.id);
  return core::fail(
      core::Errc::refused,
      fmt::format("several members are called {}; specify one by its id:{}", called, ids));
}

// "No differences" must not be the answer about keys that the satellite does not mirror.
core::Result<Compares::Side> Compares::find_upstream(const LocalCompare& call) const {
  const auto refuse = [](std::string why) {
    return core::fail(core::Errc::refused, std::move(why));
  };
  if (!call.from.empty() || call.peer != "upstream")
    return refuse("a satellite can be compared only with its upstream: STARLING DIFF upstream");
  if (!mirror_->link()) return refuse("this satellite has no link to an upstream");
  const auto& scope = *mirror_->scope();
  const auto database = call.query.database;
  if (database != diff::Query::any_database && database != scope.database)
    return refuse(fmt::format("the scope {} mirrors no keys of database {}", scope.name, database));
  for (const auto& [prefix, excludes] : call.query.filters) {
    if (!excludes && !scope.reads_some(scope.database, prefix))
      return refuse(fmt::format("the scope {} has no keys under '{}'", scope.name, prefix));
  }
  return Side{.id = {}, .name = call.peer, .address = {}};
}

template <typename Predicate>
void Compares::close_if(Predicate is_meant) {
  jobs_.remove_if([&](Job& job) {
    if (!is_meant(job)) return false;
    if (!job.comparison) job.channel.tell(diff::Cancel{job.run.comparison});
    return true;
  });
}

core::Result<Compares::Job*> Compares::open(const core::Result<Side>& a,
                                            const core::Result<Side>& b, diff::Query query,
                                            core::NodeId relay) {
  if (!a || !b) return std::unexpected{(a ? b : a).error()};
  if (a->id == b->id) {
    return core::fail(core::Errc::refused, "cannot compare " + a->name + " with itself");
  }
  const auto now = host_.instant();
  if (jobs_.size() == limits::compares_max) {
    const auto& idlest = *std::ranges::min_element(jobs_, {}, &Job::asked_at);
    if (idlest.is_page_wanted || now < idlest.asked_at + limits::compare_pause_assured) {
      return core::fail(core::Errc::refused,
                        std::to_string(jobs_.size()) +
                            " comparisons are already running; stop one of them first");
    }
    close_if([&](const Job& job) { return &job == &idlest; });
  }
  const bool is_a = a->id == host_.id();
  auto& job = jobs_.emplace_back(DiffChannel{parts_, is_a ? b->id : a->id, relay}, a->name, b->name,
                                 now, now);
  if (is_a) ++shared_.counters.compares;
  if (mirror_ != nullptr) {
    auto& upstream = job.upstream.emplace(*mirror_);
    job.comparison.emplace(host_, b->id, std::move(query), prng_.next(),
                           std::bind_front(&satellite::DiffChannel::ask, &upstream),
                           mirror_->scope()->ranges());
  } else if (is_a) {
    job.comparison.emplace(host_, b->id, std::move(query), prng_.next(),
                           std::bind_front(&DiffChannel::ask, &job.channel));
  } else {
    job.run = {.comparison = ++numbers_, .peer = b->id, .query = std::move(query)};
    job.ask_a();
  }
  return &job;
}

// ---- calls of applications ----------------------------------------------------------------------

void Compares::on_compare(LocalCompare call) {
  const auto refuse = [&](std::string why) {
    auto page = failed_page(std::move(why));
    page.summary->a_name = call.from.empty() ? shared_.options.name : call.from;
    page.summary->b_name = call.peer;
    shared_.out.immediately(Reply{call.reply_to.answer, std::move(page)});
  };
  const auto is_paused = [&](const Job& job) {
    return job.client && job.client->client == call.reply_to.client && !job.is_page_wanted;
  };
  if (call.pages == LocalCompare::Pages::next) {
    const auto job = std::ranges::find_if(jobs_, is_paused);
    if (job == jobs_.end()) return refuse(comparison_is_gone);
    job->client = call.reply_to;
    job->is_page_wanted = true;
    job->asked_at = host_.instant();
    return;
  }
  close_if(is_paused);
  const auto b = mirror_ != nullptr ? find_upstream(call) : find(call.peer);
  const auto job = open(find(call.from), b, std::move(call.query), {});
  if (!job) return refuse(job.error().detail);
  (*job)->client = call.reply_to;
  (*job)->is_paced = call.pages == LocalCompare::Pages::first;
}

void Compares::on_client_gone(ClientId client) {
  close_if([client](const Job& job) { return job.client && job.client->client == client; });
}

// ---- messages of peers --------------------------------------------------------------------------

core::Result<void> Compares::on_message(core::NodeId link, diff::Message message) {
  using enum diff::Declined::Reason;
  const bool is_for_us = message.to == host_.id();
  if (!diff::is_well_formed(message.body) || (!is_for_us && message.from != link)) {
    return core::fail(core::Errc::malformed, "invalid comparison message");
  }
  const auto& roster = shared_.replica.storage.stability.membership_history();
  const bool is_of_member = roster.contains(link) && roster.contains(message.from);
  const Requester requester{link, message.from, message.number};
  if (!is_for_us) {
    if (!is_of_member || !shared_.links.is_up(message.to)) {
      if (message.is_answer()) return {};
      message = {message.number, message.to, link, {}, diff::Declined{no_link}};
    }
    const auto next = message.to;
    shared_.send_frame(next, std::move(message));
  } else if (message.is_answer()) {
    const auto job =
        std::ranges::find_if(jobs_, [&](const Job& one) { return one.channel.has_asked(message); });
    if (job != jobs_.end() && (is_of_member || link == message.from)) {
      job->channel.on_answer(link, std::move(message));
    }
  } else if (!is_of_member) {
    answer(requester, diff::Declined{no_member});
  } else if (const auto* const cancel = std::get_if<diff::Cancel>(&message.body)) {
    close_if([&](const Job& job) {
      return job.requester.id == requester.id && job.run.comparison == cancel->comparison;
    });
  } else if (auto* const run = std::get_if<diff::Run>(&message.body)) {
    on_run(requester, std::move(*run));
  } else if (!host_.is_ready() || answering_ == limits::compare_answers_max) {
    answer(requester, diff::Declined{not_ready});
  } else {
    ++answering_;
    diff::answer(host_, std::move(message.body), diff::Purpose::diff,
                 [this, requester](diff::Body body, std::size_t) {
                   --answering_;
                   answer(requester, std::move(body));
                 });
  }
  return {};
}

void Compares::on_run(const Requester& requester, diff::Run run) {
  const auto job = std::ranges::find_if(jobs_, [&](const Job& one) {
    return one.requester.id == requester.id && one.run.comparison == run.comparison;
  });
  if (job == jobs_.end()) {
    if (run.page > 0) return answer(requester, failed_page(comparison_is_gone));
    const auto opened = open(find({}), find(core::to_text(run.peer)), run.query, requester.link);
    if (!opened) return answer(requester, failed_page(opened.error().detail));
    (*opened)->requester = requester;
    (*opened)->run = std::move(run);
    return;
  }
  if (run.page < job->run.page) return;  // A late repetition.
  job->requester = requester;
  job->asked_at = host_.instant();
  if (std::exchange(job->run.page, run.page) < run.page) job->is_page_wanted = true;
  if (!job->is_page_wanted) answer(requester, job->page);  // It was lost on the way.
}

void Compares::answer(const Requester& requester, diff::Body body) {
  if (!shared_.links.is_up(requester.link)) return;
  if (auto* const page = std::get_if<diff::Page>(&body); page != nullptr && page->summary) {
    page->summary->failure = page->summary->failure.substr(0, core::limits::reason_bytes_max);
    page->summary->failure_cause = diff::FailureCause::unknown;  // The message has no such field.
  }
  diff::Message message{requester.number, host_.id(), requester.id, host_.state(), std::move(body)};
  shared_.send_frame(requester.link, std::move(message));
}

// ---- links and time -----------------------------------------------------------------------------

void Compares::on_link(core::NodeId peer, LinkChange change) {
  for (auto& job : jobs_) job.channel.on_link(peer, change);
}

void Compares::end_turn() {
  if (jobs_.empty()) return;
  for (auto& job : jobs_) advance(job);
  close_if([this](const Job& job) {
    return job.client ? job.has_ended : host_.instant() >= job.asked_at + limits::compare_pause_max;
  });
}

void Compares::advance(Job& job) {
  const auto now = host_.instant();
  for (;;) {
    if (job.comparison && host_.is_ready()) {
      job.ready_at = now;
      job.comparison->advance();
    } else if (job.comparison && now >= job.ready_at + limits::compare_silence_max) {
      job.fail({job.a_name + " is starting or overloaded"});
    }
    if (auto failure = job.upstream ? job.upstream->advance() : job.channel.advance())
      job.fail(*std::move(failure));
    const bool is_late = job.is_paced && now >= job.asked_at + limits::compare_page_interval;
    if (!job.is_page_wanted || !(job.has_page() || is_late)) return;
    hand_out(job);
  }
}

void Compares::hand_out(Job& job) {
  auto page = job.take_page();
  job.has_ended = page.summary.has_value();
  job.is_page_wanted = !job.is_paced && !job.has_ended;
  if (page.summary) {
    page.summary->a_name = job.a_name;
    page.summary->b_name = job.b_name;
  }
  if (job.client) return shared_.out.immediately(Reply{job.client->answer, std::move(page)});
  job.page = page;
  answer(job.requester, std::move(page));
}

std::optional<core::Instant> Compares::next_deadline() const {
  std::optional<core::Instant> earliest;
  for (const auto& job : jobs_) {
    core::keep_earlier(earliest, job.channel.next_deadline());
    if (job.comparison && host_.is_ready()) {
      core::keep_earlier(earliest, job.comparison->next_deadline());
    }
    if (job.is_page_wanted && job.is_paced) {
      core::keep_earlier(earliest, std::optional{job.asked_at + limits::compare_page_interval});
    }
  }
  return earliest;
}

}
