#include "tools/starling/command_line.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <utility>

#include "text/words.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/passwords.h"
#include "tools/starling/help.h"

namespace starling::cli {
namespace {

using Arguments = std::vector<std::string>;

// The spellings of earlier releases. They keep working, but the help does not list them.
// "backup DIR" applies when DIR is not a subcommand.
constexpr std::pair<std::string_view, std::string_view> old_spellings[] = {
    {"adopt", "node adopt"},           {"anchors", "audit anchors"},
    {"approve", "policy approve"},     {"backup DIR", "backup create"},
    {"clock", "node clock"},           {"evidence", "audit evidence"},
    {"export", "kv export"},           {"expose", "node expose"},
    {"forecast", "node forecast"},     {"forget", "cluster forget"},
    {"freeze", "node freeze"},         {"import", "kv import"},
    {"leave", "cluster leave"},        {"max-ttl", "kv max-ttl"},
    {"meet", "cluster meet"},          {"metrics", "node metrics"},
    {"pairs", "cluster pairs"},        {"points", "history points"},
    {"precedents", "conflicts rules"}, {"report", "audit report"},
    {"rescue", "conflicts rescue"},    {"restore", "backup restore"},
    {"rotate-key", "node rotate-key"}, {"scan", "kv scan"},
    {"spec", "policy spec"},           {"streams", "kv streams"},
    {"survey", "cluster survey"},      {"thaw", "node thaw"},
    {"token", "cluster token"},        {"tuning", "node tuning"},
    {"undo", "history undo"},          {"upgrade", "cluster upgrade"},
    {"verify", "node verify"},         {"voters", "policy voters"}};

Arguments new_spelling(std::string_view old) {
  for (const auto& [before, now] : old_spellings) {
    if (before == old) return CLI::detail::split(std::string{now}, ' ');
  }
  return {};
}

// Returns the names and paths of all commands below `root`, the top level first.
std::vector<std::pair<std::string, std::string>> all_commands(const Command& root) {
  std::vector<std::pair<std::string, std::string>> all;
  std::vector<std::pair<const Command*, std::string>> groups{{&root, ""}};
  for (std::size_t at = 0; at < groups.size(); ++at) {
    const auto [group, path] = groups[at];
    for (const auto& one : group->subcommands) {
      all.emplace_back(one.name, path + one.name);
      groups.emplace_back(&one, path + one.name + " ");
    }
  }
  return all;
}

Arguments subcommand_names(const Command& group) {
  Arguments names;
  for (const auto& one : group.subcommands) names.push_back(one.name);
  return names;
}

const Option* option_below(const Command& command, std::string_view name) {
  for (const auto& one : command.subcommands) {
    if (const auto* const found = option_below(one, name)) return found;
  }
  return command.option(name);
}

// CLI11 splits "[a,b]" into two values and drops "++", but both are valid keys. A leading zero
// byte, which no real argument contains, hides them from it.
std::string masked(const std::string& word) {
  return word.starts_with('[') || word == "++" ? '\0' + word : word;
}
std::string unmasked(const std::string& word) {
  return word.substr(word.starts_with('\0') ? 1 : 0);
}

void declare_options(const Command& command, CLI::App& app) {
  for (const auto& option : command.options) {
    const auto names = option.is_flag() ? option.syntax : option.name();
    auto* const added = option.is_flag() ? app.add_flag(names) : app.add_option(names);
    if (option.is_repeatable)
      added->expected(1, -1)->allow_extra_args(option.syntax.contains("..."));
    if (option.syntax.contains(" [")) added->expected(0, 1);
    added->required(option.is_required)->envname(option.variable)->delimiter(option.delimiter);
    for (const auto& other : option.needs) added->needs(app.get_option(other));
    for (const auto& other : option.excludes) added->excludes(app.get_option(other));
  }
}

Outcome<void> store_options(Command& command, const CLI::App& app) {
  for (auto& option : command.options) {
    const auto& parsed = *app.get_option(option.name());
    if (option.is_flag() && (parsed.empty() || !parsed.as<bool>())) continue;
    for (const auto& word : parsed.results()) option.given.push_back(unmasked(word));
    const bool uses_default = option.given.empty() && !option.default_value.empty();
    for (const auto& value : uses_default ? Arguments{option.default_value} : option.given) {
      if (!option.choices.empty() && !std::ranges::contains(option.choices, value)) {
        return failure(option.name() + ": " + escaped(value) + " is not one of " +
                       text::join(option.choices) + did_you_mean(value, option.choices));
      }
      if (option.store) STARLING_TRY(option.store(option, value));
    }
  }
  return {};
}

// Parses in two passes. The first finds the command and removes its names from the words, so that
// options may come between them. In the second, CLI11 sees only the subcommands on that path, so it
// can neither skip a mistyped command nor mistake a key for one.
class CommandLine {
 public:
  explicit CommandLine(Arguments words) : words_{std::move(words)} { add_global_options(); }

  Outcome<Parsed> parse() {
    const auto start = next_word(0);
    if (start < words_.size() && words_[start] == "help") parse_help(start);
    const auto first = next_word(start);
    if (first < words_.size() && std::ranges::contains(alias_names(), words_[first]))
      return parse_alias(take(first));
    STARLING_TRY(find_command(first));
    if (chosen().name == "redis") STARLING_TRY(protect_redis_command(first));
    if (wants_help_) return help();
    auto parsed = parse_options(first);
    if (!parsed && parsed.error().remedy.empty()) parsed.error().remedy = name_ + " --help";
    return parsed;
  }

 private:
  void add_global_options() {
    auto& access = invocation_.access;
    root_.add("--addr ADDRESS", address_, "The node's unix socket, or HOST:PORT").variable =
        "STARLING_ADDR";
    root_
        .add("--password-file FILE", access.password_file,
             "Read the password from the first line of this file; only TCP needs one")
        .variable = "STARLING_PASSWORD_FILE";
    root_.add("--user NAME", access.user, "Log in as this user").variable = "STARLING_USER";
    root_
        .add("--cacert FILE", access.certificate_file,
             "Connect with TLS and trust this certificate; needed for TCP to another host")
        .variable = "STARLING_CACERT";
    auto& database = root_.add("--db N", access.database, "Database to use: 0 (default) to 15");
    database.variable = "STARLING_DB";
    database.range = {0, 15};
    root_.add("--timeout TIME", access.timeout, "Timeout for each reply").default_value = "20s";
    root_.add("--json", "Print JSON, one object per line");
    root_.add("--plain", "Print stable, tab-separated columns without a header, for scripts")
        .excludes = {"--json"};
    root_.add("--color WHEN", color_, "When to use colours").choices = {"auto", "always", "never"};
    root_.add("-q,--quiet", invocation_.look.is_quiet, "Print only data and errors");
    root_.add("--version", "Show the version of this program");
  }

  const Command& chosen() const { return *path_.back(); }
  bool has(std::string_view global) const { return !root_.option(global)->given.empty(); }
  HelpText help() const { return {help_text(*named_, name_)}; }
  Arguments::iterator position(std::size_t at) {
    return words_.begin() + static_cast<std::ptrdiff_t>(at);
  }

  std::string take(std::size_t at) {
    auto word = words_[at];
    words_.erase(position(at));
    return word;
  }

  void parse_help(std::size_t at) {
    take(at);
    wants_help_ = true;
  }

  void enter(const std::string& name) {
    path_.push_back(named_ = chosen().subcommand(name));
    name_ += " " + name;
  }

  const Option* find_option(const std::string& word) const {
    const auto name = word.substr(0, word.find('='));
    const auto* const own = path_.size() > 1 ? option_below(chosen(), name) : nullptr;
    return own != nullptr ? own : root_.option(name);
  }

  // Returns the index of the first word from `at` on that is neither an option nor its value. After
  // an unknown option it returns the end, and leaves the error to CLI11.
  std::size_t next_word(std::size_t at) const {
    for (; at < words_.size() && words_[at].starts_with('-') && words_[at] != "-"; ++at) {
      if (words_[at] == "--") return at + 1;
      if (words_[at] == "-h" || words_[at] == "--help") continue;
      // All short options are flags, so the first of a bundle such as -qx stands for the rest.
      const auto* const option =
          find_option(words_[at].starts_with("--") ? words_[at] : words_[at].substr(0, 2));
      if (option == nullptr) return words_.size();
      if (!option->is_flag() && !words_[at].contains('=')) ++at;
    }
    return std::min(at, words_.size());
  }

  Outcome<Parsed> parse_alias(const std::string& name) const {
    if (wants_help_ || std::ranges::contains(words_, "--help") ||
        std::ranges::contains(words_, "-h"))
      return HelpText{alias_help(name)};
    return STARLING_TRY(expand_alias(name, words_));
  }

  Outcome<void> find_command(std::size_t first) {
    for (auto at = first; at < words_.size() && !chosen().run; at = next_word(first)) {
      const auto word = words_[at];
      const bool is_known = chosen().subcommand(word) != nullptr;
      const bool takes_key =
          chosen().has_default &&
          std::ranges::any_of(chosen().subcommands.front().options, &Option::is_positional);
      if (takes_key && (!is_known || (at > first && words_[at - 1] == "--"))) {
        possible_typo_ = did_you_mean(word, subcommand_names(chosen()));
        break;
      }
      if (is_known) {
        enter(take(at));
      } else if (word == "help") {
        parse_help(at);
      } else if (const auto names = new_spelling(word); path_.size() == 1 && !names.empty()) {
        take(at);
        for (const auto& name : names) enter(name);
      } else if (const auto implied = new_spelling(chosen().name + " DIR"); implied.empty()) {
        return unknown_command(
            word, name_ + " --help" +
                      (path_.size() > 1 ? "" : "; for a Redis command: starling redis COMMAND"));
      } else if (resembles_command(word)) {
        return unknown_command(word, name_ + " --help; if you meant a directory: " + name_ + " " +
                                         implied.back() + " " + word);
      } else {
        enter(implied.back());
      }
    }
    if (chosen().has_default) path_.push_back(&chosen().subcommands.front());
    return {};
  }

  // "backup restor" and "backup list" must not create a directory.
  bool resembles_command(const std::string& word) const {
    const auto is_letter = [](unsigned char byte) { return std::isalpha(byte) != 0; };
    if (word == chosen().name || !std::ranges::all_of(word, is_letter)) return false;
    Arguments verbs{"ls", "rm", "delete", "prune", "info", "inspect", "save", "load", "run", "now"};
    for (const auto& [name, path] : all_commands(root_)) verbs.push_back(name);
    return std::ranges::contains(verbs, word) ||
           !did_you_mean(word, subcommand_names(chosen())).empty();
  }

  std::unexpected<Failure> unknown_command(const std::string& word, std::string remedy) const {
    const bool is_top = path_.size() == 1;
    auto hint = is_top ? "" : did_you_mean(word, subcommand_names(chosen()));
    auto all = all_commands(root_);
    for (const auto& name : alias_names()) all.emplace_back(name, name);
    Arguments names;
    for (const auto& [name, path] : all) names.push_back(name);
    const auto nearest = nearest_word(word, names);
    // Many groups have a "list", and another group's is unlikely to help.
    if (hint.empty() && nearest && std::ranges::count(names, *nearest) <= (is_top ? 3 : 2)) {
      const auto found =
          std::ranges::find_if(all, [&](const auto& one) { return one.first == *nearest; });
      hint = (is_top ? "; did you mean " : "; did you mean starling ") + found->second + "?";
    }
    return failure("no such command: " + (is_top ? "" : chosen().name + " ") + escaped(word) + hint,
                   std::move(remedy));
  }

  // Puts "--" before the Redis command, because CLI11 would interpret words such as -inf.
  Outcome<void> protect_redis_command(std::size_t first) {
    const auto command = position(next_word(first));
    if (command == words_.end()) return {};
    // A script written for redis-cli would print the help, and appear to succeed.
    if (std::find(words_.begin(), command, "-h") != command) {
      return failure("redis: -h does not select a host; nothing was sent",
                     "starling --addr HOST:PORT redis COMMAND");
    }
    if (command != position(first) && command[-1] == "--") return {};
    // Otherwise "DEL k --db 3" would delete three keys from database 0.
    for (const auto& word : std::ranges::subrange{command, words_.end()}) {
      if (!word.starts_with('-') ||
          (find_option(word) == nullptr && word != "-h" && word != "--help"))
        continue;
      return failure(
          "redis: " + escaped(word) + " follows the Redis command; nothing was sent",
          "put options before the command, or send the word as data: starling redis -- COMMAND");
    }
    words_.insert(command, "--");
    return {};
  }

  // Rewrites the words that CLI11 would misread. It takes the word after "--value=" as the value,
  // reads "--yes=" as consent, and still accepts global options after "--".
  Outcome<Arguments> unambiguous_words() const {
    Arguments result;
    bool is_in_list = false;  // After an option such as "--prefer A B", which "--" ends.
    auto word = words_.begin();
    for (; word != words_.end() && *word != "--"; ++word) {
      result.push_back(masked(*word));
      const auto* const option = word->starts_with('-') ? find_option(*word) : nullptr;
      if (option == nullptr) continue;
      is_in_list = option->syntax.ends_with("...");
      const bool needs_value = !option->is_flag() && !option->syntax.ends_with(']');
      if (*word == option->name() + "=") {
        if (option->is_flag()) return failure(*word + ": expected true or false");
        result.back().pop_back();
        result.emplace_back();
      } else if (needs_value && !word->contains('=') && word + 1 != words_.end()) {
        result.push_back(masked(*++word));
      }
    }
    if (word == words_.end()) return result;
    if (is_in_list) result.push_back(*word);
    while (++word != words_.end()) result.push_back('\0' + *word);
    return result;
  }

  Outcome<Parsed> parse_options(std::size_t first) {
    // "spec remove ID --version 2" must fail, instead of printing the program's version.
    if (path_.size() > 1)
      std::erase_if(root_.options, [](const Option& one) { return one.syntax == "--version"; });
    CLI::App program;
    declare_options(root_, program);
    auto* app = &program;
    for (std::size_t depth = 1; depth < path_.size(); ++depth) {
      app = app->require_subcommand(1)->add_subcommand(path_[depth]->name)->fallthrough();
      declare_options(*path_[depth], *app);
      words_.insert(position(first++), path_[depth]->name);
      invocation_.path += " " + path_[depth]->name;
    }
    invocation_.command = chosen();
    const auto words = STARLING_TRY(unambiguous_words());
    try {
      Arguments reversed{words.rbegin(), words.rend()};
      program.parse(reversed);
      STARLING_TRY(store_options(root_, program));
      if (chosen().run) STARLING_TRY(store_options(invocation_.command, *app));
    } catch (const CLI::CallForHelp&) {
      return help();
    } catch (const CLI::ParseError& error) {
      auto extras = program.remaining(true);
      std::erase(extras, "--");
      if (!extras.empty()) return unexpected_argument(extras.front());
      return failure(escaped(error.what()));
    }
    return finish();
  }

  std::unexpected<Failure> unexpected_argument(const std::string& word) const {
    const auto what = "unexpected argument: " + escaped(unmasked(word));
    if (!possible_typo_.empty()) return failure(what + possible_typo_);
    if (!word.starts_with('-')) return failure(what);
    for (const auto& one : named_->subcommands) {
      if (path_.size() == 1 || one.option(word) == nullptr) continue;
      return failure(what + "; it is an option of " + name_ + " " + one.name);
    }
    Arguments known;
    for (const auto* command : {&chosen(), &root_}) {
      for (const auto& option : command->options) known.push_back(option.name());
    }
    return failure(what + did_you_mean(word, known));
  }

  Outcome<Parsed> finish() {
    if (path_.size() == 1 && has("--version")) return HelpText{"starling " STARLING_VERSION "\n"};
    if (!chosen().run)
      return HelpText{help().text, Failure{"no command given", name_ + " COMMAND --help"}};
    invocation_.access.address = STARLING_TRY(parse_address(address_));
    set_hint_target(node_options(invocation_.access), database_option(invocation_.access));
    invocation_.has_timeout = has("--timeout");
    auto& look = invocation_.look;
    look.shape = has("--json") ? Shape::json : has("--plain") ? Shape::plain : Shape::people;
    look.has_color = look.shape == Shape::people && wants_color(color_);
    if (chosen().prepare) STARLING_TRY(chosen().prepare(invocation_));
    return invocation_;
  }

  Arguments words_;
  Command root_ = command_tree();
  std::vector<const Command*> path_{&root_};
  const Command* named_ = &root_;  // The end of `path_`, not counting a default subcommand.
  std::string name_ = "starling";  // The full name of `named_`.
  std::string possible_typo_;      // A hint, if the KEY in "history KEY" resembles a subcommand.
  bool wants_help_ = false;
  Invocation invocation_{.access = {}, .look = {}, .path = "starling", .command = {}};
  std::string address_{standard_address};
  std::string color_ = "auto";
};

Command under_heading(const char* heading, Command command) {
  command.heading = heading;
  return command;
}

}

Command command_tree() {
  Command kv{"kv", "Read, write, list, import and export keys", R"(
  starling kv scan --prefix cfg:
  starling kv export keys.resp
  starling kv import redis://10.0.0.9:6379

get, set, del and watch also work without "kv".
)"};
  kv.subcommands = {declare_get(),     declare_set(),    declare_del(),
                    declare_scan(),    declare_watch(),  declare_streams(),
                    declare_max_ttl(), declare_import(), declare_export()};

  Command cluster{"cluster", "Survey or remove members, manage join tokens, and prepare upgrades",
                  R"(
  starling cluster survey
  starling cluster forget edge-d

To add a host, use starling invite and starling join.
)"};
  cluster.subcommands = {declare_members(), declare_survey(), declare_pairs(),   declare_forget(),
                         declare_leave(),   declare_meet(),   declare_upgrade(), declare_token()};

  Command node{"node", "Maintain this node: verify its store, pause replication, read metrics", R"(
  starling node verify
  starling node metrics disk
)"};
  node.subcommands = {declare_freeze(),     declare_thaw(),  declare_verify(), declare_expose(),
                      declare_rotate_key(), declare_adopt(), declare_clock(),  declare_forecast(),
                      declare_metrics(),    declare_tuning()};

  Command history{"history", "See what was deleted or overwritten, and undo it", R"(
  starling history               # changes in the last hour, and how to undo them
  starling history --since 2d --prefix cart:
  starling history list user:17  # changes to one key
  starling history undo user:17 --since 15m

Each node keeps replaced values for a while; starling status shows how far back they go. In
scripts, write "history list KEY" in full, because a key may have the same name as a subcommand.
)"};
  history.subcommands = {declare_history_list(), declare_undo(), declare_points(), declare_erase()};
  history.has_default = true;

  Command conflicts{"conflicts",
                    "Review and restore writes that lost a conflict, and set conflict rules", R"(
  starling conflicts list
  starling conflicts show cart:8123
  starling conflicts restore cart:8123

When two members write the same key concurrently, the later write wins everywhere, unless a
conflict rule applies. Each member that saw both writes keeps the losing one in its conflict
journal, which holds seven days or 64 MiB at most.
)"};
  conflicts.subcommands = {declare_conflicts_list(), declare_conflicts_show(),
                           declare_conflicts_restore(), declare_conflict_rules(), declare_rescue()};

  Command policy{"policy", "Set requirements for all members, and decide who may change them", R"(
  starling policy spec list
  starling policy voters
)"};
  policy.subcommands = {declare_spec(), declare_voters(), declare_approve()};

  Command audit{"audit", "Create and verify signed reports and evidence of past data", R"(
  starling audit report --format html > monday.html
  starling audit anchors start --prefix figures:
)"};
  audit.subcommands = {declare_anchors(), declare_evidence(), declare_report()};

  Command root{"starling", "Inspect and control a Starling node", R"(
  starling status                              # is everything all right?
  starling doctor                              # what is wrong, and how do I fix it?
  starling diff edge-d                         # which keys differ from edge-d?
  starling history                             # what was deleted, and how do I undo it?
  starling --addr 127.0.0.1:7479 get greeting  # talk to another node
  starling help backup restore                 # learn about a command

Exit codes: 0 success, 1 a negative answer (differs, not found, not ready), 2 an error.
)"};
  root.subcommands = {under_heading("Read and write keys", declare_get()),
                      declare_set(),
                      declare_del(),
                      declare_watch(),
                      declare_redis(),
                      under_heading("Monitor", declare_status()),
                      declare_members(),
                      declare_top(),
                      declare_doctor(),
                      declare_health(),
                      under_heading("Compare data between nodes", declare_diff()),
                      declare_why(),
                      declare_check(),
                      under_heading("Set up hosts", declare_init()),
                      declare_invite(),
                      declare_join(),
                      declare_version(),
                      under_heading("Command groups", kv),
                      cluster,
                      declare_satellites(),
                      node,
                      declare_backup(),
                      history,
                      conflicts,
                      policy,
                      audit};
  return root;
}

Outcome<Parsed> parse_command_line(std::vector<std::string> words) {
  auto parsed = CommandLine{words}.parse();
  if (parsed) return parsed;
  for (auto* const text : {&parsed.error().what, &parsed.error().remedy}) {
    // Passwords come first: once part of one is masked, the rest is no longer recognised.
    for (const auto& word : words)
      *text = without_misplaced_secret(without_password(*text, word), word);
  }
  return parsed;
}

}
