#pragma once
// The commands of this program: one struct for each, filled by the command line, and its `run`.

#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "tools/starling/client/client.h"
#include "tools/starling/client/daemon.h"
#include "tools/starling/format/output.h"
#include "tools/starling/format/report_file.h"

namespace starling::cli {

struct Init {
  std::string folder;
  std::string name;
  bool awaits_join = false;
};

struct Status {};
struct Metrics {
  std::string word;  // Only metrics whose name contains it.
};
struct Members {
  bool lists_all = false;  // Otherwise a large cluster shows only the members with a problem.
  std::string state{};     // Filters; an empty one matches every member.
  std::string site{};
  std::string name{};  // A pattern, as in a shell.
};
struct Survey {};
struct Streams {
  std::string prefix;
};
struct Pairs {
  std::string action;  // "plan"; otherwise the members are listed.
  std::optional<std::size_t> count;
};
struct Health {
  std::optional<std::string> specification;  // Its id; empty: all specifications.
  bool is_ahead = false;                     // As expected in an hour.
};
struct Forecast {};
struct Tuning {};
struct Spec {
  enum class Action { list, checks, show, history, diff, test, apply, remove };
  Action action = Action::list;
  std::string name;  // An id; for test and apply: a file.
  std::optional<std::uint64_t> version;
  bool is_sure = false;
};
struct Voters {
  std::string action;              // "plan", "propose" or "trust"; otherwise the voters are listed.
  std::vector<std::string> words;  // The voters to propose, or the hash to trust.
  std::vector<std::string> guarded;
  std::string permit;
  std::string permit_on;
  bool is_anew = false;
  bool is_forced = false;
};
struct Approve {
  std::string hash;
  bool has_yes = false;
  bool is_forced = false;
};
struct Report {
  enum class Action { make, show, verify };
  Action action = Action::make;
  std::string file;  // For show and verify.
  ReportFormat format = ReportFormat::text;
  Milliseconds period{std::chrono::hours{24}};
  bool is_full = false;
};
struct Top {
  bool is_once = false;
  Milliseconds every{1'000};
};
struct Doctor {
  std::string config = standard_config;
};
struct Expose {
  std::string address = "0.0.0.0:7379";
  std::string config = standard_config;
  bool has_yes = false;
};
struct Version {};

struct Get {
  std::string key;
  std::optional<std::string> at{};  // A past time or a restore point, as typed.
};
struct Set {
  std::string key;
  std::string value;
  bool is_from_stdin = false;
  std::optional<Milliseconds> ttl;
};
struct Del {
  std::vector<std::string> keys;
};
struct Scan {
  std::string prefix;
  std::optional<std::size_t> keys_max;
  std::string type{};  // Empty: any.
};
struct Redis {
  std::vector<std::string> words;
  bool is_last_from_stdin = false;
  bool has_timeout = false;  // False: wait for replies without a limit.
};

struct Export {
  std::string file;  // "-": standard output.
  std::string prefix;
  std::optional<std::string> at{};  // As in Get.
};
inline constexpr const char* system_certificates = "/etc/ssl/certs/ca-certificates.crt";
struct Import {
  std::string file;  // "-": standard input. Or the URL of a Redis server.
  bool overwrites = false;
  bool rewrites = false;  // Overwrites without comparing.
  bool follows = false;   // Only for a server, like `certificate_file`.
  std::string certificate_file = system_certificates;
};

struct Watch {
  std::string prefix;
  std::string program;     // Run by the shell after changes; empty: print them.
  std::string state_file;  // Empty: none.
  bool is_initial = false;
  bool skips_wait =
      false;  // The program does not wait for the earlier writes of a change's writer.
};

struct Check {
  bool is_whole_roster = false;
  Milliseconds within{30'000};
};
struct Upgrade {
  std::string to;  // A release; empty: any that is new.
  Milliseconds within{30'000};
};
struct Diff {
  std::vector<std::string> sides;  // One member: compare this node with it. Two: A and B.
  bool is_with_all = false;
  bool is_stat = false;
  bool has_values = false;
  std::vector<std::string> prefixes;  // With Access::database, these two make a KeyFilter.
  std::vector<std::string> excluded;
  std::optional<std::size_t> keys_max;
  std::optional<Milliseconds> ttl_tolerance{};  // These two are for a side that is no member.
  std::string certificate_file = system_certificates;
};
struct Why {
  std::string key;
  std::optional<std::string> element{};  // A field or member of the key.
  std::string type{};                    // The key's type; empty: ask this node.
};
struct Conflicts {
  enum class Action { list, show, restore };
  Action action = Action::list;
  std::string key;                       // For show and restore.
  std::optional<std::string> element{};  // Only this field or member of it.
  std::optional<std::string> value;      // To restore instead of the lost one.
  bool is_for_all = false;               // Keep the decision as a rule for the prefix.
  std::string prefix;
  std::optional<Milliseconds> since;  // The rest is for list.
  std::optional<std::size_t> keys_max;
};
struct Precedents {
  enum class Action { list, add, revoke, test };
  Action action = Action::list;
  std::string word;  // The rule to add or test, or the id to revoke.
  std::optional<std::string> prefix;
  std::vector<std::string> preferred{};  // Members.
  std::string after{};                   // The key whose conflict led to the rule.
  std::uint64_t until_ms = 0;            // Since 1970; 0: for ever.
};
struct Rescue {
  enum class Action { list, apply, discard };
  Action action = Action::list;
  std::vector<std::string> keys;
  bool is_all = false;
  bool has_yes = false;
  bool is_dry_run = false;
  std::optional<std::size_t> keys_max;  // At most this many are shown.
};
// Times and members, as typed.
struct ChangeFilter {
  std::optional<std::string> since;
  std::optional<std::string> until;
  std::vector<std::string> by;
};
struct History {
  std::optional<std::string> key;
  std::optional<std::string> prefix;
  ChangeFilter changes;
  bool lists_keys = false;
  std::optional<std::size_t> rows_max;
  // `history erase`, with `prefix` or for everything. Without either, "erase" is a key.
  bool erases = false;
  bool is_everything = false;
  bool has_yes = false;
};
struct Points {
  std::string action;  // "add" or "remove"; otherwise the points are listed.
  std::string name;
  Milliseconds lasts{};
};
struct Anchors {
  bool starts = false;  // Otherwise the hours are listed.
  // Each of these three stays as it is if it is empty.
  std::vector<std::string> prefixes{};
  std::vector<std::string> witnesses{};
  std::string verification{};
  std::string specification{};  // Empty: the one that has [anchors], or else the sample.
  bool is_dry_run = false;
  bool has_yes = false;
  std::size_t rows_max = 10;
};
struct Evidence {
  std::optional<std::string> prefix;
  std::optional<std::string> at;
  bool is_without_values = false;
  std::string file;  // To verify, against the next two. Empty: evidence is made.
  std::optional<std::string> anchor;
  std::vector<std::string> keys;
};
struct Undo {
  std::optional<std::string> key;
  std::vector<std::string> prefixes;
  bool is_all = false;
  ChangeFilter changes;
  bool is_even_changed = false;
  bool is_partial = false;
  bool allows_stale = false;
  bool keeps_created = false;
  bool restores_popped = false;
  bool is_dry_run = false;
  bool has_yes = false;
};
struct MaxTtl {
  std::string typed;                // The TTL as typed; empty: only list the limits.
  std::chrono::milliseconds ttl{};  // Zero: lifts the limit.
  std::chrono::milliseconds within{};
  bool allows_database_0 = false;
  bool has_yes = false;
};
struct Adopt {
  bool has_yes = false;
};
struct Verify {
  std::string prefix;
  bool repairs = false;
};
struct Freeze {
  bool is_on = true;  // False: thaw.
};

struct Forget {
  std::string member;
  bool is_sure = false;
  bool is_expulsion = false;  // Also if the member is alive.
};
struct Token {
  std::string action = "list";
  std::optional<std::string> argument;  // A file to add, or an id to revoke.
};
struct Invite {
  unsigned uses = 1;
  Milliseconds valid_for{std::chrono::hours{1}};
  bool lists = false;
  std::optional<std::string> revoked{};  // An id, or a whole invitation.
};
struct Join {
  std::string invitation;
  bool keeps_data = false;
  bool is_forced = false;
  std::string decision{};  // The hash that --voters demands.
  bool has_yes = false;
};
struct RotateKey {};
struct Meet {
  std::string address;
};
struct Leave {
  Milliseconds timeout{60'000};
  bool is_sure = false;
};
struct FollowClock {
  std::string member;
  bool is_sure = false;
};
struct Backup {
  std::string folder;
};
struct Restore {
  std::string folder;
  std::string data_dir;
  std::string config;
};

using Command = std::variant<Init, Status, Metrics, Members, Survey, Streams, Health, Forecast,
                             Tuning, Spec, Report, Top, Doctor, Version, Get, Set, Del, Scan, Redis,
                             Export, Import, Watch, Check, Diff, Why, Conflicts, Precedents, Rescue,
                             Adopt, Verify, Freeze, Leave, Forget, Invite, Token, Join, RotateKey,
                             Meet, Backup, Restore, Expose, Upgrade, MaxTtl, History, Undo, Points,
                             Anchors, Evidence, Voters, Approve, Pairs, FollowClock>;

struct Invocation {
  Access access;
  Output::Options look;
  Command command;
};

struct Context {
  const Access& access;
  Output& output;
};

Outcome<Exit> run(const Init& command, Context context);
Outcome<Exit> run(const Status& command, Context context);
Outcome<Exit> run(const Metrics& command, Context context);
Outcome<Exit> run(const Members& command, Context context);
Outcome<Exit> run(const Survey& command, Context context);
Outcome<Exit> run(const Streams& command, Context context);
Outcome<Exit> run(const Pairs& command, Context context);
Outcome<Exit> run(const Health& command, Context context);
Outcome<Exit> run(const Forecast& command, Context context);
Outcome<Exit> run(const Tuning& command, Context context);
Outcome<Exit> run(const Spec& command, Context context);
Outcome<Exit> run(const Voters& command, Context context);
Outcome<Exit> run(const Approve& command, Context context);
Outcome<Exit> run(const Report& command, Context context);
Outcome<Exit> run(const Top& command, Context context);
Outcome<Exit> run(const Doctor& command, Context context);
Outcome<Exit> run(const Version& command, Context context);
Outcome<Exit> run(const Get& command, Context context);
Outcome<Exit> run(const Set& command, Context context);
Outcome<Exit> run(const Del& command, Context context);
Outcome<Exit> run(const Scan& command, Context context);
Outcome<Exit> run(const Redis& command, Context context);
Outcome<Exit> run(const Export& command, Context context);
Outcome<Exit> run(const Import& command, Context context);
Outcome<Exit> run(const Watch& command, Context context);
Outcome<Exit> run(const Check& command, Context context);
Outcome<Exit> run(const Diff& command, Context context);
Outcome<Exit> run(const Why& command, Context context);
Outcome<Exit> run(const Conflicts& command, Context context);
Outcome<Exit> run(const Precedents& command, Context context);
Outcome<Exit> run(const Rescue& command, Context context);
Outcome<Exit> run(const History& command, Context context);
Outcome<Exit> run(const Undo& command, Context context);
Outcome<Exit> run(const Anchors& command, Context context);
Outcome<Exit> run(const Evidence& command, Context context);
Outcome<Exit> run(const Points& command, Context context);
Outcome<Exit> run(const MaxTtl& command, Context context);
Outcome<Exit> run(const Adopt& command, Context context);
Outcome<Exit> run(const Verify& command, Context context);
Outcome<Exit> run(const Freeze& command, Context context);
Outcome<Exit> run(const Forget& command, Context context);
Outcome<Exit> run(const Invite& command, Context context);
Outcome<Exit> run(const Token& command, Context context);
Outcome<Exit> run(const Join& command, Context context);
Outcome<Exit> run(const RotateKey& command, Context context);
Outcome<Exit> run(const Meet& command, Context context);
Outcome<Exit> run(const Leave& command, Context context);
Outcome<Exit> run(const FollowClock& command, Context context);
Outcome<Exit> run(const Backup& command, Context context);
Outcome<Exit> run(const Restore& command, Context context);
Outcome<Exit> run(const Expose& command, Context context);
Outcome<Exit> run(const Upgrade& command, Context context);

// membership.cc: prints what was done. `type` and `argument` are fields of the JSON output.
Exit show_done(Context context, const std::string& text, const char* type,
               const std::string& argument, const char* next);
// membership.cc: sends a command and prints the reply, a sentence. The default of `argument` is the
// last word.
Outcome<Exit> carry_out(Context context, const std::vector<std::string>& words, const char* type,
                        const char* next, const std::optional<std::string>& argument = {});
// verify.cc: checks the whole store, and notes the result on stderr.
Outcome<bool> is_store_sound(Client& client, Output& output);
// voters.cc: if the node has proposed a change instead of making it, prints that and returns true.
bool show_if_proposal(const std::string& reply, Output& output);
// points.cc
Outcome<Exit> erase_history(const History& command, Context context);
// precedents.cc
Outcome<Exit> adopt_precedent(const Precedents& command, Context context);
// spec.cc: tests or applies this text. `typed` is the command that takes --yes.
Outcome<Exit> apply_specification(const Spec& command, const std::string& text,
                                  const std::string& typed, Context context);
// spec.cc: `starling health --spec`.
Outcome<Exit> health_by_rules(const Health& command, Context context);

}
