#pragma once
// The functions that declare the commands, and the few types and helpers that commands share.

#include "tools/starling/client/daemon.h"
#include "tools/starling/commands/command.h"

namespace starling::cli {

// Each is defined in the file of the same name, unless a comment names another.
Command declare_adopt();
Command declare_anchors();
Command declare_approve();  // voters.cc
Command declare_backup();
Command declare_check();
Command declare_clock();  // membership.cc
Command declare_conflict_rules();
Command declare_conflicts_list();     // conflicts.cc
Command declare_conflicts_restore();  // conflicts.cc
Command declare_conflicts_show();     // conflicts.cc
Command declare_del();                // set.cc
Command declare_diff();
Command declare_doctor();
Command declare_erase();  // points.cc
Command declare_evidence();
Command declare_export();
Command declare_expose();
Command declare_forecast();
Command declare_forget();  // membership.cc
Command declare_freeze();
Command declare_get();
Command declare_health();
Command declare_history_list();  // history.cc
Command declare_import();
Command declare_init();
Command declare_invite();  // join.cc
Command declare_join();
Command declare_leave();  // membership.cc
Command declare_max_ttl();
Command declare_meet();  // membership.cc
Command declare_members();
Command declare_metrics();
Command declare_pairs();
Command declare_points();
Command declare_redis();
Command declare_report();
Command declare_rescue();
Command declare_rotate_key();  // membership.cc
Command declare_satellites();
Command declare_scan();
Command declare_set();
Command declare_spec();
Command declare_status();
Command declare_streams();
Command declare_survey();
Command declare_thaw();  // freeze.cc
Command declare_token();
Command declare_top();
Command declare_tuning();  // forecast.cc
Command declare_undo();
Command declare_upgrade();  // check.cc
Command declare_verify();
Command declare_version();  // status.cc
Command declare_voters();
Command declare_watch();
Command declare_why();

inline constexpr const char* system_certificates = "/etc/ssl/certs/ca-certificates.crt";

struct Init {
  std::string folder;
  std::string name;
  bool awaits_join = false;
};

struct Health {
  std::optional<std::string> specification;  // Its id; empty: all specifications.
  bool is_ahead = false;                     // As expected in an hour.
};

struct ConflictRule {
  std::string word;  // The rule to add or test, or the id to revoke.
  std::optional<std::string> prefix;
  std::vector<std::string> preferred{};  // Members.
  std::string after{};                   // The key whose conflict led to the rule.
  std::uint64_t until_ms = 0;            // Since 1970; 0: for ever.
};

// Times and members, as typed.
struct ChangeFilter {
  std::optional<std::string> since;
  std::optional<std::string> until;
  std::vector<std::string> by;
};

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
bool show_if_proposal(const api::CodedText& reply, Output& output);
// init.cc
Outcome<Exit> initialise(const Init& command, Context context);
// history.cc: declares --since, --until and --by.
void add_change_filter(Command& command, ChangeFilter& filter);
// conflict_rules.cc
Outcome<Exit> add_conflict_rule(const ConflictRule& command, Context context);
// spec.cc: tests this text, and then applies it. `typed` is the command that takes --yes.
Outcome<Exit> apply_specification(const std::string& text, bool has_yes, const std::string& typed,
                                  Context context);
// spec.cc: `starling health --spec`.
Outcome<Exit> health_by_rules(const Health& command, Context context);

}
