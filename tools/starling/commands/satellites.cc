// satellites: scopes, invitations, and the hosts that hold only part of the data.

#include "api/satellites.h"

#include <fmt/core.h>

#include <algorithm>
#include <chrono>
#include <iterator>
#include <ranges>
#include <set>
#include <thread>

#include "text/units.h"
#include "text/words.h"
#include "tools/starling/client/ask.h"
#include "tools/starling/client/consent.h"
#include "tools/starling/client/element_reader.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/files.h"
#include "tools/starling/format/satellite_view.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

using SatelliteWords = std::vector<std::string>;

struct SetScope {
  std::string name;
  SatelliteWords read{};
  SatelliteWords send{};
  SatelliteWords write{};
  std::string keep{};  // These two are as typed.
  std::string rate{};
  SatelliteWords local_databases{};
  SatelliteWords upstreams{};
  std::optional<std::string> forget_after{};  // As typed.
  bool has_yes = false;
};

struct InviteSatellite {
  std::string scope;
  std::optional<std::string> name{};
  std::string valid{};  // As typed.
  bool lists = false;
  std::optional<std::string> revoked{};  // An id, or a whole invitation.
  bool has_yes = false;
};

struct ChangeSatellite {
  std::string name;
  std::string scope{};  // To move it.
  bool expels = false;
  bool has_yes = false;
};

struct AwaitSatellites {
  std::string scope;
  Milliseconds timeout{};
  bool is_only_here = false;
};

constexpr Milliseconds satellite_poll{200};
// The first part of each is in memory, which has up to 1 MiB.
constexpr std::size_t hashes_per_read = 16;
constexpr auto usual_keep = "7d";
constexpr auto usual_rate = "256MiB";

SatelliteWords satellites_request(SatelliteWords words) {
  words.insert(words.begin(), {"STARLING", "SATELLITES"});
  return words;
}

// None if it is not a time of up to ten years.
std::optional<std::string> as_seconds(const std::string& typed) {
  const auto time = parse_duration(typed, std::chrono::days{3650});
  if (!time) return std::nullopt;
  return std::to_string(std::chrono::ceil<std::chrono::seconds>(*time).count());
}

// "s1, s2, s3 and 40 more"
std::string some_names(SatelliteWords names) {
  constexpr std::size_t named_max = 20;
  if (names.size() <= named_max) return escaped(text::join(names));
  const auto more = names.size() - named_max;
  names.resize(named_max);
  return escaped(text::join(names)) + " and " + grouped(more) + " more";
}

// ---- keys that a satellite cannot hold ----------------------------------------------------------

using ScanDeadline = std::chrono::steady_clock::time_point;

constexpr std::string_view name_placeholder = "{name}";
// A search that can only lead to a warning must not hold up the command on a large database.
constexpr std::chrono::seconds warning_scan_max{5};

std::string prefix_for_name(std::string prefix, const std::string& name) {
  for (auto at = prefix.find(name_placeholder); at != std::string::npos;
       at = prefix.find(name_placeholder, at + name.size())) {
    prefix.replace(at, name_placeholder.size(), name);
  }
  return prefix;
}

// The name of the satellite that would own `key` under this write prefix; empty: there is none.
std::string owner_under(const std::string& prefix, const std::string& key) {
  const auto at = prefix.find(name_placeholder);
  if (at >= key.size()) return "";
  const auto end = key.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-", at);
  const auto name = key.substr(at, end - at);
  return key.starts_with(prefix_for_name(prefix, name)) ? name : "";
}

// Adds the lists, the streams, and the hashes with field TTLs under this prefix to `found`. A
// "{name}" in it stands for any name, so the number of scans does not grow with the satellites.
Outcome<void> find_unsupported_keys(Client& client, const std::string& prefix,
                                    ScanDeadline deadline, std::set<std::string>& found) {
  const auto head = prefix.substr(0, prefix.find(name_placeholder));
  const auto is_under = [&](const std::string& key) {
    return head == prefix || !owner_under(prefix, key).empty();
  };
  const auto check_time = [&]() -> Outcome<void> {
    if (std::chrono::steady_clock::now() > deadline) return failure("the scan has timed out");
    return {};
  };
  const auto add_all = [&](std::vector<std::string> keys) -> Outcome<void> {
    for (const auto& key : keys) {
      if (is_under(key)) found.insert(key);
    }
    return check_time();
  };
  STARLING_TRY(scan_keys(client, head, add_all, &list_type));
  STARLING_TRY(scan_keys(client, head, add_all, &stream_type));

  const auto on_part = [&](KeyPart part) -> Outcome<void> {
    const auto has_ttl = [](const Element& field) { return field.ttl.has_value(); };
    if (std::ranges::any_of(part.elements, has_ttl)) found.insert(part.key);
    return check_time();
  };
  const auto on_miss = [](const std::string&, const std::string&) -> Outcome<void> { return {}; };
  ElementReader reader{client, TtlForm::absolute};
  const auto read_hashes = [&](std::vector<std::string> keys) -> Outcome<void> {
    for (const auto some : keys | std::views::chunk(hashes_per_read)) {
      std::vector<KeyPart> hashes;
      for (const auto& key : some) {
        if (is_under(key)) hashes.push_back({key, &hash_type});
      }
      if (hashes.empty()) continue;
      STARLING_TRY(reader.read(std::move(hashes), {on_part, on_miss}));
    }
    return check_time();
  };
  return scan_keys(client, head, read_hashes, &hash_type);
}

std::string unsupported_text(SatelliteWords keys) {
  return "satellite cannot hold lists, streams or field TTLs under its write prefixes: " +
         some_names(std::move(keys));
}

void warn_of_unsupported(const std::set<std::string>& keys, Output& output) {
  if (keys.empty()) return;
  output.note(fmt::format(
      "A {}\nRename or delete these keys before their satellite is admitted. Otherwise it cannot "
      "download its prefix, and you must remove it again to change them.",
      unsupported_text(SatelliteWords(keys.begin(), keys.end()))));
}

// A write prefix cannot be taken away, and clients of members cannot change the keys under that of
// an admitted satellite. So such keys are an error, and those of other names get a warning.
Outcome<void> check_new_write_prefixes(const api::ListedScope& before, const SatelliteWords& after,
                                       Context context) {
  std::set<std::string> found;
  for (const auto& prefix : after) {
    const auto is_same = [&](const api::ScopePrefix& old) {
      return old.prefix.value_or("") == prefix;
    };
    if (std::ranges::any_of(before.write, is_same)) continue;
    if (!prefix.contains(name_placeholder)) continue;  // The node refuses it.
    auto client = STARLING_TRY(Client::connect(context.access));
    STARLING_TRY(find_unsupported_keys(client, prefix, ScanDeadline::max(), found));
    const auto all =
        STARLING_TRY(call<api::SatelliteList>(client, satellites_request({"LIST", before.name})));
    SatelliteWords blocking;
    for (const auto& key : found) {
      const auto name = owner_under(prefix, key);
      const auto owner = std::ranges::find(all.satellites, name, &api::ListedSatellite::name);
      if (owner == all.satellites.end() || owner->state == api::Presence::removed) continue;
      blocking.push_back(key);
    }
    if (blocking.empty()) continue;
    return failure(
        fmt::format("the scope was not changed, because a {}", unsupported_text(blocking)),
        fmt::format("starling --db {} redis rename {} NEW-KEY   (or copy and delete each key)",
                    context.access.database.value_or(0), shell_word(blocking.front())));
  }
  warn_of_unsupported(found, context.output);
  return {};
}

// ---- scopes -------------------------------------------------------------------------------------

std::string quoted_prefix(std::string_view prefix) { return "'" + escaped(prefix) + "'"; }

SatelliteWords prefixes_of(const api::ListedScope& scope) {
  SatelliteWords prefixes;
  for (const auto& one : scope.read) prefixes.push_back(one.prefix.value_or(""));
  return prefixes;
}

std::string quoted_list(const std::vector<api::ScopePrefix>& prefixes) {
  SatelliteWords quoted;
  for (const auto& one : prefixes) quoted.push_back(quoted_prefix(one.prefix.value_or("")));
  return quoted.empty() ? "-" : text::join(quoted, " ");
}

// The prefixes of `before` under which satellites would delete keys, quoted; empty: none.
std::string lost_prefixes(const api::ListedScope& before, unsigned database,
                          const SatelliteWords& after) {
  SatelliteWords lost;
  for (const auto& prefix : prefixes_of(before)) {
    const auto covers = [&](const std::string& kept) { return prefix.starts_with(kept); };
    if (before.db != database || std::ranges::none_of(after, covers))
      lost.push_back(quoted_prefix(prefix));
  }
  return text::join(lost);
}

// Without a terminal, the error says what would happen.
Outcome<void> confirm_for_satellites(bool has_yes, const std::string& effect,
                                     const std::string& typed) {
  auto meant = agreed(has_yes, effect, typed);
  if (!meant) return failure(effect + " To confirm that, pass --yes", meant.error().remedy);
  if (!*meant) return failure("not confirmed; nothing was changed", typed + " --yes");
  return {};
}

Outcome<Exit> list_scopes(Context context) {
  const auto list =
      STARLING_TRY(call<api::ScopeList>(context.access, satellites_request({"SCOPES"})));
  if (context.output.printed_json(list.line)) return Exit::yes;
  SatelliteWords headings{"SCOPE",     "SATELLITES", "DB",          "READ",
                          "LOCAL DBS", "UPSTREAMS",  "FORGET AFTER"};
  const auto has_uploads = [](const api::ListedScope& scope) {
    return !scope.send.empty() || !scope.write.empty();
  };
  const bool shows_uploads =
      context.output.is_plain() || std::ranges::any_of(list.scopes, has_uploads);
  if (shows_uploads) headings.insert(headings.end(), {"SEND", "WRITE", "KEEP", "RATE"});
  std::vector<SatelliteWords> rows;
  for (const auto& scope : list.scopes) {
    SatelliteWords local;
    for (const auto database : scope.local_dbs) local.push_back(std::to_string(database));
    rows.push_back({escaped(scope.name), std::to_string(scope.satellites), std::to_string(scope.db),
                    quoted_list(scope.read), local.empty() ? "-" : text::join(local, " "),
                    escaped(text::join(scope.upstreams, " ")),
                    scope.forget_after_ms ? age_text(Milliseconds{*scope.forget_after_ms}) : "-",
                    quoted_list(scope.send), quoted_list(scope.write),
                    scope.send.empty() ? "-" : age_text(Milliseconds{scope.keep_ms}),
                    has_uploads(scope) ? size_text(scope.bytes_per_day) + "/day" : "-"});
    rows.back().resize(headings.size());
  }
  if (rows.empty()) {
    context.output.note("this cluster has no scopes; see starling satellites --help");
  } else {
    context.output.table(headings, rows);
  }
  return Exit::yes;
}

Outcome<Exit> set_scope(const SetScope& command, Context context) {
  if (command.read.empty() && command.send.empty() && command.write.empty())
    return failure("a scope needs --read, --send or --write",
                   "starling satellites scopes set --help");
  const unsigned database = context.access.database.value_or(0);
  auto words = satellites_request({"SETSCOPE", command.name, "DB", std::to_string(database)});
  auto typed = "starling satellites scopes set " + shell_word(command.name);
  const auto add = [&](const char* option, const char* word, const SatelliteWords& values) {
    for (const auto& value : values) {
      words.insert(words.end(), {word, value});
      typed += fmt::format(" {} {}", option, shell_word(value));
    }
  };
  add("--read", "READ", command.read);
  add("--send", "SEND", command.send);
  add("--write", "WRITE", command.write);
  add("--local-db", "LOCALDB", command.local_databases);
  add("--upstream", "UPSTREAM", command.upstreams);
  if (database != 0) typed += " --db " + std::to_string(database);
  if (command.forget_after) {
    const auto seconds = as_seconds(*command.forget_after);
    if (!seconds) return failure("--forget-after: expected a time such as 12h or 7d, up to 3650d");
    words.insert(words.end(), {"FORGETAFTER", *seconds});
    typed += " --forget-after " + *command.forget_after;
  }
  const auto keep = as_seconds(command.keep);
  if (!keep) return failure("--keep: expected a time such as 12h or 7d, up to 3650d");
  const auto rate = text::parse_size(command.rate);
  if (!rate) return failure("--rate: expected the size that is allowed each day, such as 1GiB");
  words.insert(words.end(), {"KEEP", *keep, "RATE", std::to_string(*rate)});
  if (command.keep != usual_keep) typed += " --keep " + command.keep;
  if (command.rate != usual_rate) typed += " --rate " + command.rate;

  const auto list =
      STARLING_TRY(call<api::ScopeList>(context.access, satellites_request({"SCOPES"})));
  const auto before = std::ranges::find(list.scopes, command.name, &api::ListedScope::name);
  const bool is_used = before != list.scopes.end() && before->satellites > 0;
  // A new scope has neither satellites nor invitations yet.
  if (before != list.scopes.end()) {
    STARLING_TRY(check_new_write_prefixes(*before, command.write, context));
  }
  if (const auto lost = is_used ? lost_prefixes(*before, database, command.read) : "";
      !lost.empty()) {
    const auto effect = fmt::format("{} will delete all keys under {}.",
                                    plural(before->satellites, "satellite", "satellites"), lost);
    STARLING_TRY(confirm_for_satellites(command.has_yes, effect, typed));
  }
  const auto reply = STARLING_TRY(ask(context.access, words));
  const auto next = is_used ? "starling satellites wait " + command.name
                            : "starling satellites invite " + command.name + " --name NAME";
  return show_done(context, reply.text, "scope-set", command.name, next.c_str());
}

// ---- invitations --------------------------------------------------------------------------------

Outcome<Exit> list_satellite_invitations(Context context) {
  const auto list = STARLING_TRY(
      call<api::SatelliteInvitationList>(context.access, satellites_request({"INVITATIONS"})));
  if (context.output.printed_json(list.line)) return Exit::yes;
  std::vector<SatelliteWords> rows;
  for (const auto& one : list.invitations) {
    const auto end = one.expires_ms;
    rows.push_back({escaped(one.id), escaped(one.scope), escaped(one.name.value_or("(any)")),
                    end ? date_text(*end) + " " + clock_text(*end, false) : "never",
                    std::to_string(one.hosts)});
  }
  if (rows.empty()) {
    context.output.note("this cluster has no open invitations for satellites");
  } else {
    context.output.table({"ID", "SCOPE", "NAME", "EXPIRES (UTC)", "HOSTS"}, rows);
  }
  return Exit::yes;
}

// Searches the write prefixes of the invited name, or of any name if the invitation is shared.
Outcome<void> find_invited_keys(const InviteSatellite& command, Access access,
                                std::set<std::string>& found) {
  const auto list = STARLING_TRY(call<api::ScopeList>(access, satellites_request({"SCOPES"})));
  auto deadline = ScanDeadline::max();
  if (!command.name) deadline = std::chrono::steady_clock::now() + warning_scan_max;
  for (const auto& scope : list.scopes) {
    if (scope.name != command.scope || scope.write.empty()) continue;
    access.database = scope.db;
    auto client = STARLING_TRY(Client::connect(access));
    for (const auto& one : scope.write) {
      std::string prefix = one.prefix.value_or("");
      if (command.name) prefix = prefix_for_name(prefix, *command.name);
      STARLING_TRY(find_unsupported_keys(client, prefix, deadline, found));
    }
  }
  return {};
}

// Once the host is admitted, clients of members can no longer change these keys.
Outcome<bool> may_hand_over_prefixes(const InviteSatellite& command, Context context) {
  std::set<std::string> keys;
  // Errors are left to the invitation itself to report.
  [[maybe_unused]] const auto searched = find_invited_keys(command, context.access, keys);
  warn_of_unsupported(keys, context.output);
  // A shared invitation only warns, because its hosts may all have other names.
  if (keys.empty() || !command.name) return true;
  return agreed(command.has_yes, "Invite the host anyway?",
                fmt::format("starling satellites invite {} --name {}{}", shell_word(command.scope),
                            shell_word(*command.name),
                            command.valid.empty() ? "" : " --valid " + shell_word(command.valid)));
}

Outcome<Exit> invite_satellite(const InviteSatellite& command, Context context) {
  if (command.lists) return list_satellite_invitations(context);
  if (command.revoked) {
    // The output must not repeat a whole invitation.
    const auto shown = command.revoked->contains('@') ? "" : *command.revoked;
    return carry_out(context, satellites_request({"REVOKE", *command.revoked}), "satellite-revoke",
                     "starling satellites invite --list", shown);
  }
  if (command.scope.empty())
    return failure("satellites invite: name the scope", "starling satellites scopes");
  auto words = satellites_request({"INVITE", command.scope});
  if (command.name) words.insert(words.end(), {"NAME", *command.name});
  if (command.valid == "forever") {
    words.emplace_back("FOREVER");
  } else if (const auto seconds = as_seconds(command.valid)) {
    words.insert(words.end(), {"SECONDS", *seconds});
  } else {
    return failure("--valid: expected a time such as 30m, 12h or 7d, up to 3650d, or forever");
  }
  const auto is_meant = STARLING_TRY(may_hand_over_prefixes(command, context));
  if (!is_meant) return Exit::no;
  restrict_output_file();
  const auto reply = STARLING_TRY(ask(context.access, words));
  const Json result{{"type", "satellite-invite"}, {"invitation", reply.text}};
  if (context.output.printed_json(api::dump(result))) return Exit::yes;
  context.output.line(escaped(reply.text));
  if (reply.text.contains("@127."))
    context.output.note("other hosts cannot reach that address: set the scope with --upstream");
  context.output.note("run this on the new host: starling join " + escaped(reply.text));
  return Exit::yes;
}

// ---- satellites ---------------------------------------------------------------------------------

std::string presence_text(const api::ListedSatellite& satellite, const Output& output) {
  if (output.is_plain()) return escaped(satellite.state.text);
  if (satellite.state == api::Presence::in_sync) return output.painted(Paint::good, "in sync");
  const bool is_removed = satellite.state == api::Presence::removed;
  return output.painted(is_removed ? Paint::dim : Paint::bad, escaped(satellite.state.text));
}

std::string contact_text(const api::ListedSatellite& satellite, const Output& output) {
  const auto& ms = satellite.last_contact_ms;
  if (output.is_plain()) return ms ? std::to_string(*ms) : "-";
  if (ms) return age_text(Milliseconds{*ms}) + " ago";
  return satellite.member ? "connected" : "unknown";
}

SatelliteWords upload_columns(const api::ListedSatellite& satellite, const Output& output) {
  const auto& ms = satellite.last_upload_ms;
  if (!ms) return {satellite.uploads && !output.is_plain() ? "never" : "-", "-"};
  const auto backlog = satellite.backlog_entries.value_or(0) + satellite.backlog_keys.value_or(0);
  if (output.is_plain()) return {std::to_string(*ms), std::to_string(backlog)};
  return {age_text(Milliseconds{*ms}) + " ago", grouped(backlog)};
}

Outcome<Exit> list_satellites(const std::string& scope, Context context) {
  auto& output = context.output;
  auto words = satellites_request({"LIST"});
  if (!scope.empty()) words.push_back(scope);
  const auto list = STARLING_TRY(call<api::SatelliteList>(context.access, words));
  if (output.printed_json(list.line)) return Exit::yes;
  std::vector<SatelliteWords> rows;
  SatelliteWords contested;
  SatelliteWords headings{"NAME",    "SCOPE",        "STATE",     "UPSTREAM",
                          "RELEASE", "LAST CONTACT", "INVITATION"};
  const bool shows_uploads =
      output.is_plain() || std::ranges::any_of(list.satellites, &api::ListedSatellite::uploads);
  if (shows_uploads) headings.insert(headings.end(), {"LAST UPLOAD", "BACKLOG"});
  for (const auto& one : list.satellites) {
    rows.push_back({escaped(one.name), escaped(one.scope), presence_text(one, output),
                    escaped(one.member.value_or("-")), escaped(one.release.value_or("-")),
                    contact_text(one, output), escaped(one.invitation)});
    if (shows_uploads)
      std::ranges::move(upload_columns(one, output), std::back_inserter(rows.back()));
    if (one.contested) contested.push_back(one.name);
  }
  if (rows.empty()) {
    output.note("there are no satellites; see starling satellites --help");
  } else {
    output.table(headings, rows);
  }
  if (!contested.empty())
    output.note("claimed by two hosts: " + some_names(contested) + "; see starling doctor");
  return Exit::yes;
}

// What the members know about the writes that only this satellite may have. Empty if it has none.
std::string backlog_warning(const api::ListedSatellite& satellite) {
  if (!satellite.uploads || satellite.state == api::Presence::removed) return "";
  const auto name = escaped(satellite.name);
  const auto known = !satellite.last_upload_ms
                         ? name + " has never uploaded."
                         : fmt::format("{} last uploaded {} ago, and then had a backlog of {}.",
                                       name, age_text(Milliseconds{*satellite.last_upload_ms}),
                                       entries_and_keys(satellite.backlog_entries.value_or(0),
                                                        satellite.backlog_keys.value_or(0)));
  return known +
         " Whatever it has not uploaded stays on its disk; starling cluster leave on that host "
         "would upload it first.";
}

Outcome<Exit> remove_satellite(const ChangeSatellite& command, Context context) {
  const auto all =
      STARLING_TRY(call<api::SatelliteList>(context.access, satellites_request({"LIST"})));
  const auto removed = std::ranges::find(all.satellites, command.name, &api::ListedSatellite::name);
  const auto warning = removed == all.satellites.end() ? "" : backlog_warning(*removed);
  if (!warning.empty()) context.output.note(warning);
  auto words = satellites_request({"REMOVE", command.name});
  if (command.expels) words.emplace_back("EXPEL");
  STARLING_TRY(confirm_for_satellites(
      command.has_yes,
      "The satellite will get no more updates, and will need a new invitation to return.",
      "starling satellites remove " + shell_word(command.name) +
          (command.expels ? " --expel" : "")));
  return carry_out(context, words, "satellite-remove", "starling satellites list", command.name);
}

// The node refuses an unknown name or scope, so these need no confirmation.
Outcome<std::string> prefixes_lost_by_move(const ChangeSatellite& command, const Access& access) {
  auto client = STARLING_TRY(Client::connect(access));
  const auto all = STARLING_TRY(call<api::SatelliteList>(client, satellites_request({"LIST"})));
  const auto list = STARLING_TRY(call<api::ScopeList>(client, satellites_request({"SCOPES"})));
  const auto moved = std::ranges::find(all.satellites, command.name, &api::ListedSatellite::name);
  if (moved == all.satellites.end() || moved->state == api::Presence::removed) return "";
  const auto before = std::ranges::find(list.scopes, moved->scope, &api::ListedScope::name);
  const auto after = std::ranges::find(list.scopes, command.scope, &api::ListedScope::name);
  if (before == list.scopes.end() || after == list.scopes.end()) return "";
  return lost_prefixes(*before, after->db, prefixes_of(*after));
}

Outcome<Exit> move_satellite(const ChangeSatellite& command, Context context) {
  const auto lost = STARLING_TRY(prefixes_lost_by_move(command, context.access));
  if (!lost.empty()) {
    STARLING_TRY(confirm_for_satellites(
        command.has_yes, fmt::format("{} will delete all keys under {}.", command.name, lost),
        fmt::format("starling satellites move {} {}", command.name, command.scope)));
  }
  return carry_out(context, satellites_request({"MOVE", command.name, command.scope}),
                   "satellite-move", "starling satellites list", command.name);
}

void show_progress(const api::SatelliteProgress& progress, Output& output) {
  auto total = progress.complete + progress.behind.size() + progress.away.size();
  for (const auto& one : progress.elsewhere) total += one.satellites.size();
  output.line(fmt::format("{} of {} confirmed all writes that this member had",
                          grouped(progress.complete), plural(total, "satellite", "satellites")));
  if (!progress.behind.empty()) output.line("still behind: " + some_names(progress.behind));
  for (const auto& [member, names] : progress.elsewhere) {
    output.line(fmt::format("not checked, because connected to {}: {}", escaped(member),
                            some_names(names)));
  }
  if (!progress.away.empty()) output.line("away: " + some_names(progress.away));
}

Outcome<Exit> await_satellites(const AwaitSatellites& command, Context context) {
  auto& output = context.output;
  const auto deadline = std::chrono::steady_clock::now() + command.timeout;
  // A position is valid only for one process of the member, and so is this connection.
  auto client = STARLING_TRY(Client::connect(context.access));
  auto words = satellites_request({"PROGRESS", command.scope});
  auto progress = STARLING_TRY(call<api::SatelliteProgress>(client, words));
  words.push_back(std::to_string(progress.position));
  while (!progress.behind.empty() && std::chrono::steady_clock::now() < deadline) {
    output.progress("waiting for " + plural(progress.behind.size(), "satellite", "satellites"));
    std::this_thread::sleep_for(satellite_poll);
    progress = STARLING_TRY(call<api::SatelliteProgress>(client, words));
  }
  output.end_progress();
  if (!output.printed_json(progress.line)) show_progress(progress, output);
  if (!progress.behind.empty()) return Exit::no;
  const bool is_any_connected = progress.complete > 0 || !progress.elsewhere.empty();
  if (!is_any_connected && !progress.away.empty()) return Exit::no;
  if (progress.elsewhere.empty() || command.is_only_here) return Exit::yes;
  output.note(fmt::format(
      "to check those, run starling check here, and then on their member: starling satellites wait "
      "{} --here",
      command.scope));
  return Exit::no;
}

// ---- declarations -------------------------------------------------------------------------------

Command declare_scopes() {
  Command list{"list", "List the scopes", R"(
  starling satellites scopes list
)"};
  list.run = list_scopes;

  Command set{"set", "Create a scope, or replace all of it", R"(
  starling satellites scopes set shops --read price: --read 'to:{name}:' --local-db 1
  starling satellites scopes set meters --send readings --write 'state:{name}:' --keep 3d
  starling satellites scopes set tills --read price: --db 2 --upstream a.example.org:7381

{name} stands for each satellite's name, and needs a separator such as ":" on each side. The
prefixes are in the database of --db (default 0), which cannot have a maximum TTL.

Satellites download a prefix that you add, and delete their keys under one that you leave out.
Those that are offline do so when they return. Local databases, streams and write prefixes
cannot be taken away.

With --send, a satellite's applications add entries with XADD, also offline. They arrive in the
members' stream of that name, with the additional fields _satellite and _id.

With --write, each satellite owns the keys with that prefix, which must contain {name}. The
members mirror them, and their own clients can only read them.

--forget-after is for hosts without a disk, which enrol again after each boot. A satellite is
forgotten between TIME and twice TIME after its last link, or later if its upstream was down.
Its name then becomes free. Without {name} or --name, it is forgotten only while another
satellite of its scope is connected.
)"};
  auto& options = set.runs<SetScope>(set_scope);
  set.add("NAME", options.name, "The scope's name: a-z, 0-9 and -");
  set.add("--read PREFIX", options.read, "Satellites mirror the keys with this prefix");
  set.add("--send STREAM", options.send, "Satellites add entries to this stream");
  set.add("--write PREFIX", options.write, "Each satellite owns the keys with this prefix");
  set.add("--keep TIME", options.keep, "How long a satellite keeps an entry after delivering it")
      .default_value = usual_keep;
  set.add("--rate SIZE", options.rate, "How much each satellite may upload a day; more is delayed")
      .default_value = usual_rate;
  set.add("--local-db N", options.local_databases,
          "A database that each satellite may write to, and that never leaves it");
  set.add("--upstream ADDRESS", options.upstreams,
          "The HOST:PORT of a member that satellites connect to; by default, this member");
  set.add("--forget-after TIME", options.forget_after,
          "Forget satellites that have been away for this long");
  set.add_yes(options.has_yes);

  Command command{"scopes", "Define which keys satellites get", R"(
  starling satellites scopes
  starling satellites scopes set shops --read price: --read 'to:{name}:' --local-db 1
)"};
  command.subcommands = {list, set};
  command.has_default = true;
  return command;
}

Command declare_satellite_invite() {
  Command command{"invite", "Create an invitation for satellites", R"(
  starling satellites invite shops --name s17       # for one host, valid for an hour
  starling satellites invite shops --valid forever  # for any number of hosts
  starling satellites invite --list
  starling satellites invite --revoke 5d0c7e21a9b34f68

The host runs starling join INVITATION, or reads it from the join setting under [peers]. Without
--name, each host claims the name in its settings, which no other host may ever have used.

An invitation works through any member. Keep it secret, because anyone who has it can read the
scope. Expelling a member, or restoring the cluster from a backup, revokes all invitations.
)"};
  auto& options = command.runs<InviteSatellite>(invite_satellite);
  command.add("[SCOPE]", options.scope, "The scope that the hosts get");
  command.add("--name NAME", options.name, "Admit only one host, under this name");
  command.add("--valid TIME", options.valid, "How long it is valid, or forever").default_value =
      "1h";
  command.add("--list", options.lists, "List the open invitations").excludes = {"SCOPE", "--name",
                                                                                "--valid"};
  command.add("--revoke ID", options.revoked, "Revoke an invitation, given by its id or in full")
      .excludes = {"SCOPE", "--name", "--valid", "--list"};
  command.add("--yes", options.has_yes, "Do not ask about keys that the satellite cannot hold");
  return command;
}

Command declare_satellite_list() {
  Command command{"list", "List the satellites and their states", R"(
  starling satellites list
  starling satellites list shops --plain | grep -w away

    in sync   It is connected, and has held all keys of its scope within the last minute.
    behind    It is connected, but is still downloading or cannot store everything.
    away      It is not connected to any member that is alive.
    removed   It is refused by all members. It stays listed for 30 days.

The state of a satellite that uses another member is that member's last report. It is usually
less than a minute old. BACKLOG counts the entries and keys that were left after the last upload.
)"};
  auto& options = command.runs<std::string>(list_satellites);
  command.add("[SCOPE]", options, "List only the satellites of this scope");
  return command;
}

Command declare_satellite_wait() {
  Command command{"wait", "Wait until the connected satellites have all writes made so far", R"(
  starling set price:4711 1.99 && starling satellites wait shops

Waits for the writes that this member has, and for the satellites that are connected to it or
have just lost their link. All others are named. Write prefixes are not covered.

Exits with 0 if every connected satellite has confirmed the writes, even if others are away.
Exits with 1 after the timeout, if all are away, or if some are connected to another member. In
the last case, run starling check, and then this command with --here on each of those members.
)"};
  auto& options = command.runs<AwaitSatellites>(await_satellites);
  command.add("SCOPE", options.scope, "The scope whose satellites to wait for");
  command.add("--timeout TIME", options.timeout, "How long to wait").default_value = "60s";
  command.add("--here", options.is_only_here, "Ignore satellites that use another member");
  return command;
}

Command declare_satellite_move() {
  Command command{"move", "Move a satellite to another scope", R"(
  starling satellites move s17 outlets

The satellite downloads the keys that it gains, and deletes those that it loses. The new scope
must have all local databases, streams and write prefixes of the old one.
)"};
  auto& options = command.runs<ChangeSatellite>(move_satellite);
  command.add("NAME", options.name, "The satellite");
  command.add("SCOPE", options.scope, "Its new scope");
  command.add_yes(options.has_yes);
  return command;
}

Command declare_satellite_remove() {
  Command command{"remove", "Disconnect a satellite permanently", R"(
  starling satellites remove s17
  starling satellites remove s17 --expel  # it was stolen

The host keeps the data that it has. Each member refuses it as soon as it hears of the removal,
so a member that is cut off serves it until then. The invitations for this name are revoked, and
only a new one with --name can use the name again.

To retire a satellite that uploads, run starling cluster leave on it instead.
)"};
  auto& options = command.runs<ChangeSatellite>(remove_satellite);
  command.add("NAME", options.name, "The satellite");
  command.add("--expel", options.expels,
              "Also revoke the shared invitation that it used, and name its other hosts");
  command.add_yes(options.has_yes);
  return command;
}

}

Command declare_satellites() {
  Command command{"satellites", "Manage hosts that hold only some key prefixes", R"(
  starling satellites scopes set shops --read price: --read 'to:{name}:' --local-db 1
  starling satellites invite shops --name s17  # then, on that host: starling join INVITATION
  starling satellites list
  starling satellites wait shops

A satellite is not a member. It mirrors only the prefixes of its scope, uploads only what its
scope allows, and works offline. No member waits for it. Run these commands on any member.
)"};
  command.subcommands = {declare_satellite_list(),   declare_scopes(),
                         declare_satellite_invite(), declare_satellite_wait(),
                         declare_satellite_move(),   declare_satellite_remove()};
  return command;
}

}
