#include "app/anchor_service.h"

#include <fmt/core.h>

#include <algorithm>
#include <chrono>
#include <ranges>
#include <thread>

#include "anchors/evidence.h"
#include "anchors/table.h"
#include "anchors/tally.h"
#include "app/data_dir/identity.h"
#include "app/runtime/submit_job.h"
#include "core/hex.h"
#include "identity/signed_text.h"
#include "reports/anchors_json.h"

namespace starling::app {
namespace {

constexpr net::WorkerOptions anchor_workers{.threads = 3, .jobs_max = 8, .niceness = 5};
constexpr std::chrono::microseconds pass_sleep_max{200'000};  // A stop waits for it.
constexpr auto anchors_halted =
    "this node does not verify anchors while its disk is full or its clock is unreliable";

// Sleeps as long as the work is ahead of its pace.
class PassPacer {
 public:
  void add(std::size_t items, std::uint64_t per_second) {
    items_ += items;
    if (items_ < anchors::limits::step_items) return;
    const std::chrono::microseconds share{std::exchange(items_, 0) * 1'000'000 / per_second};
    std::this_thread::sleep_until(began_ + std::min(share, pass_sleep_max));
    began_ = std::chrono::steady_clock::now();
  }

 private:
  std::chrono::steady_clock::time_point began_ = std::chrono::steady_clock::now();
  std::size_t items_ = 0;
};

}

// One job. The loop fills the first part, and the worker the rest.
struct AnchorService::Tally {
  core::ClusterId cluster;
  policy::Anchoring terms;
  std::vector<core::Cut> wanted;  // The newest first.
  std::optional<policy::Anchor> own;
  std::string publisher;  // The key of this node, if it is to look for its own documents.

  policy::AnchoredHours hours{};
  std::vector<core::Cut> changed{};
  std::map<core::Cut, core::Bytes> unpublished{};

  core::Result<void> run(ports::Store& store) {
    hours = STARLING_TRY(anchors::read_hours(*store.snapshot()));
    ports::Batch batch;
    for (const auto cut : wanted) {
      bool is_changed = !hours.contains(cut);
      auto& hour = hours[cut];
      is_changed |= anchors::accept_anchors(store, cluster, terms, cut, hour);
      if (own && own->hour == cut)
        is_changed |= std::exchange(hour.own_root, own->root) != own->root;
      if (!is_changed) continue;
      changed.push_back(cut);
      batch.tables.push_back(anchors::hour_change(cut, hour.encode()));
    }
    trim(batch);
    if (!publisher.empty()) find_unpublished(store);
    return batch.is_empty() ? core::Result<void>{} : write_durably(store, batch);
  }

  // Hours without anchors have a limit of their own. A clock that is ahead makes any number of
  // them, and they must not push out the others.
  void trim(ports::Batch& batch) {
    std::size_t with_anchors = 0;
    std::size_t without = 0;
    std::vector<core::Cut> dropped;
    for (const auto& [cut, hour] : hours | std::views::reverse) {
      const bool is_empty = hour.witnesses.empty();
      const bool is_ahead = !wanted.empty() && cut > wanted.front();
      if ((is_empty && is_ahead) ||
          ++(is_empty ? without : with_anchors) > policy::anchored_hours_max)
        dropped.push_back(cut);
    }
    for (const auto cut : dropped) {
      hours.erase(cut);
      batch.tables.push_back(anchors::hour_change(cut, std::nullopt));
    }
  }

  // These are new, or were lost in a crash, or overwritten by another member.
  void find_unpublished(const ports::Store& store) {
    for (const auto cut : wanted | std::views::take(anchors::limits::recent_hours)) {
      auto document = anchors::read_own_signed(*store.snapshot(), cut).value_or("");
      const auto anchor = policy::Anchor::parse(identity::text_of_signed(document));
      if (anchor && anchor->witness == publisher &&
          document != anchors::read_document(store, cut, publisher))
        unpublished.emplace(cut, std::move(document));
    }
  }
};

AnchorService::AnchorService(Parts parts) : parts_{std::move(parts)} {
  // Not immediately: after a boot, the clock may be wrong before any member can show it.
  if (anchors::LeafCursor{*parts_.store.snapshot()}.peek() != nullptr)
    expiry_due_at_ =
        parts_.loop.now().instant + std::chrono::seconds{parts_.settings.anchor_seconds};
}

void AnchorService::run(auto job, auto completion) {
  if (!workers_) workers_ = std::make_unique<net::WorkerPool>(parts_.loop, anchor_workers);
  const bool is_taken = submit_job(*workers_, std::move(job), std::move(completion));
  STARLING_ASSERT(is_taken);
}

core::Duration AnchorService::pause() const {
  return std::chrono::seconds{std::min<std::size_t>(60, parts_.settings.anchor_seconds / 2)};
}

bool AnchorService::is_witness() const {
  return std::ranges::contains(terms().witnesses,
                               core::to_hex(parts_.peers.credentials().key.hash()));
}

void AnchorService::on_time(const policy::Enforcer& enforcer, const node::Status& status) {
  is_disk_low_ = parts_.node.disk().is_low_on_space();
  follow(enforcer);
  if (status.is_running() && !(followed_ && is_witness())) expire_leaves();
  if (!followed_ || !status.is_running() || status.first_sync) return;
  find_problem();
  if (is_halted()) {
    metrics_.missed_in_a_row.reset();
    are_recent_hours_stale_ = true;
    return;
  }

  const auto due = schedule().due_at(core::cut_of(status.hlc));
  const bool is_new_hour = std::exchange(due_, due) != due;
  if (is_new_hour) {
    failed_passes_ = 0;
    pass_rests_until_ = whole_tally_rests_until_ = {};
  }
  if (std::exchange(document_changes_, status.document_changes) != status.document_changes ||
      is_new_hour)
    are_recent_hours_stale_ = are_all_hours_stale_ = true;

  const auto now = parts_.loop.now().instant;
  const bool is_whole = are_all_hours_stale_ && now >= whole_tally_rests_until_;
  if (!is_tallying_ && (is_whole || are_recent_hours_stale_)) begin_tally(is_whole);
  if (!due || !hours_ || is_passing_ || now < pass_rests_until_ || !computes_roots()) return;
  const auto known = hours_->find(*due);
  if ((!own_ || own_->hour != *due) && (known == hours_->end() || known->second.own_root.empty()))
    begin_pass();
}

void AnchorService::follow(const policy::Enforcer& enforcer) {
  // Not under `since`: the author of a document could then replace an entry, or hide it in the
  // past.
  const auto note_now = [this](const std::string& text) {
    parts_.audit.add({policy::AuditKind::event, parts_.loop.now().wall, "anchors", text});
  };
  const policy::Specification* first = nullptr;
  ignored_.clear();
  for (const auto& [id, standing] : enforcer.standings()) {
    if (!standing.specification.anchors) continue;
    if (first != nullptr) ignored_ = id;
    if (first == nullptr) first = &standing.specification;
  }
  if (first == nullptr && followed_)
    note_now("anchoring under specification " + followed_->id + " stopped");
  if (first == nullptr) return followed_.reset();
  if (followed_ == *first) return;
  followed_ = *first;
  metrics_.missed_in_a_row.reset();
  skipped_because_.clear();
  due_.reset();
  are_recent_hours_stale_ = true;
  std::string keys;
  for (const auto& key : terms().witnesses) keys += " " + key.substr(0, 16);
  note_now(fmt::format("anchoring is enabled by specification {} version {}; witness keys:{}",
                       followed_->id, std::to_string(followed_->version), keys));
}

// ---- the pass -----------------------------------------------------------------------------------

void AnchorService::begin_pass() {
  const auto hour = *due_;
  if (parts_.settings.history_bytes == 0) return;
  if (is_disk_low_)
    return on_pass(hour, core::fail(core::Errc::refused, "its disk is nearly full"));
  auto source = make_paced_source();

  if (is_witness()) expiry_due_at_ = parts_.loop.now().instant;
  is_passing_ = true;
  run(
      [=, this, from = std::move(source), prefixes = terms().prefixes, signs = is_witness(),
       key = parts_.peers.credentials().key, bytes_max = parts_.settings.history_bytes] {
        return signs ? anchors::sign_anchor(from, hour, prefixes, {parts_.store, key, bytes_max})
                     : anchors::compute_anchor(from, hour, prefixes);
      },
      [=, this, began = parts_.loop.now().instant](const core::Result<policy::Anchor>& anchor) {
        is_passing_ = false;
        if (anchor)
          metrics_.pass_ms = (parts_.loop.now().instant - began) / std::chrono::milliseconds{1};
        on_pass(hour, anchor);
      });
}

void AnchorService::on_pass(core::Cut hour, const core::Result<policy::Anchor>& anchor) {
  if (anchor) {
    own_ = *anchor;
    skipped_because_.clear();
    if (failed_passes_ > 0)
      note(hour, "anchor-pass", "this node computed the root for this hour late");
    are_all_hours_stale_ = true;
    whole_tally_rests_until_ = {};
    if (followed_ && !is_tallying_) begin_tally(true);
    return;
  }
  if (anchor.error().code != core::Errc::refused) return parts_.give_up(anchor.error());
  skipped_because_ = anchor.error().detail;
  // Most causes end within seconds, as when the links are not up yet.
  ++failed_passes_;
  pass_rests_until_ = parts_.loop.now().instant + pause() / 12 * failed_passes_ * failed_passes_;
  note(hour, "anchor-pass",
       "this node could not compute the root for this hour: " + skipped_because_);
}

// Only age removes the leaves of a former witness. Any member may be able to end the anchors, and
// that must not destroy evidence.
void AnchorService::expire_leaves() {
  const auto now = parts_.loop.now().instant;
  if (!expiry_due_at_ || now < *expiry_due_at_ || is_passing_ || is_halted()) return;
  expiry_due_at_ = now + std::chrono::seconds{parts_.settings.anchor_seconds};
  auto source = make_paced_source();
  auto oldest = core::cut_of(source.node.now);
  oldest.second -= std::min<std::uint64_t>(
      oldest.second, policy::anchored_hours_max * parts_.settings.anchor_seconds);
  is_passing_ = true;
  run(
      [=, this, from = std::move(source)] {
        return anchors::drop_expired_anchors(from, oldest, parts_.store);
      },
      [this](const core::Result<bool>& are_gone) {
        is_passing_ = false;
        if (!are_gone) return parts_.give_up(are_gone.error());
        if (*are_gone) expiry_due_at_.reset();
      });
}

void AnchorService::on_load(const node::LoadMeasured& load) {
  if (!is_passing_) return;
  rate_.on_measured(load.longest_turn, load.has_clients);
  items_per_second_ = rate_.per_second();
}

// ---- the tally ----------------------------------------------------------------------------------

void AnchorService::begin_tally(bool is_whole) {
  are_recent_hours_stale_ = false;
  // Shared by the worker and the loop, which use it in turn.
  auto tally = std::make_shared<Tally>(Tally{parts_.peers.cluster(), terms(), {}, own_, {}});
  if (due_)
    tally->wanted = schedule().hours_up_to(
        *due_, is_whole ? policy::anchored_hours_max : anchors::limits::recent_hours);
  if (is_whole) {
    are_all_hours_stale_ = false;
    whole_tally_rests_until_ = parts_.loop.now().instant + pause();
    if (is_witness()) tally->publisher = core::to_hex(parts_.peers.credentials().key.hash());
  }
  is_tallying_ = true;
  run([this, tally] { return tally->run(parts_.store); },
      [this, tally](const core::Result<void>& status) { on_tally(*tally, status); });
}

void AnchorService::on_tally(Tally& tally, const core::Result<void>& status) {
  is_tallying_ = false;
  if (!status) return parts_.give_up(status.error());
  if (!followed_) return;
  hours_ = std::move(tally.hours);
  if (due_) align_hours_with(*due_);
  const auto pass_ms = metrics_.pass_ms;
  metrics_ = policy::count_hours(*hours_, {terms().since}, computes_roots());
  metrics_.pass_ms = pass_ms;
  find_problem();
  for (const auto cut : tally.changed) {
    const auto found = hours_->find(cut);
    if (found != hours_->end() && found->second.is_disputed())
      note(cut, "anchor-dispute", "the witnesses signed different data for this hour");
  }
  for (auto& [hour, document] : tally.unpublished) publish(hour, std::move(document));
}

void AnchorService::align_hours_with(core::Cut due) {
  // Later hours stem from a time when the clocks were ahead, and say nothing about the present.
  hours_->erase(hours_->upper_bound(due), hours_->end());
  if (hours_->empty()) return;
  // The hours in which anchors were off count, too.
  const auto step = parts_.settings.anchor_seconds;
  const policy::AnchorSchedule whole{hours_->begin()->first, step};
  for (const auto cut : whole.hours_up_to({due.second / step * step}, policy::anchored_hours_max)) {
    if (cut > whole.since) hours_->try_emplace(cut);
  }
  while (hours_->size() > policy::anchored_hours_max) hours_->erase(hours_->begin());
}

void AnchorService::publish(core::Cut hour, core::Bytes document) {
  const auto witness = policy::Anchor::parse(identity::text_of_signed(document))->witness;
  const auto key = core::encode_key(policy::key_of_anchor(hour, witness), core::documents);
  const auto expiry_ms =
      1000 * (hour.second + policy::anchored_hours_max * parts_.settings.anchor_seconds);
  node::LocalCall call;
  call.keys = {key};
  call.is_write = call.needs_space = true;
  call.body = [=, value = std::move(document)](node::RecordAccess& records) {
    records.put(key, value, expiry_ms);
    return core::Bytes{};
  };
  // If the write was refused, the next tally finds the document missing again.
  call.reply_to.answer = [this](const node::LocalReply&) {
    are_recent_hours_stale_ = are_all_hours_stale_ = true;
  };
  parts_.submit(std::move(call));
}

// ---- metrics and answers ------------------------------------------------------------------------

void AnchorService::find_problem() {
  const auto say = [this](std::string problem, std::string advice) {
    metrics_.problem = std::move(problem);
    metrics_.advice = std::move(advice);
  };
  if (is_halted()) return say(anchors_halted, "starling status");
  if (!ignored_.empty())
    return say(fmt::format("the [anchors] section of {} is ignored because {} also has one",
                           ignored_, followed_->id),
               "starling policy spec remove " + ignored_);
  if (parts_.settings.history_bytes == 0 && computes_roots())
    return say("this node cannot compute roots because it keeps no history",
               "remove history = \"0\" from its configuration, and restart it");
  for (const auto& key : terms().witnesses) {
    if (reports::member_with_key(parts_.node.roster(), key) != nullptr) continue;
    return say(
        "the witness with key " + key.substr(0, 16) + " has left the cluster or changed its key",
        "starling audit anchors start");
  }
  if (!skipped_because_.empty())
    return say("this node has no root for the last hour: " + skipped_because_,
               "wait for the next hour; if the problem persists, run: starling node verify");
  if (metrics_.missed_in_a_row.value_or(0) > 0)
    return say("consecutive hours in which no root was confirmed or this node's root differed: " +
                   std::to_string(*metrics_.missed_in_a_row),
               "starling check --all, and starling doctor on each witness");
  for (const auto& key : terms().witnesses) {
    if (!hours_ || !policy::has_stopped_signing(*hours_, {terms().since}, key)) continue;
    return say("the witness " + reports::member_with_key(parts_.node.roster(), key)->name +
                   " has stopped signing",
               "starling doctor on that host; if it has a new id, forget the old one, and run "
               "starling audit anchors start");
  }
  say("", "");
}

void AnchorService::measure(reports::Daemon& daemon) const {
  auto& check = daemon.checks[policy::Check::anchors];
  if (!followed_) return void(check.about = "anchors are off: starling audit anchors start");
  daemon.anchors = metrics_;
  if (computes_roots()) daemon.anchors->items_per_second = rate_.per_second();
  if (parts_.settings.history_bytes == 0) {
    check.about = "this node keeps no history";
  } else if (is_halted()) {
    check.about = anchors_halted;
  } else {
    check = {metrics_.missed_in_a_row,
             metrics_.missed_in_a_row ? "hours missed in a row" : "no hour can be evaluated yet"};
  }
}

void AnchorService::answer(const node::OnReply& reply, const policy::AnchorRequest& request) {
  using enum policy::AnchorRequest::Kind;
  const auto& roster = parts_.node.roster();
  if (request.kind == keys)
    return reply(node::AdminResult{true, reports::member_keys_json(roster)});
  if (request.kind == hours) {
    return reply(node::AdminResult{
        true, reports::anchors_json(followed_ ? &*followed_ : nullptr,
                                    hours_.value_or(policy::AnchoredHours{}), metrics_, roster,
                                    parts_.node.circumstances().now)});
  }
  if (std::exchange(is_proving_, true))
    return reply(node::AdminResult{
        false, "another evidence request is in progress; try again when it finishes"});
  run(
      [=, this, source = make_source(), seconds = parts_.settings.anchor_seconds] {
        return anchors::make_evidence(source, parts_.store, request, seconds);
      },
      [this, reply](core::Result<std::string> lines) {
        is_proving_ = false;
        reply(lines ? node::AdminResult{true, *std::move(lines)}
                    : node::AdminResult{false, lines.error().detail});
      });
}

void AnchorService::note(core::Cut hour, const char* id, const std::string& text) {
  parts_.audit.add(
      {policy::AuditKind::event, {static_cast<std::int64_t>(hour.second * 1000)}, id, text});
}

anchors::Source AnchorService::make_source() const {
  return {parts_.store.snapshot(), parts_.node.circumstances(), parts_.peers.cluster(),
          parts_.peers.credentials().secret, [this](std::size_t) { return !is_stopping_; }};
}

anchors::Source AnchorService::make_paced_source() const {
  auto source = make_source();
  source.may_go_on = [this, pacer = PassPacer{}](std::size_t items) mutable {
    pacer.add(items, items_per_second_);
    return !is_stopping_ && !is_disk_low_;
  };
  return source;
}

}
