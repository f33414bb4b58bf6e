#include "reports/satellites/own_state.h"

#include <fmt/core.h>

#include <chrono>
#include <utility>

#include "satellite/limits.h"
#include "text/words.h"

namespace starling::reports {
namespace {

using api::Finding;
using api::Level;
using satellite::ConnectionFailure;
using satellite::ConnectionStatus;
using satellite::MirrorStatus;

// The states of the API are in the same order.
static_assert(std::to_underlying(api::MirrorState::in_sync) ==
              std::to_underlying(MirrorStatus::State::in_sync));

// `doctor` fails once the data is this old, as it does for members that have not been compared.
constexpr std::chrono::seconds stale_after{90};
// A satellite that has just started has old data, but needs this long at most to connect.
constexpr std::chrono::seconds connect_grace{10};

constexpr auto enrol_again =
    "run starling satellites invite SCOPE --name NAME on a member, and starling join INVITATION "
    "here, with --keep-data if this satellite uploads";
constexpr auto unfit_cause =
    "a write prefix cannot be downloaded, because the members have a list, a stream, a field TTL, "
    "a key above 256 bytes or a value above 1 MiB under it";
constexpr auto wait_for_member = "wait; if this lasts, run starling doctor on that member";

// ---- the link -----------------------------------------------------------------------------------

struct Remedy {
  std::string advice;
  bool needs_operator = false;  // Waiting will not help.
};

Remedy remedy_for(satellite::Refusal refusal) {
  using enum satellite::Refusal;
  if (satellite::is_temporary(refusal)) return {wait_for_member};
  if (refusal == copied)
    return {fmt::format("stop the other copy; or, if both should run, {}", enrol_again), true};
  if (refusal == too_many)
    return {"on a member, remove those that starling satellites list shows as long away", true};
  if (refusal == other_version)
    return {"upgrade whichever of the two hosts has the older release", true};
  return {enrol_again, true};
}

// A member's own `doctor` knows why it declines.
Remedy remedy_for(satellite::LinkProblem problem) {
  using enum satellite::LinkProblem;
  // A member that has left declines in the same way as one that is starting.
  if (problem == not_ready) {
    return {
        fmt::format("{}. If it has left its cluster, set [peers] upstream here to another member, "
                    "and restart starlingd",
                    wait_for_member)};
  }
  if (problem == older_scope)
    return {"wait; if this lasts, run starling satellites scopes set on a member again"};
  if (problem == own_keys) {
    return {
        "on a member, give the scope another --db or other prefixes with starling satellites "
        "scopes set",
        true};
  }
  return {wait_for_member};
}

Remedy remedy_for(const ConnectionStatus& connection, const MirrorStatus& mirror) {
  if (!connection.backlog_of.empty()) {
    return {fmt::format("if this host replaces {0}, run starling satellites remove {0} and "
                        "starling satellites invite SCOPE --name {0} on a member, and starling "
                        "join --keep-data INVITATION here. If it is a copy, save what applications "
                        "have written here since, and empty its data directory",
                        connection.backlog_of),
            true};
  }
  if (connection.state == ConnectionStatus::State::no_invitation) return {enrol_again, true};
  switch (connection.failure.kind) {
    case ConnectionFailure::Kind::none:
    case ConnectionFailure::Kind::unreachable:
      break;
    case ConnectionFailure::Kind::outdated:
      return {"upgrade that member", true};
    case ConnectionFailure::Kind::unproven:
      return {
          fmt::format("check that this address is a member's; if its cluster was restored or "
                      "replaced, or has forgotten this satellite, {}",
                      enrol_again)};
    case ConnectionFailure::Kind::dropped:
      return remedy_for(mirror.problem);
    case ConnectionFailure::Kind::refused:
      return remedy_for(connection.failure.refusal);
  }
  return {
      "check this host's network, and that the member is running; if its address has changed, "
      "set [peers] upstream here and restart starlingd"};
}

std::string why_offline(const ConnectionStatus& connection) {
  const auto& failure = connection.failure;
  if (!connection.backlog_of.empty()) {
    return "this host is not enrolled, because its disk has unsent writes of the satellite " +
           connection.backlog_of;
  }
  if (connection.state == ConnectionStatus::State::no_invitation)
    return "this satellite is not enrolled, and has no invitation";
  if (failure.kind == ConnectionFailure::Kind::none)
    return "it is connecting to " + text::join(connection.addresses);
  const bool is_named = failure.detail.contains(failure.address);
  return fmt::format("there is no link to {}: {}", is_named ? "an upstream" : failure.address,
                     failure.detail);
}

// ---- the data -----------------------------------------------------------------------------------

struct Shortage {
  const char* cause;
  const char* advice;
};

Shortage shortage_of(satellite::Shortfall shortfall) {
  using enum satellite::Shortfall;
  switch (shortfall) {
    case disk_full:
      return {"the disk is too full for the upstream's records",
              "free up space on the disk that holds data_dir; the download then continues"};
    case early_records:
      return {"some of the upstream's records are stamped in this host's future",
              "run timedatectl status here and on the upstream, and correct whichever date is "
              "wrong"};
    case unconfirmed_deletes:
      return {
          "keys may have been deleted while this satellite was away, and the upstream cannot "
          "confirm that until it has compared its data with all members",
          "on the upstream, run starling check --all, and start the members that it names"};
    case clock_ahead:
      return {"this node's time is ahead of its upstream's, so keys with a TTL expire early here",
              "run timedatectl status here and on the upstream, and correct whichever date is "
              "wrong; if both are right, this node's time runs slowly until they agree"};
    case none:
    case refused:
      break;
  }
  return {"some of the upstream's records could not be stored or read",
          "run starling node verify here and on the upstream; the satellite retries by itself"};
}

// Whether only write prefixes remain to be downloaded, and the upstream cannot send them yet.
bool is_waiting_for_member(const node::Status& status) {
  if (!status.uploads || status.uploads->lagging.empty()) return false;
  return status.satellite->loading == status.uploads->loading;
}

bool has_unfit_key(const node::Status& status) {
  return status.uploads && status.uploads->problem == satellite::UploadStatus::Problem::unfit;
}

// Empty if it is in sync.
std::string why_not_in_sync(const node::Status& status, const ConnectionStatus& connection) {
  const auto& mirror = status.satellite.value();
  switch (mirror.state) {
    case MirrorStatus::State::offline:
      return why_offline(connection);
    case MirrorStatus::State::catching_up:
      if (has_unfit_key(status)) return unfit_cause;
      if (is_waiting_for_member(status)) {
        return fmt::format("it is waiting until {} has caught up with the member {}",
                           connection.upstream_name, status.uploads->lagging);
      }
      return fmt::format("it is {} {}, and has received {} {} since its start",
                         mirror.is_loading() ? "downloading from" : "catching up with",
                         connection.upstream_name, mirror.records_stored,
                         mirror.records_stored == 1 ? "record" : "records");
    case MirrorStatus::State::incomplete:
      return shortage_of(mirror.shortfall).cause;
    case MirrorStatus::State::in_sync:
      break;
  }
  return {};
}

std::string last_in_sync_text(const MirrorStatus& mirror) {
  if (!mirror.data_age) return {};
  return "; last in sync " + node::span_text(core::ms_of(*mirror.data_age)) + " ago";
}

Level level_by_age(const node::Status& status) {
  const auto age = status.satellite->data_age.value_or(status.uptime);
  return age >= stale_after && status.uptime >= connect_grace ? Level::failure : Level::warning;
}

Finding offline_finding(const node::Status& status, const ConnectionStatus& connection) {
  const auto& mirror = *status.satellite;
  // The operator has asked for this. It becomes a failure only if the host goes on serving.
  if (status.leave.state == node::LeaveState::removed) {
    return {"upstream", level_by_age(status),
            "this satellite has left its cluster" + last_in_sync_text(mirror),
            "stop starlingd, and delete its data directory"};
  }
  auto remedy = remedy_for(connection, mirror);
  if (const auto at = remedy.advice.find("NAME"); at != std::string::npos && status.uploads)
    remedy.advice.replace(at, 4, connection.name.empty() ? "NAME" : connection.name);
  return {"upstream", remedy.needs_operator ? Level::failure : level_by_age(status),
          why_offline(connection) + last_in_sync_text(mirror) +
              node::retry_text(connection.retry_in.value_or(core::Duration{})),
          remedy.advice};
}

Finding mirrored_data_finding(const node::Status& status, const ConnectionStatus& connection) {
  const auto& mirror = *status.satellite;
  if (mirror.state == MirrorStatus::State::in_sync)
    return {"data", Level::ok, sync_text(status, connection)};
  const auto text = why_not_in_sync(status, connection) + last_in_sync_text(mirror);
  if (mirror.state == MirrorStatus::State::incomplete)
    return {"data", Level::failure, text, shortage_of(mirror.shortfall).advice};
  // Every large write leaves a satellite behind for a moment.
  if (mirror.data_age && *mirror.data_age < satellite::limits::in_sync_for)
    return {"data", Level::ok, text};
  return {"data", level_by_age(status), text,
          "wait; starling check shows the progress. If there is none, run starling doctor on " +
              connection.upstream_name};
}

// Findings are public, so they name no prefixes.
Finding scope_finding(const MirrorStatus& mirror) {
  const auto& name = mirror.scope->name;
  if (!mirror.loading.empty()) {
    return {
        "scope", Level::warning,
        fmt::format("some prefixes of the scope {} answer LOADING until they are downloaded", name),
        "keep this host connected; starling check waits for the download"};
  }
  return {"scope", Level::ok,
          fmt::format("all prefixes of the scope {} are downloaded{}", name,
                      mirror.is_erasing ? "; keys that have left it are being removed" : "")};
}

Finding take_back_finding(core::Duration ago) {
  return {"removals", Level::warning,
          fmt::format("{} ago, this satellite took back writes that the members lack and may never "
                      "have received",
                      node::span_text(core::ms_of(ago))),
          "if a member was removed as absent, bring it back, and its writes return; otherwise "
          "repeat them on a member. This warning ends after three days"};
}

// ---- uploads ------------------------------------------------------------------------------------

struct UploadTrouble {
  const char* cause = "";
  const char* advice = "";
  bool needs_operator = false;
};

UploadTrouble trouble_of(satellite::UploadStatus::Problem problem) {
  using enum satellite::UploadStatus::Problem;
  switch (problem) {
    case rate:
      return {"this satellite has used up its scope's daily allowance, so uploads are slow",
              "wait; or repeat starling satellites scopes set on a member, with a higher --rate"};
    case unusable_key:
      return {
          "the upstream cannot write one of the keys, usually because it has another type there",
          "starling status names the key; rename or delete it on a member", true};
    case busy:
      return {"the upstream is refusing writes", wait_for_member};
    case disk_full:
      return {"the upstream's disk is full", "free up space on that member"};
    case unreadable:
      return {"one of the keys cannot be read here, so the members keep their copy",
              "starling status names the key; write it again, or delete it", true};
    case unfit:
      return {unfit_cause,
              "starling status names the key. On a member, run starling satellites remove NAME, "
              "then rename, correct or delete all such keys, and run starling satellites invite "
              "SCOPE --name NAME; then run starling join --keep-data INVITATION here",
              true};
    case member_lags:
      return {"the write prefixes cannot be downloaded, because another member may have newer keys",
              "starling status names that member; start it. Or, to do without its keys, run: "
              "starling node adopt",
              true};
    case damaged:
    case old_copy:
      return {problem == damaged ? "the write prefixes are not uploaded, because the store was "
                                   "damaged and may lack keys"
                                 : "the write prefixes are not uploaded, because this disk is "
                                   "older than the members' copy",
              "WAIT fails until you decide. To take the members' copy, wait until no entries are "
              "waiting, stop starlingd, and delete everything in data_dir except the file named "
              "satellite; this also empties the local databases. To replace their copy, run "
              "starling satellites remove NAME and starling satellites invite SCOPE --name NAME on "
              "a member, and starling join --keep-data INVITATION here",
              true};
    case not_granted:
      return {"the upstream has an older version of the scope, which lacks one of the uploads",
              "run starling satellites scopes set on a member again", true};
    case retired:
      return {"this satellite has data that its scope no longer lets it upload",
              "starling status names the key; add it to the scope again, or delete it here", true};
    case left:
      return {"this satellite has left its cluster",
              "stop starlingd, and delete its data directory", true};
    case none:
      break;
  }
  return {};
}

std::optional<std::int64_t> in_ms(std::optional<core::Duration> duration) {
  return duration.transform([](auto time) { return core::ms_of(time); });
}

api::Uploads uploads_report(const satellite::UploadStatus& uploads) {
  const auto trouble = trouble_of(uploads.problem);
  api::Uploads report{.entries = uploads.backlog.entries,
                      .keys = uploads.backlog.keys,
                      .comparing = uploads.is_comparing,
                      .age_ms = in_ms(uploads.age),
                      .confirmed = uploads.is_confirmed,
                      .problem = trouble.cause,
                      .needs_operator = trouble.needs_operator,
                      .last_upload_ms = in_ms(uploads.last_upload_ago)};
  if (!uploads.key.empty()) report.problem_key = uploads.key;
  // The CLI offers to continue without this member, so a short wait must not name it here.
  const bool is_overdue = uploads.problem >= satellite::UploadStatus::Problem::member_lags;
  if (is_overdue && !uploads.lagging.empty()) report.lagging_member = uploads.lagging;
  for (const auto& [key, entries, age] : uploads.streams)
    report.streams.push_back({key, entries, in_ms(age)});
  return report;
}

std::string backlog_text(const satellite::UploadStatus& uploads) {
  if (!uploads.age)
    return uploads.is_comparing ? "the write prefixes have yet to be compared"
                                : "nothing is waiting";
  const auto size =
      uploads.backlog.is_empty() ? "changed keys" : satellite::text_of(uploads.backlog);
  return fmt::format("the backlog has {}, the oldest from {} ago", size,
                     node::span_text(core::ms_of(*uploads.age)));
}

Finding uploads_finding(const satellite::UploadStatus& uploads, bool is_linked) {
  const auto backlog = backlog_text(uploads);
  const bool is_late = uploads.age >= stale_after;
  if (uploads.problem != satellite::UploadStatus::Problem::none) {
    const auto [cause, advice, needs_operator] = trouble_of(uploads.problem);
    const bool is_stuck =
        needs_operator || (is_late && uploads.problem != satellite::UploadStatus::Problem::rate);
    return {"uploads", is_stuck ? Level::failure : Level::warning,
            fmt::format("{}; {}", cause, backlog), advice};
  }
  if (uploads.missing_entries > 0) {
    return {"uploads", Level::warning,
            fmt::format("an upstream has lacked {} entries that this satellite had delivered and "
                        "trimmed; {}",
                        uploads.missing_entries, backlog),
            "if the members were restored from a backup, those entries are lost; a longer --keep "
            "would have covered them. Restart starlingd to clear this warning"};
  }
  if (!is_linked && uploads.age)
    return {"uploads", Level::warning, backlog, "keep this disk, and see the upstream check"};
  if (is_late)
    return {"uploads", Level::warning, backlog, "wait; starling check shows the progress"};
  return {"uploads", Level::ok, backlog};
}

}

api::SatelliteStatus satellite_status(const node::Status& status,
                                      const ConnectionStatus& connection) {
  const auto& mirror = status.satellite.value();
  const bool is_linked = mirror.state != MirrorStatus::State::offline;
  api::SatelliteStatus report{
      .state = static_cast<api::MirrorState>(mirror.state),
      .why_not_in_sync = why_not_in_sync(status, connection),
      .needs_operator =
          is_linked ? has_unfit_key(status) : remedy_for(connection, mirror).needs_operator,
      .refusal = std::string{satellite::word_of(connection.failure.refusal)},
      .name = connection.name,
      .loading = mirror.loading,
      .upstream_address = is_linked ? connection.upstream_address : connection.failure.address,
      .data_age_ms = in_ms(mirror.data_age),
      .records_stored = mirror.records_stored,
      .uploads = status.uploads.transform(uploads_report)};
  if (is_linked) report.upstream = connection.upstream_name;
  if (!mirror.scope) return report;
  report.scope = mirror.scope->name;
  report.database = mirror.scope->database;
  report.read = mirror.scope->read;
  report.send = mirror.scope->send;
  report.write = mirror.scope->write;
  for (core::Space database = 0; database < core::databases; ++database) {
    if (mirror.scope->local_databases[database]) report.local_databases.push_back(database);
  }
  return report;
}

std::string sync_text(const node::Status& status, const ConnectionStatus& connection) {
  const auto why = why_not_in_sync(status, connection);
  return why.empty() ? "in sync with " + connection.upstream_name : "not in sync: " + why;
}

void add_mirror_findings(const node::Status& status, const ConnectionStatus& connection,
                         std::vector<Finding>& findings) {
  const auto& mirror = status.satellite.value();
  if (mirror.state == MirrorStatus::State::offline) {
    findings.push_back(offline_finding(status, connection));
  } else {
    findings.push_back(
        {"upstream", Level::ok,
         fmt::format("connected to {} at {}, as the satellite {}", connection.upstream_name,
                     connection.upstream_address, connection.name)});
    findings.push_back(mirrored_data_finding(status, connection));
  }
  if (mirror.scope) findings.push_back(scope_finding(mirror));
  if (const auto ago = mirror.taken_back_ago;
      ago && *ago < satellite::limits::take_back_reported_for)
    findings.push_back(take_back_finding(*ago));
  if (status.uploads && status.leave.state != node::LeaveState::removed)
    findings.push_back(
        uploads_finding(*status.uploads, mirror.state != MirrorStatus::State::offline));
  if (!status.pairs.is_in_use()) return;
  findings.push_back(
      {"pairs", Level::failure,
       "the setting ack asks for a second host, but a satellite has none; use WAIT 1 "
       "for uploads",
       "set ack = \"durable\", and restart starlingd"});
}

}
