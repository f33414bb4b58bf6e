#include "tools/starling/command_line.h"

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <chrono>
#include <functional>
#include <memory>
#include <sstream>
#include <utility>

#include "tools/starling/client/redis_source.h"

namespace starling::cli {
namespace {

struct CommandGroup {
  std::string title;
  std::vector<std::string> commands;
};
const CommandGroup command_groups[] = {
    {"Read and write keys", {"get", "set", "del", "scan", "watch", "redis", "max-ttl"}},
    {"Look back, and undo mistakes", {"history", "undo", "points"}},
    {"Prove what the data were", {"anchors", "evidence"}},
    {"Monitor",
     {"status", "members", "top", "doctor", "health", "metrics", "survey", "streams", "pairs",
      "forecast", "tuning"}},
    {"Compare data", {"check", "diff", "why", "verify", "freeze", "thaw"}},
    {"Set up hosts",
     {"init", "invite", "join", "leave", "token", "forget", "meet", "expose", "rotate-key",
      "upgrade"}},
    {"Back up and move data", {"backup", "restore", "export", "import"}},
    {"Resolve conflicts and recover", {"conflicts", "precedents", "rescue", "adopt", "clock"}},
    {"Rules and reports", {"spec", "voters", "approve", "report"}}};

// Lists the commands by group. Commands that are in no group come last.
std::string command_list(const CLI::App& app) {
  constexpr std::size_t name_columns = 12;
  auto rest = app.get_subcommands({});
  if (rest.empty()) return "";
  std::string text;
  const auto add = [&](const CLI::App* command) {
    auto name = command->get_name() + "  ";
    name.resize(std::max(name.size(), name_columns), ' ');
    text += "  " + name + command->get_description() + "\n";
  };
  for (const auto& [title, commands] : command_groups) {
    text += "\n" + title + ":\n";
    for (const auto& name : commands) {
      add(app.get_subcommand(name));
      std::erase(rest, app.get_subcommand(name));
    }
  }
  text += "\nOther:\n";
  std::ranges::for_each(rest, add);
  return text + "\nAliases: " + CLI::detail::join(alias_names(), ", ") + "\n";
}

// Like CLI::IsMember, but its error suggests the nearest word.
CLI::Validator one_of(const std::vector<std::string>& words) {
  const auto check = [words](const std::string& typed) -> std::string {
    if (std::ranges::contains(words, typed)) return "";
    return escaped(typed) + " is not one of " + CLI::detail::join(words, ", ") +
           did_you_mean(typed, words);
  };
  return {check, "{" + CLI::detail::join(words) + "}"};
}

// Prints the examples before the options: readers look for them first.
class ExamplesFirst final : public CLI::Formatter {
 public:
  std::string make_help(const CLI::App* app, std::string name,
                        CLI::AppFormatMode mode) const override {
    if (mode == CLI::AppFormatMode::Sub) return Formatter::make_help(app, std::move(name), mode);
    return make_description(app) + "\n" + app->get_footer() + "\n" + make_usage(app, name) +
           make_positionals(app) + command_list(*app) + make_groups(app, mode);
  }
};

class CommandLine {
 public:
  CommandLine() {
    app_.formatter(std::make_shared<ExamplesFirst>());
    app_.require_subcommand(0, 1);
    app_.usage("Usage: starling [OPTIONS] COMMAND [ARGUMENTS]");
    app_.set_help_flag("-h,--help", "Show this help, or that of a command");
    app_.set_version_flag("--version", "starling " STARLING_VERSION);
    app_.footer(
        "Examples:\n"
        "  starling status                            this node\n"
        "  starling members                           the members of the cluster\n"
        "  starling top                               a live view of the cluster\n"
        "  starling doctor                            problems, and how to fix them\n"
        "  starling history                           keys deleted by mistake? Start here\n"
        "  starling diff edge-d                       keys that differ from edge-d\n"
        "  starling check --all --within 30s          wait until all members hold the same data\n"
        "  starling --addr 127.0.0.1:7479 get k       read a key from another node\n"
        "Exit codes: 0 success; 1 a negative answer (not equal, not found, not ready);\n"
        "            2 an error.\n");
    add_everywhere();
    add_node();
    add_data();
    add_redis();
    add_max_ttl();
    add_watch();
    add_transfer();
    add_comparison();
    add_outside_diff();
    add_verify();
    add_membership();
    add_conflicts();
    add_votes();
    add_history();
    add_undo();
    add_anchors();
    add_evidence();
    add_points();
    add_pairs();
    add_recovery();
    add_clock();
  }

  Outcome<Parsed> parse(int argc, const char* const* argv) {
    std::vector<const char*> words{argv, argv + argc};
    const bool wants_help = argc > 1 && words[1] == std::string_view{"help"};
    if (wants_help) words.erase(words.begin() + 1);
    if (const auto at = skip_options(words, 1, app_); at < words.size()) {
      if (std::ranges::contains(alias_names(), words[at]))
        return parse_alias(words, at, wants_help);
      // CLI11 would skip a mistyped command, and take "verify" in "reprot verify" for the command.
      const auto named =
          app_.get_subcommands([&](CLI::App* one) { return one->check_name(words[at]); });
      if (named.empty()) return unknown_command(words[at]);
      if (named.front()->get_name() == "redis") {
        if (auto taken = take_redis_command(words, at + 1); !taken)
          return std::unexpected(taken.error());
      }
    }
    if (wants_help) words.push_back("--help");
    try {
      app_.parse(static_cast<int>(words.size()), words.data());
    } catch (const CLI::CallForHelp&) {
      return HelpText{chosen()->help(chosen() == &app_ ? "" : "starling")};
    } catch (const CLI::CallForVersion& version) {
      return HelpText{std::string{version.what()} + "\n"};
    } catch (const CLI::ExtrasError&) {
      return unexpected_argument(app_.remaining(true).front());
    } catch (const CLI::ParseError& error) {
      return failure(one_line(error.what()), name_of_chosen() + " --help");
    }
    if (chosen() == &app_) return failure("no command given", "starling --help");
    return finished();
  }

 private:
  static Outcome<Parsed> parse_alias(const std::vector<const char*>& words, std::size_t at,
                                     bool wants_help) {
    std::vector<std::string> others{words.begin() + 1, words.end()};
    others.erase(others.begin() + static_cast<std::ptrdiff_t>(at) - 1);
    if (wants_help || std::ranges::contains(others, "--help") ||
        std::ranges::contains(others, "-h"))
      return HelpText{alias_help(words[at])};
    auto steps = expand_alias(words[at], others);
    if (!steps) return std::unexpected(steps.error());
    return *std::move(steps);
  }

  // The index of the first word from `at` on that is not an option or its value. After an unknown
  // option it returns the end, and leaves the error to CLI11.
  std::size_t skip_options(const std::vector<const char*>& words, std::size_t at,
                           const CLI::App& command) const {
    for (; at < words.size() && words[at][0] == '-'; ++at) {
      const std::string word = words[at];
      if (word == "--") return at + 1;
      const auto* const option = find_option(word, command);
      if (option == nullptr) return words.size();
      if (option->get_items_expected_max() > 0 && !word.contains('=')) ++at;
    }
    return std::min(at, words.size());
  }

  // Moves the Redis command out of `words`, because CLI11 would interpret -inf, -- and [a,b].
  Outcome<void> take_redis_command(std::vector<const char*>& words, std::size_t at) {
    const auto& redis = *app_.get_subcommand("redis");
    const auto first = skip_options(words, at, redis);
    redis_.words.assign(words.data() + first, words.data() + words.size());
    words.resize(first);
    // A script made for redis-cli would print the help, and seem to succeed.
    if (!redis_.words.empty() && std::ranges::contains(words, std::string_view{"-h"})) {
      return failure("redis: -h names no host here; nothing was sent",
                     "starling --addr HOST:PORT redis COMMAND");
    }
    if (words.back() == std::string_view{"--"}) return {};
    // Otherwise "DEL k --db 3" would delete three keys of database 0.
    for (const auto& word : redis_.words) {
      if (!word.starts_with('-') || find_option(word, redis) == nullptr) continue;
      return failure(
          "redis: " + escaped(word) + " follows the Redis command; nothing was sent",
          "put options before the command, or send the word as data: starling redis -- COMMAND");
    }
    return {};
  }

  const CLI::Option* find_option(const std::string& word, const CLI::App& command) const {
    const auto name = word.substr(0, word.find('='));
    const auto* const option = command.get_option_no_throw(name);
    return option != nullptr ? option : app_.get_option_no_throw(name);
  }

  std::unexpected<Failure> unknown_command(const std::string& word) const {
    auto known = alias_names();
    for (const auto* command : app_.get_subcommands({})) known.push_back(command->get_name());
    return failure("no such command: " + escaped(word) + did_you_mean(word, known),
                   "starling --help; for a Redis command: starling redis COMMAND");
  }

  std::unexpected<Failure> unexpected_argument(const std::string& word) const {
    std::vector<std::string> known;
    for (const auto* app : {chosen(), &app_}) {
      for (const auto* option : app->get_options()) {
        if (option->nonpositional()) known.push_back(option->get_name());
      }
    }
    return failure("unexpected argument: " + escaped(word) + did_you_mean(word, known),
                   name_of_chosen() + " --help");
  }

  void add_everywhere() {
    app_.add_option("--addr", address_,
                    "Redis address of the node: path of its unix socket, or HOST:PORT")
        ->envname("STARLING_ADDR")
        ->capture_default_str()
        ->type_name("ADDRESS");
    app_.add_option("--password-file", invocation_.access.password_file,
                    "File with the node's password in its first line; needed for TCP only")
        ->envname("STARLING_PASSWORD_FILE")
        ->type_name("FILE");
    app_.add_option("--user", invocation_.access.user, "The user to whom that password belongs")
        ->envname("STARLING_USER")
        ->type_name("NAME");
    app_.add_option("--cacert", invocation_.access.certificate_file,
                    "Connect with TLS, and trust the certificate in this file; needed for TCP "
                    "beyond loopback")
        ->envname("STARLING_CACERT")
        ->type_name("FILE");
    app_.add_option("--db", invocation_.access.database,
                    "Database of the keys that a command names: 0 (default) to 15")
        ->envname("STARLING_DB")
        ->check(CLI::Range(0, 15))
        ->type_name("N");
    app_.add_option("--timeout", timeout_, "Timeout for each reply")
        ->capture_default_str()
        ->type_name("TIME");
    auto* const json = app_.add_flag("--json", is_json_, "Print JSON, one object per line");
    app_.add_flag("--plain", is_plain_,
                  "For scripts: columns separated by tabs, no header, stable format")
        ->excludes(json);
    app_.add_option("--color", color_, "Use colours: auto, always or never")
        ->check(one_of({"auto", "always", "never"}))
        ->capture_default_str()
        ->type_name("WHEN");
    app_.add_flag("-q,--quiet", invocation_.look.is_quiet, "Print only data and errors");
  }

  void add_node() {
    std::array<char, 65> host{};
    if (gethostname(host.data(), host.size() - 1) == 0) init_.name = host.data();
    auto* const init =
        command("init", init_, "Create a configuration and a data directory for a node",
                "  starling init                              for the installed service\n"
                "  starling init n1 --name edge-a\n");
    init->add_option("DIR", init_.folder,
                     "Directory for the new node; by default the paths of the installed service. "
                     "Existing files are never overwritten");
    init->add_option("--name", init_.name,
                     "Name of the node, as shown in lists; by default the name of the host")
        ->type_name("NAME");
    command("status", Status{}, "Show this node: state, keys, root, members",
            "  starling status\n  starling status --json | jq .cut\n");
    command(
        "metrics", metrics_, "List the metrics of this node, with their meanings",
        "  starling node metrics                           all metrics\n"
        "  starling node metrics horizon                   those whose name contains \"horizon\"\n"
        "  starling node metrics --plain | cut -f 1,2      names and values, for scripts\n"
        "Durations are in milliseconds. /metrics has the same metrics for Prometheus.\n")
        ->add_option("WORD", metrics_.word, "Part of a name");
    auto* const members = command(
        "members", members_, "List the members, and whether their data equals this node's",
        "  starling members                           above 30 members: only counts and problems\n"
        "  starling members --all\n"
        "  starling members --name 'shop-*' --state dead\n"
        "  starling members --plain | cut -f 1,2      all members, for scripts\n"
        "IN and OUT are the traffic since this node started. PER MONTH is an estimate.\n");
    members->add_flag("--all", members_.lists_all, "List all members, also of a large cluster");
    members->add_option("--state", members_.state, "Only members in this state")
        ->check(one_of({"alive", "suspect", "dead", "left"}));
    members->add_option("--site", members_.site, "Only members of this site")->type_name("SITE");
    members->add_option("--name", members_.name, "Only members whose name matches")
        ->type_name("PATTERN");
    command(
        "streams", streams_, "List the streams, their groups, and what is still on its way",
        "  starling kv streams\n"
        "  starling --db 2 streams --prefix orders --json\n"
        "OLDEST: the age of the first entry. WAITING FOR ORDER: entries that this host holds, but\n"
        "hides until earlier ones of their writer arrive. GROUPS: each with the host that owns "
        "it.\n"
        "NOT YET ON ALL MEMBERS: entries of this host that some member has not confirmed.\n"
        "With --plain: key, entries, oldest, waiting, groups, unconfirmed, since; times in Unix "
        "ms.\n")
        ->add_option("--prefix", streams_.prefix, "Only keys with this prefix")
        ->type_name("P");
    command(
        "survey", survey_, "Ask all members for their keys, disks, lag and uptime",
        "  starling cluster survey                            minimum, median, maximum, worst "
        "members\n"
        "  starling cluster survey --plain                    one row per answer: name, id, keys,\n"
        "                                             tombstones, conflicts, disk %, lag ms, "
        "uptime ms\n"
        "The node waits up to 3 s for answers, and keeps them for 5 s. Exit 1: a member has not\n"
        "answered.\n");
    auto* const health = command(
        "health", health_, "Exit 0 if the node is ready, 1 if not, 2 if it does not answer",
        "  starling health && echo ready\n"
        "  starling health --spec                     check all specifications\n"
        "  starling health --spec --in 1h             what this node expects in an hour\n"
        "  starling health --spec EDGE_SYNC_SPEC_V2\n"
        "Other problems are printed with their fixes. They do not change the exit "
        "code.\n"
        "The node has 0.8 s to answer; --timeout changes that.\n"
        "With --spec: exit 1 if one is violated, else 2 if one is incomplete or not followed.\n");
    health
        ->add_option("--spec", health_specification_,
                     "Check against a specification; see starling policy spec")
        ->expected(0, 1)
        ->type_name("[ID]");
    health
        ->add_option_function<std::string>(
            "--in", [this](const std::string&) { health_.is_ahead = true; },
            "Judge the forecast for that time from now")
        ->check(one_of({"1h"}))
        ->needs("--spec")
        ->type_name("TIME");
    command(
        "forecast", Forecast{}, "Forecast disk, keys and deletes, with the score of each forecast",
        "  starling node forecast\n"
        "A forecast is shown only if it has beaten \"no change\" over the last 7 days. It needs\n"
        "3 more days to learn. The trend of the disk extends its slopes of 3 and 7 days.\n");
    command("tuning", Tuning{}, "List the values that this node adjusts by itself, and why",
            "  starling node tuning\n");
    auto* const spec = command(
        "spec", spec_, "Apply rules to the fleet, and see which members comply",
        "  starling policy spec list                         the rules, and how many members "
        "comply\n"
        "  starling policy spec checks                       the checks that a document can use\n"
        "  starling policy spec test edge.toml               ask every member whether it would "
        "comply\n"
        "  starling policy spec apply edge.toml              test the document, then apply it\n"
        "  starling policy spec apply EDGE_SYNC_SPEC_V2      the same with a built-in sample\n"
        "  starling policy spec show EDGE_SYNC_SPEC_V2       the document, and every member's "
        "state\n"
        "  starling policy spec diff edge.toml               what it would change; exit 1 if "
        "anything\n"
        "  starling policy spec diff EDGE_SYNC_SPEC_V2       what its newest version has changed\n"
        "Each member tries a new document on itself. If it would not comply, it keeps the\n"
        "old one, and all others show why. Samples: /usr/share/doc/starling/specs\n");
    spec->usage(
        "Usage: starling policy spec [OPTIONS] list|checks|show|history|diff|test|apply|remove "
        "[ID|FILE]");
    spec->add_option("ACTION", spec_action_,
                     "list, checks, show, history, diff, test, apply or remove")
        ->required()
        ->check(one_of({"list", "checks", "show", "history", "diff", "test", "apply", "remove"}));
    spec->add_option("NAME", spec_.name, "The id of a specification, or the file to test or apply");
    spec->add_option("--version", spec_.version, "Show this version of the specification")
        ->type_name("N");
    spec->add_flag("--yes", spec_.is_sure, "Do not ask for confirmation");
    auto* const report = command(
        "report", report_, "Write a signed report of rules, violations and metrics",
        "  starling audit report --period 1h\n"
        "  starling audit report --format html > monday.html      a page for printing\n"
        "  starling audit report verify monday.html               on any machine, without a "
        "daemon\n"
        "  starling audit report show monday.html --format json   the signed data itself\n"
        "  ssh edge-a starling audit report | starling audit report verify -    shows whose key it "
        "is\n"
        "The text is made from the signed data in the same file. If a single byte of the file was\n"
        "changed, verify says so and exits with 1.\n");
    report->usage("Usage: starling audit report [OPTIONS] [verify|show FILE]");
    auto* const act = report->add_option("ACTION", report_action_, "verify or show")
                          ->check(one_of({"verify", "show"}));
    act->needs(
        report->add_option("FILE", report_.file, "A report; - is standard input")->needs(act));
    report->add_option("--period", period_, "How far to look back, at most 30d")
        ->capture_default_str()
        ->type_name("TIME");
    report->add_flag("--full", report_.is_full,
                     "Verify the store first (exit 1 if it is not sound), and add anchors and "
                     "decisions with their signatures");
    report->add_option("--format", report_format_, "text, json or html")
        ->check(one_of({"text", "json", "html"}))
        ->capture_default_str()
        ->type_name("F");
    auto* const top = command(
        "top", top_, "Watch the cluster live: members, differences, lag, clocks, store",
        "  starling top\n"
        "  starling top --once                        one screen, for scripts and mail\n"
        "  starling top --json | jq .members.equal    a line for each refresh\n"
        "Keys: up and down choose a member, d shows where it differs, c lost writes, h health, ?\n"
        "help, p pauses, q quits. The web page on the admin port shows the same:\n"
        "http://127.0.0.1:7380/\n");
    top->add_flag("--once", top_.is_once, "Print one screen and exit");
    top->add_option("--every", every_, "Time between two refreshes")
        ->capture_default_str()
        ->type_name("TIME");
    command(
        "doctor", doctor_, "Find problems on this host and in the cluster, and suggest fixes",
        "  starling doctor\n"
        "  starling doctor --json | jq '.findings[] | select(.level != \"ok\")'\n"
        "Checks the configuration, the ports, the clock, the disk, the members and their data.\n"
        "Changes nothing, and works while the node is down. Exit 1: something has failed.\n")
        ->add_option("--config", doctor_.config, "Configuration of the daemon")
        ->capture_default_str()
        ->type_name("FILE");
    auto* const expose = command(
        "expose", expose_, "Let clients on other hosts connect, with TLS and a password",
        "  starling node expose                            on all addresses, port 7379\n"
        "  starling node expose 10.0.0.1:7400 --yes\n"
        "Makes a password, changes the configuration, and restarts the service. Programs of this\n"
        "host need no TLS; on the unix socket they need no password either.\n");
    expose->add_option("ADDRESS", expose_.address, "IP address and port to listen on")
        ->capture_default_str();
    expose->add_option("--config", expose_.config, "Configuration of the daemon")
        ->capture_default_str()
        ->type_name("FILE");
    expose->add_flag("--yes", expose_.has_yes, "Do not ask for confirmation");
    command("freeze", freeze_, "Stop replication on this node until thaw, even across restarts",
            "  starling node freeze\n  starling --addr 127.0.0.1:7479 freeze\n");
    command("thaw", thaw_, "Resume replication after freeze", "  starling node thaw\n");
    command("version", Version{}, "Show the version of this program", "  starling version\n");
  }

  void add_data() {
    auto* const get =
        command("get", get_, "Print a value; exit 1 if the key does not exist",
                "  starling get cfg:rate-limit\n"
                "  starling get cart:17 --at 10m       as it was ten minutes ago\n"
                "  starling get image:1 > image.png    the exact bytes\n"
                "  starling get user:7                 any other type: one row for each "
                "element\n"
                "  starling get $'caf\\xc3\\xa9'           a key with escapes, as printed\n");
    get->add_option("KEY", get_.key)->required();
    add_moment(*get, "--at", get_.at, "Read the key as it was then");
    auto* const set = command("set", set_, "Write a value",
                              "  starling set cfg:rate-limit 100\n"
                              "  starling set session:1 on --ttl 30m\n"
                              "  starling set image:1 --stdin < image.png\n");
    set->add_option("KEY", set_.key)->required();
    auto* const value = set->add_option("VALUE", set_.value);
    auto* const from_stdin =
        set->add_flag("--stdin", set_.is_from_stdin, "Read the value from standard input");
    from_stdin->excludes(value);
    set->add_option("--ttl", ttl_, "Let the key expire after this time: 500ms, 30s, 10m, 12h")
        ->type_name("TIME");
    command("del", del_, "Delete keys; exit 1 if none of them existed", "  starling del a b c\n")
        ->add_option("KEY", del_.keys)
        ->required();
    auto* const scan =
        command("scan", scan_, "Print keys", "  starling kv scan --prefix pkg/ --limit 10\n");
    scan->add_option("--prefix", scan_.prefix, "Only keys with this prefix")->type_name("P");
    scan->add_option("--type", scan_.type,
                     "Only keys of this type: string, hash, set, zset, list or stream")
        ->check(one_of({"string", "hash", "set", "zset", "list", "stream"}))
        ->type_name("T");
    scan->add_option("--limit", scan_.keys_max, "Print at most N keys")->type_name("N");
  }

  void add_redis() {
    auto* const redis = command(
        "redis", redis_, "Send any Redis command, and print its reply",
        "  starling redis HSET user:7 name Ada\n"
        "  starling redis --db 1 --json ZRANGE scores -inf +inf BYSCORE\n"
        "  starling redis --stdin HSET user:7 photo < ada.png\n"
        "  starling redis SUBSCRIBE news              one line per message, until Ctrl-C\n"
        "  starling redis -- SET flag --json          a value that is also an option of starling\n"
        "Options go before COMMAND: all later words are sent unchanged. Each call has its own\n"
        "connection, so SELECT, MULTI and WAIT do not apply to other calls. Without --timeout,\n"
        "it waits for the reply as long as that takes.\n"
        "A pipe gets a single value byte for byte, and an array as one escaped element per line.\n"
        "--json keeps nested arrays, and gives a value that is not UTF-8 as {\"b64\": ...}.\n"
        "Exit 1: the reply is nil. Exit 2: the reply is an error.\n");
    redis->usage("Usage: starling redis [OPTIONS] COMMAND [ARGUMENT...]");
    redis->add_flag("-x,--stdin", redis_.is_last_from_stdin,
                    "Read the last argument from standard input");
  }

  void add_watch() {
    auto* const watch = command(
        "watch", watch_, "Print changes of keys as they happen, or run a command after them",
        "  starling watch cfg:\n"
        "  starling watch cfg: --json | jq -r .key\n"
        "  starling watch cfg:web --initial --exec 'render-config && systemctl reload nginx'\n"
        "  starling watch cfg: --state /var/lib/app/seen --exec ./apply\n"
        "Changes from all hosts are reported as soon as this node has them. After a "
        "lost\n"
        "connection the keys are compared, so nothing is missed.\n"
        "The command runs once for a burst, and again if it fails. The file named by\n"
        "STARLING_CHANGES has one JSON object for each changed key: key, and value or deleted. If\n"
        "more than 1 MiB has changed, it only says so: {\"type\":\"more\"}. If the command calls\n"
        "starling, that call uses the same node and database.\n"
        "Before each run, watch waits until this node holds everything that the writers of the\n"
        "watched keys wrote before them. So write a version key last, and watch only that key.\n"
        "A key with elements is read whole after each change. Its object has key_type and\n"
        "elements, as that of starling get --json.\n");
    watch->add_option("PREFIX", watch_.prefix, "Only keys with this prefix");
    watch->add_option("--exec", watch_.program, "Shell command to run after changes")
        ->type_name("COMMAND");
    watch->add_flag("--initial", watch_.is_initial,
                    "Run the command at the start, even if nothing has changed");
    watch
        ->add_flag("--no-wait", watch_.skips_wait,
                   "Run the command even if earlier writes of the same host may be missing")
        ->needs("--exec");
    watch
        ->add_option("--state", watch_.state_file,
                     "Save progress in this file, to find changes made while watch is not running")
        ->type_name("FILE");
  }

  void add_transfer() {
    auto* const to_file = command(
        "export", export_, "Write all keys to a file that Starling or Redis can load",
        "  starling kv export keys.resp\n"
        "  starling kv export cfg.resp --prefix cfg:\n"
        "  starling kv export before.resp --at 15:00     a past moment; see starling history\n"
        "  starling kv export - | gzip > keys.resp.gz\n"
        "A new starlingd may refuse the store of an older release. To keep its data, start the\n"
        "old starlingd on it, export, then import into the new one.\n"
        "With --db N only that database is exported.\n"
        "The file contains values and TTLs as Redis commands; redis-cli --pipe can load it,\n"
        "too. It has checksums, and each key as it was at one moment. Counters are exported as\n"
        "their sums. A Redis server may list a key twice; the file then has it twice.\n"
        "Exit 1: the keys that are named are missing from the file. They could not be read,\n"
        "changed faster than they could be read, or have a type that Starling lacks.\n");
    to_file->add_option("FILE", export_.file, "New file; - is standard output")->required();
    to_file->add_option("--prefix", export_.prefix, "Only keys with this prefix")->type_name("P");
    add_moment(*to_file, "--at", export_.at, "Export the keys as they were then");
    auto* const from_file = command(
        "import", import_, "Load keys from an exported file or from a running Redis",
        "  starling kv import redis://10.0.0.9:6379      also the keys that change meanwhile\n"
        "  starling kv import redis://10.0.0.9 --follow  and later changes, until Ctrl-C\n"
        "  starling kv import keys.resp\n"
        "  starling kv import keys.resp --overwrite      also the keys that differ\n"
        "  ssh edge-a starling kv export - | starling kv import -\n"
        "A damaged file is refused before the first write. From a pipe, only whole keys that\n"
        "match their checksum are written.\n"
        "Keys that exist keep their values, so an import that was interrupted can be repeated.\n"
        "A key with more than 500 elements is written in parts; a second import reports it if it "
        "is\n"
        "incomplete.\n"
        "Keys whose TTL has passed are skipped. When the command ends, all keys that it\n"
        "counts as written are on the node's disk. Keys and values that are too large for the "
        "node\n"
        "are left out and named. Exit 1: some were left out.\n"
        "--overwrite and --follow write only the keys, elements and TTLs that differ on this\n"
        "node, and remove surplus elements. Skipped ones do not override writes that this node\n"
        "has not received yet. --rewrite does, but sends everything to every host again.\n"
        "From a server, import needs empty databases or --overwrite, gives stream entries new\n"
        "ids, and takes the password from REDISCLI_AUTH. rediss:// uses TLS.\n");
    from_file
        ->add_option("FILE", import_.file,
                     "File to read; - is standard input; or redis://[USER@]HOST[:PORT][/DATABASE]")
        ->required();
    from_file->add_flag("--overwrite", import_.overwrites,
                        "Also update existing keys, where they differ");
    from_file->add_flag("--rewrite", import_.rewrites,
                        "Overwrite whole keys, even if they are equal");
    from_file->add_flag("--follow", import_.follows, "Keep importing changes from the server");
    from_file
        ->add_option("--source-cacert", import_.certificate_file,
                     "Certificates to trust with rediss://")
        ->capture_default_str()
        ->type_name("FILE");
  }

  void add_comparison() {
    auto* const check =
        command("check", check_, "Wait until the members hold the same data; exit 1 on timeout",
                "  starling check                      the members that are alive\n"
                "  starling check --all --within 30s   all members; fails if one is unreachable\n");
    check->add_flag("--all", check_.is_whole_roster, "Include members that are not alive");
    check->add_option("--within", within_, "How long to wait for equal data")
        ->capture_default_str()
        ->type_name("TIME");
    auto* const upgrade = command(
        "upgrade", upgrade_, "Check whether a host may be upgraded now; exit 1 if not",
        "  starling cluster upgrade --check                   before the first host\n"
        "  starling cluster upgrade --check --to 0.5.0        before each further one\n"
        "All members must be alive and equal, and the previous upgrade must be complete. A "
        "release\n"
        "works with the one before it, so upgrade one host after another, and skip no release.\n");
    upgrade->add_flag("--check", "Only check; apt installs the release")->required();
    upgrade->add_option("--to", upgrade_.to, "The new release, which some members may have already")
        ->type_name("RELEASE");
    upgrade->add_option("--within", within_, "How long to wait for equal data")
        ->capture_default_str()
        ->type_name("TIME");
    auto* const diff = command(
        "diff", diff_, "List the keys that differ between two live nodes; exit 1 if any do",
        "  starling diff edge-d                  this node (A) with edge-d (B)\n"
        "  starling diff edge-d edge-a           any two members: A, then B\n"
        "  starling diff 10.0.0.4:7381 --values  a member by its peer address\n"
        "  starling diff edge-d --prefix cfg: --json | jq -r .key\n"
        "  starling diff edge-d --db 3 --exclude cache:\n"
        "  starling diff --all --stat            counts by prefix and kind, for each member\n"
        "Signs: < only on A   > only on B   - deleted on one   * other value or type\n"
        "       t only the TTL   = the records differ, but clients read the same\n"
        "Each row names the side that wins after the repair, or says that both are merged.\n"
        "Compares all databases, unless --db names one. A write that is seen to arrive within\n"
        "10 s is in flight, and no difference. The comparison changes no data.\n"
        "Exit 0: equal. Exit 1: something differs. Exit 2: the result is incomplete.\n");
    auto* const sides = diff->add_option("MEMBERS", diff_.sides,
                                         "Members to compare: name, id, or HOST:PORT of the "
                                         "peer port. With one, this node is A")
                            ->expected(1, 2);
    diff->usage("Usage: starling diff [OPTIONS] [A] B");
    diff->add_flag("--all", diff_.is_with_all, "Compare this node with every other member")
        ->excludes(sides);
    diff->add_flag("--stat", diff_.is_stat, "Print only the counts by prefix and kind, no keys");
    diff->add_flag("--values", diff_.has_values, "Also show the values of both sides")
        ->type_name("");
    diff->add_option("--prefix", diff_.prefixes, "Only keys with this prefix; may be repeated")
        ->allow_extra_args(false)
        ->type_name("P");
    diff->add_option("--exclude", diff_.excluded, "No keys with this prefix; may be repeated")
        ->allow_extra_args(false)
        ->type_name("P");
    diff->add_option("--limit", diff_.keys_max,
                     "Show at most N keys; default 20, with --json or --plain all")
        ->type_name("N");
    auto* const why = command(
        "why", why_, "Show each member's version of a key, and which one wins",
        "  starling why cfg:rate-limit\n"
        "  starling why user:7 email               one field or member of a key\n"
        "  starling why $'caf\\xc3\\xa9'             a key with escapes, as printed\n"
        "  starling why cart:8123 --json | jq '.members[] | select(.verdict == \"loses\")'\n"
        "With ten members or more, only the first three of each version are named; --plain has "
        "all.\n"
        "Prints one row for each member: the record that it holds durably, or why it did not\n"
        "answer (no link, no answer in time). Exit 0: all agree. Exit 1: members differ,\n"
        "or one did not answer. For a key with elements or increments, the row also has their\n"
        "number and hash, and the sum of a counter. A key with more than 100,000 elements is\n"
        "compared in part, and never counts as equal.\n");
    why->add_option("KEY", why_.key)->required();
    auto* const element = why->add_option(
        "ELEMENT", why_.element, "A field or member; an item or entry as diff or history names it");
    why->add_option("--type", why_.type,
                    "hash, set, zset, list or stream, if this node does not hold the key")
        ->check(one_of({"hash", "set", "zset", "list", "stream"}))
        ->needs(element)
        ->type_name("T");
  }

  void add_outside_diff() {
    auto* const diff = app_.get_subcommand("diff");
    diff->footer(
        diff->get_footer() +
        "This node can also be compared with data outside of its cluster:\n"
        "  starling diff redis://10.0.0.9:6379   Redis, Valkey or a node of another cluster\n"
        "  starling diff ./keys.resp             a file of starling kv export; - is standard "
        "input\n"
        "  starling diff /var/backups/monday     a directory of starling backup\n"
        "That reads all keys of both sides, and those that differ once more a second later.\n"
        "The password of a server is taken from REDISCLI_AUTH. rediss:// uses TLS.\n");
    diff->add_option("--ttl-tolerance", ttl_,
                     "Outside of the cluster: TTLs may differ by this much; default 5s")
        ->type_name("TIME");
    diff->add_option("--source-cacert", diff_.certificate_file,
                     "Certificates to trust with rediss://")
        ->type_name("FILE");
  }

  void add_conflicts() {
    auto* const conflicts = command(
        "conflicts", conflicts_, "List or restore writes that lost to a concurrent write",
        "  starling conflicts list                    the newest first\n"
        "  starling conflicts list --prefix cart: --since 1h --json\n"
        "  starling conflicts show cart:8123          with the values that were lost\n"
        "  starling conflicts restore cart:8123       write the newest of them again\n"
        "  starling conflicts restore user:7 email    the newest one of this field or member\n"
        "  starling conflicts restore cart:8123 --value 'tea,salt'      or another value\n"
        "  starling conflicts restore cart:8123 --always --prefix cart:\n"
        "                                             and make that the rule for all these keys\n"
        "When two members write one key before they have heard of each other, the later write\n"
        "wins everywhere. Each member that held both keeps the other one in its journal, for\n"
        "seven days and up to 64 MiB. Exit 1: the key is not in the journal.\n"
        "Each field and member has entries of its own. Lost increments are restored by adding\n"
        "them, so restore them once.\n");
    conflicts->usage("Usage: starling conflicts [OPTIONS] list|show|restore [KEY [ELEMENT]]");
    conflicts->add_option("ACTION", conflicts_action_, "list, show or restore")
        ->required()
        ->check(one_of({"list", "show", "restore"}));
    conflicts->add_option("KEY", conflicts_.key, "The key to show or restore");
    conflicts->add_option("ELEMENT", conflicts_.element, "Only this field or member of the key");
    auto* const prefix =
        conflicts->add_option("--prefix", conflicts_.prefix, "Only keys with this prefix")
            ->type_name("P");
    conflicts->add_option("--value", conflicts_.value, "Restore this value instead of the lost one")
        ->type_name("V");
    conflicts
        ->add_flag("--always", conflicts_.is_for_all,
                   "Also add a conflict rule for the prefix that gives this value; see starling "
                   "precedents")
        ->needs(prefix);
    conflicts
        ->add_option("--since", since_, "Only conflicts found within this time, such as 10m or 1h")
        ->type_name("TIME");
    conflicts->add_option("--limit", conflicts_.keys_max, "Show at most N; default 20")
        ->type_name("N");
    auto* const precedents = command(
        "precedents", precedents_, "Set rules that resolve concurrent writes, by key prefix",
        "  starling conflicts rules list                   the rules, their history, and "
        "suggestions\n"
        "  starling conflicts rules test union --prefix cart:     what it would have changed\n"
        "  starling conflicts rules add union --prefix cart:      from now on, on all members\n"
        "  starling conflicts rules add prefer --prefer edge-a --prefix price: --until 2027-03-01\n"
        "  starling conflicts rules revoke 3f2a91c0\n"
        "Rules: latest; max, min (of numbers and versions); union (of lines, or of JSON arrays);\n"
        "merge-json (field by field); prefer (members in this order). Under all but latest, both\n"
        "writes are kept until a later write has seen them.\n"
        "Rules are for strings only. The other types merge element by element, and\n"
        "increments add up, under any prefix.\n");
    precedents->usage("Usage: starling conflicts rules [OPTIONS] list|add|test|revoke [RULE|ID]");
    precedents->add_option("ACTION", precedents_action_, "list, add, test or revoke")
        ->required()
        ->check(one_of({"list", "add", "test", "revoke"}));
    precedents->add_option("WORD", precedents_.word, "A rule to add or test, or an id to revoke");
    precedents
        ->add_option("--prefix", precedents_.prefix,
                     "For keys with this prefix; '' means all. The longest prefix decides")
        ->type_name("P");
    precedents
        ->add_option("--prefer", precedents_.preferred, "For the rule prefer: a member; repeatable")
        ->type_name("MEMBER");
    precedents->add_option("--until", until_, "The day on which the rule ends, such as 2027-03-01")
        ->type_name("DATE");
  }

  static void add_moment(CLI::App& app, const char* flag, std::optional<std::string>& into,
                         const std::string& what) {
    // CLI11 would take an empty word, as from an unset shell variable, for no option at all.
    app.add_option_function<std::string>(
           flag, [&into](const std::string& typed) { into = typed; },
           what + ": 10m (ago), 15:00 or 2027-03-01T15:00 (UTC), or a restore point")
        ->type_name("TIME");
  }

  static void add_change_filter(CLI::App& app, ChangeFilter& filter) {
    add_moment(app, "--since", filter.since, "Changes after this time");
    add_moment(app, "--until", filter.until, "Changes up to this time, by default now");
    app.add_option("--by", filter.by, "Only changes made on this member; may be repeated")
        ->allow_extra_args(false)
        ->type_name("MEMBER");
  }

  void add_history() {
    auto* const history = command(
        "history", history_, "Show what was deleted or overwritten, and the command that undoes it",
        "  starling history                           the last hour, the largest burst first\n"
        "  starling history --since 2d --prefix cart:\n"
        "  starling history --since 15:02 --keys      each key, with its value then and now\n"
        "  starling history user:17                   the changes of one key; exit 1 if none\n"
        "  starling history erase --prefix user:17:   hide these keys' past on all members\n"
        "  starling history erase --everything        drop all history and conflict journals\n"
        "Each node keeps replaced values for a while. The summary covers all databases, unless\n"
        "--db names one. It counts a key once a second, and does not count new keys.\n");
    auto* const key = history->add_option("KEY", history_.key, "List the changes of this key");
    history->add_option("--prefix", history_.prefix, "Only keys with this prefix")->type_name("P");
    add_change_filter(*history, history_.changes);
    history->add_flag("--keys", history_.lists_keys, "List the keys that were changed")
        ->excludes(key);
    history
        ->add_option("--limit", history_.rows_max,
                     "Show at most N rows; default 20, with --json or --plain all")
        ->check(CLI::Range(1, 1'000'000'000))
        ->type_name("N");
    history->add_flag("--everything", history_.is_everything,
                      "For erase: all keys of all databases");
    history->add_flag("--yes", history_.has_yes, "For erase: do not ask for confirmation");
  }

  void add_pairs() {
    auto* const pairs = command(
        "pairs", pairs_, "Show the second host that holds each member's writes",
        "  starling cluster pairs                             partner, coherence and times alone, "
        "for 24 "
        "h\n"
        "  starling cluster pairs plan                        who lacks a partner, and what helps\n"
        "  starling cluster pairs plan --count 500            exit 1 if fewer than 1,000 have a "
        "partner\n"
        "Members choose their partners themselves; this command changes nothing. Coherence is the\n"
        "share of writes that a second host has held in time. Replies wait for that host only "
        "with\n"
        "[resp] ack = \"2\". Exit 1 without --count: a member is not known to have a partner.\n");
    pairs->add_option("ACTION", pairs_.action, "list or plan")->check(one_of({"list", "plan"}));
    pairs->add_option("--count", pairs_.count, "The number of pairs that the plan must reach")
        ->type_name("N")
        ->check(CLI::Range(1, 1'000'000));
  }

  void add_points() {
    auto* const points = command(
        "points", points_, "Name a moment, so that you can go back to it",
        "  starling history points add before-release         returns when the moment has passed\n"
        "  starling history points                            the points, and whether this node "
        "has them\n"
        "  starling history undo --all --since before-release --dry-run\n"
        "  starling history points remove before-release\n"
        "A restore point lies five seconds ahead, and every member keeps it even under load.\n"
        "There are at most 16. Exit 1: the point is added, but some member may lack it.\n");
    points->add_option("ACTION", points_.action, "list, add or remove")
        ->check(one_of({"list", "add", "remove"}));
    points->add_option("NAME", points_.name, "Begins with a letter");
    points->add_option("--for", point_lasts_, "How long to keep a new point, up to 30d")
        ->capture_default_str()
        ->type_name("TIME");
  }

  void add_anchors() {
    auto* const anchors = command(
        "anchors", anchors_, "Let witnesses sign some keys each hour, and list the signed hours",
        "  starling audit anchors start --prefix figures:   chooses three witnesses\n"
        "  starling audit anchors start --witness edge-a --witness edge-c     changes only these\n"
        "  starling audit anchors                           the hours, and the hashes to keep\n"
        "An hour is confirmed when two witnesses have signed equal data. Values with a TTL are\n"
        "left out. start applies a specification; starling policy spec remove ends the anchors.\n"
        "Exit 1: anchors are off, or the last hour that can be judged is not in order.\n");
    auto* const start =
        anchors
            ->add_option_function<std::string>(
                "ACTION", [this](const std::string&) { anchors_.starts = true; }, "start")
            ->check(one_of({"start"}));
    anchors
        ->add_option("--prefix", anchors_.prefixes,
                     "Keys with this prefix, in all databases; may be repeated. At first: all keys")
        ->allow_extra_args(false)
        ->needs(start)
        ->type_name("P");
    anchors->add_option("--witness", anchors_.witnesses, "A member that signs; name two to five")
        ->allow_extra_args(false)
        ->needs(start)
        ->type_name("MEMBER");
    anchors
        ->add_option("--verification", anchors_.verification,
                     "With maximum, every member compares its own data with each anchor")
        ->check(one_of({"witnesses", "maximum"}))
        ->needs(start);
    anchors
        ->add_option("--spec", anchors_.specification,
                     "The specification to change; at first TIME_CRYSTAL_SYNC_V3")
        ->needs(start)
        ->type_name("ID");
    anchors->add_flag("--dry-run", anchors_.is_dry_run, "Only print the specification")
        ->needs(start);
    anchors->add_flag("--yes", anchors_.has_yes, "Do not ask for confirmation")->needs(start);
    anchors
        ->add_option("--limit", anchors_.rows_max,
                     "Show at most N hours; --json and --plain show all")
        ->capture_default_str()
        ->excludes(start)
        ->type_name("N");
  }

  void add_evidence() {
    auto* const evidence = command(
        "evidence", evidence_, "Write a proof of what some keys held at an anchor, or verify one",
        "  starling audit evidence --prefix figures:12 --at 'yesterday 18:00' > FILE     on a "
        "witness\n"
        "  starling audit evidence verify FILE --anchor HASH       on any machine, without a "
        "daemon\n"
        "The file has the items as lines of JSON, and reveals the names of the two items next to\n"
        "them. Items that were changed since are named on standard error.\n"
        "Anybody can sign data: only --anchor or --key ties a file to your witnesses.\n"
        "verify exits with 1 if the file proves nothing, and says why.\n");
    evidence->usage("Usage: starling audit evidence [OPTIONS] [verify FILE]");
    auto* const verify = evidence->add_option("ACTION", "verify")->check(one_of({"verify"}));
    verify->needs(evidence->add_option("FILE", evidence_.file, "Evidence; - is standard input"));
    // As in add_moment(), an empty word counts.
    const auto add_text = [&](const char* flag, std::optional<std::string>& into,
                              const char* what) {
      return evidence->add_option_function<std::string>(
          flag, [&into](const std::string& typed) { into = typed; }, what);
    };
    add_text("--prefix", evidence_.prefix, "The keys with this prefix")
        ->excludes(verify)
        ->type_name("P");
    add_text("--at", evidence_.at,
             "A time in the hour after the anchor, in UTC; by default the newest anchor")
        ->excludes(verify)
        ->type_name("TIME");
    evidence->add_flag("--no-values", evidence_.is_without_values, "Only names and hashes")
        ->excludes(verify);
    add_text("--anchor", evidence_.anchor,
             "Demand that the file leads to this anchor, which you have noted")
        ->needs(verify)
        ->type_name("HASH");
    evidence
        ->add_option("--key", evidence_.keys,
                     "Demand that this key has signed the hour; may be repeated")
        ->allow_extra_args(false)
        ->needs(verify)
        ->type_name("HASH");
  }

  void add_votes() {
    auto* const voters = command(
        "voters", voters_, "Let several persons decide about the rules of the fleet",
        "  starling policy voters                            the decision in force, and open "
        "proposals\n"
        "  starling policy voters plan                       voters and weights, from the last "
        "week\n"
        "  starling policy voters propose                    proposes that plan\n"
        "  starling policy voters propose edge-a=1 edge-b=1 edge-c=1 edge-d=1\n"
        "  starling policy voters trust HASH                 once on every member\n"
        "  starling policy voters propose --guard forget,invite\n"
        "  starling policy voters propose --permit 'forget edge-e' --on edge-b\n"
        "With voters, spec, precedents, max-ttl and history erase only propose their changes, and\n"
        "exit with 1. Exit 1 here: this node trusts no decision, or a plan lacks members.\n");
    voters->add_option("ACTION", voters_.action, "list, plan, propose or trust")
        ->check(one_of({"list", "plan", "propose", "trust"}));
    voters->add_option("WORDS", voters_.words,
                       "For propose: 3 to 15 times MEMBER[=WEIGHT]. For trust: a hash, or none");
    voters->add_option("--guard", voters_.guarded, "All commands that shall need a permit")
        ->delimiter(',')
        ->allow_extra_args(false)
        ->check(one_of({"adopt", "forget", "invite", "meet", "none"}));
    auto* const permit =
        voters->add_option("--permit", voters_.permit, "Allow this guarded command for a day")
            ->type_name("COMMAND");
    voters
        ->add_option("--on", voters_.permit_on,
                     "The member that gets the permit; default: this node")
        ->type_name("MEMBER")
        ->needs(permit);
    voters->add_flag(
        "--anew", voters_.is_anew,
        "After a lost quorum: propose a decision that every member must trust by hand");
    voters->add_flag("--force", voters_.is_forced, "For trust: also an older decision, or none");

    auto* const approve = command(
        "approve", approve_, "Sign a proposal by hand, on a voter",
        "  starling policy approve c41f09aa                  shows what changes, and asks\n"
        "When two persons with a third of the weight have signed, the other voters sign by\n"
        "themselves. Exit 1: enough persons have signed, but too few of the other voters.\n");
    approve->add_option("HASH", approve_.hash, "At least 8 digits; with --yes, 32")->required();
    approve->add_flag("--force", approve_.is_forced,
                      "Give up the open proposal that this voter has signed");
    approve->add_flag("--yes", approve_.has_yes, "Do not ask for confirmation");
  }

  void add_undo() {
    auto* const undo = command(
        "undo", undo_, "Bring deleted keys back, and take other changes back",
        "  starling history                           finds the mistake, and prints its undo\n"
        "  starling history undo --prefix cart: --since 15m --by edge-b --dry-run\n"
        "  starling history undo user:17 --since 15:02 --until 15:03\n"
        "  starling history undo --all --since before-release --yes\n"
        "Each key gets what it would hold without the selected changes, on all members. So keys\n"
        "that these changes have created are deleted. Later changes that are not selected stay.\n"
        "Without --yes, undo shows what it would do, and asks. It is safe to repeat, and prints\n"
        "the command that takes it back. Exit 1: some values are not kept.\n");
    auto* const key = undo->add_option("KEY,--key", undo_.key, "Only this key");
    auto* const prefix =
        undo->add_option("--prefix", undo_.prefixes, "Only keys with this prefix; may be repeated")
            ->allow_extra_args(false)
            ->excludes(key)
            ->type_name("P");
    undo->add_flag("--all", undo_.is_all, "All keys of all databases, unless --db names one")
        ->excludes(key)
        ->excludes(prefix);
    add_change_filter(*undo, undo_.changes);
    undo->add_flag("--even-changed", undo_.is_even_changed,
                   "Also undo all other changes of the same keys, up to now");
    undo->add_flag("--keep-created", undo_.keeps_created,
                   "Do not delete the keys, fields and members that were created in the period");
    undo->add_flag(
        "--popped", undo_.restores_popped,
        "Also restore the items that pops, LREM or LTRIM took from lists; jobs then run again");
    undo->add_flag("--partial", undo_.is_partial,
                   "If the history is incomplete: restore what is kept, delete nothing, and leave "
                   "numbers alone");
    undo->add_flag(
        "--stale", undo_.allows_stale,
        "Run although this node was offline at the time; it may restore outdated values");
    undo->add_flag("--dry-run", undo_.is_dry_run, "Show what would be done, and change nothing");
    undo->add_flag("--yes", undo_.has_yes, "Do not ask for confirmation");
  }

  void add_recovery() {
    auto* const rescue = command(
        "rescue", rescue_, "List, apply or discard records that this node has set aside",
        "  starling conflicts rescue list                       unsent records, and what is held "
        "now\n"
        "  starling conflicts rescue list --all                 also those that were probably "
        "deleted\n"
        "  starling conflicts rescue list --json | jq -r .key\n"
        "  starling conflicts rescue apply cart:8123            write the record again, for all "
        "members\n"
        "  starling conflicts rescue apply --all --dry-run      show what would be written\n"
        "  starling conflicts rescue discard --all --yes        delete permanently; scripts need "
        "--yes\n"
        "A node that returns after more than keep_deletes may hold old records that the members\n"
        "lack. Nothing proves whether they were deleted, so it moves them to the rescue list,\n"
        "where applications do not see them. It marks a record as unsent if the members have\n"
        "probably never received it. apply --all takes only those; apply KEY takes any.\n"
        "apply writes a record with a new stamp. If this node holds a newer record of the key,\n"
        "that one stays, and the old one remains on the list. Exit 1: not all were applied.\n"
        "A key stands for all its fields, members and increments on the list. These are added to\n"
        "what the key holds now.\n");
    rescue->usage("Usage: starling conflicts rescue [OPTIONS] list|apply|discard [KEY...]");
    rescue->add_option("ACTION", rescue_action_, "list, apply or discard")
        ->required()
        ->check(one_of({"list", "apply", "discard"}));
    auto* const keys = rescue->add_option("KEY", rescue_.keys, "Only these keys");
    rescue->add_flag("--all", rescue_.is_all, "All records; for apply, all unsent records")
        ->excludes(keys);
    rescue->add_flag("--yes", rescue_.has_yes, "Do not ask for confirmation");
    rescue->add_flag("--dry-run", rescue_.is_dry_run,
                     "Show what would be done, and change nothing");
    rescue
        ->add_option("--limit", rescue_.keys_max,
                     "Show at most N records; default 20, with --json or --plain all")
        ->type_name("N");
    command(
        "adopt", adopt_, "Declare this node's data complete, when no complete member is left",
        "  starling status                            shows whether it is behind or current\n"
        "  starling node adopt                             explains the consequences, and asks\n"
        "  starling node adopt --yes                       for scripts\n"
        "A node is behind if it missed deletes whose tombstones other members have purged. It\n"
        "then receives records, but sends none of its old ones. If all current members are lost\n"
        "permanently, adopt declares that this node holds all the data that is left. On a node "
        "that\n"
        "is current, adopt does nothing.\n"
        "On a restored node, adopt declares all other members lost, and begins a new cluster.\n")
        ->add_flag("--yes", adopt_.has_yes, "Do not ask for confirmation");
  }

  void add_clock() {
    auto* const clock = command(
        "clock", follow_clock_, "Adopt the time of a member whose clock is far from this node's",
        "  starling node clock follow edge-a --yes         run it on the node whose time is wrong\n"
        "Nodes that stay more than 10 minutes apart do not replicate. Correct the hosts' dates\n"
        "first, which is usually enough. This command never changes the date of a host.\n"
        "If the member is ahead, this node's time jumps forward, and keys expire accordingly.\n"
        "If it is behind, this node takes a new id and sets aside the writes that it stamped in\n"
        "the future: see starling conflicts rescue list.\n");
    clock->usage("Usage: starling node clock [OPTIONS] follow MEMBER");
    clock->add_option("ACTION", "follow")->required()->check(one_of({"follow"}));
    clock->add_option("MEMBER", follow_clock_.member, "Name or id of a member with the right time")
        ->required();
    clock->add_flag("--yes", follow_clock_.is_sure, "Do not ask for confirmation");
  }

  void add_max_ttl() {
    auto* const max_ttl = command(
        "max-ttl", max_ttl_, "Set, raise or lift the maximum TTL of a database",
        "  starling kv max-ttl                           the databases that have one\n"
        "  starling kv max-ttl 7d --db 1 --yes           values of database 1 live for at most 7 "
        "days\n"
        "  starling kv max-ttl none --db 1 --yes         lifts the limit\n"
        "Deleted and expired keys of such a database leave the disks after this time, even while\n"
        "a member is away. SET without a TTL gets the maximum. EXPIRE and PERSIST cannot go\n"
        "beyond it: it counts from the last write of the value. FLUSHDB is allowed there.\n"
        "A first or shorter limit needs an empty database. A longer one counts for values that\n"
        "are written after all members have confirmed it. Exits 1 if some have not yet.\n");
    max_ttl->add_option("TIME", max_ttl_.typed, "From 1s to 3650d, or none");
    max_ttl->add_flag("--allow-db-0", max_ttl_.allows_database_0,
                      "Allow a limit for database 0, which clients use by default");
    max_ttl->add_option("--within", within_, "How long to wait for the members")
        ->capture_default_str()
        ->type_name("TIME");
    max_ttl->add_flag("--yes", max_ttl_.has_yes, "Do not ask for confirmation");
  }

  void add_verify() {
    auto* const verify = command(
        "verify", verify_, "Check all data stored on this node; exit 1 if something is wrong",
        "  starling node verify\n"
        "  starling node verify --prefix cfg: --json\n"
        "  starling node verify --repair                   also correct wrong leaves and counts\n"
        "Checks each value against its hash, and each leaf of the Merkle tree against its\n"
        "records. A corrupt record counts as missing until a peer sends it again. Also counts\n"
        "the elements of each hash, set and sorted set.\n");
    verify->add_option("--prefix", verify_.prefix, "Only keys with this prefix")->type_name("P");
    verify->add_flag("--repair", verify_.repairs,
                     "Recompute leaves and counts that do not match their records");
  }

  void add_membership() {
    auto* const leave = command(
        "leave", leave_, "Hand over this node's data, and remove it from the cluster",
        "  starling cluster leave --yes\n"
        "  starling cluster leave --yes --timeout 10m    for a large backlog on a slow link\n"
        "The node refuses writes, waits until a member that stays holds all its data, and is then\n"
        "removed. After exit 0 you can stop it and delete its data directory.\n"
        "Exit 1: it has not left, and accepts writes again. Ctrl-C does not cancel the attempt.\n"
        "For a host that no longer runs, use starling cluster forget on another member.\n");
    leave->add_option("--timeout", leave_timeout_, "How long to wait for a member to take the data")
        ->capture_default_str()
        ->type_name("TIME");
    leave->add_flag("--yes", leave_.is_sure, "Do not ask for confirmation");
    auto* const forget = command(
        "forget", forget_, "Remove a member permanently, so that no member waits for it",
        "  starling cluster forget edge-d --yes\n"
        "  starling cluster forget 0f3a5b7c9d1e2f40 --yes    by id, if two members have the same "
        "name\n"
        "  starling cluster forget edge-x --expel --yes      although it is alive: a stolen host, "
        "a copy\n"
        "Its links are closed. To let it return, type starling invite here, and on that host:\n"
        "  starling join --keep-data INVITATION\n"
        "It keeps what it wrote meanwhile.\n");
    forget->add_option("NODE", forget_.member, "Name, id, or peer address of the member")
        ->required();
    forget->add_flag("--yes", forget_.is_sure, "Do not ask for confirmation");
    forget->add_flag("--expel", forget_.is_expulsion,
                     "Remove it even if it is alive, and revoke all tokens. Hosts that it invites "
                     "afterwards are also removed");
    auto* const invite = command(
        "invite", invite_, "Print an invitation, with which another host joins this cluster",
        "  starling invite                            for one host, valid for an hour\n"
        "  starling invite --uses 20 --valid 24h      for a fleet\n"
        "  starling invite --list                     those that this node has made\n"
        "  starling invite --revoke 5d0c7e21a9b34f68  ends one of them\n"
        "  ssh edge-b starling join $(starling invite)\n"
        "Anyone who has the line can join until it expires: keep it secret. The new host can also\n"
        "read it from its configuration, [peers] join, or from STARLING_PEERS_JOIN.\n");
    invite->add_option("--uses", invite_.uses, "How many hosts may join with it")
        ->capture_default_str()
        ->check(CLI::Range(1, 4096))
        ->type_name("N");
    invite->add_option("--valid", valid_, "How long it is valid, at most 7 days")
        ->capture_default_str()
        ->type_name("TIME");
    invite->add_flag("--list", invite_.lists, "List this node's invitations, and who has used them")
        ->excludes("--uses", "--valid");
    invite->add_option("--revoke", invite_.revoked, "End an invitation: its id, or the whole line")
        ->excludes("--uses", "--valid", "--list")
        ->type_name("ID");
    auto* const join = command(
        "join", join_, "Join the cluster of the node that made an invitation",
        "  starling join s1Jb0…@10.0.0.1:7381\n"
        "If that node cannot be dialled, this waits 45 s for it to dial this host.\n"
        "A node without keys answers LOADING until it has the cluster's data. This command waits\n"
        "for that first sync and shows its progress. If you interrupt it, the sync continues.\n"
        "On a host where the package is installed but not configured, this also creates the\n"
        "configuration and starts the service; then it must run as root.\n");
    join->add_option("INVITATION", join_.invitation, "The line that starling invite has printed")
        ->required();
    join->add_option("--voters", join_.decision,
                     "Join only if this node will follow this decision: see starling policy voters")
        ->type_name("HASH");
    join->add_flag("--keep-data", join_.keeps_data,
                   "Bring this node's keys and deletes into the cluster. Without this, the node "
                   "must have no keys, and its deletes are discarded");
    join->add_flag("--yes", join_.has_yes, "Do not ask before bringing deletes");
    join->add_flag("--force", join_.is_forced,
                   "Join although hosts that this node has forgotten or expelled can come back");
    auto* const token = command(
        "token", token_, "Manage join tokens, with which hosts join by themselves",
        "  (umask 077; starling cluster token create > token)  a new token; needs no running node\n"
        "  starling cluster token add token                    makes it valid in this cluster\n"
        "  starling cluster token list                         ids, states, and the hosts that "
        "used them\n"
        "  starling cluster token revoke 5d0c7e21a9b34f68      ends one; its hosts stay members\n"
        "A host with [peers] token_file and seeds joins through any member. Anyone who has a "
        "valid\n"
        "token can join and read all data: keep it secret. To rotate, add a new token, give it to\n"
        "the hosts, and revoke the old one. Expelling a host revokes all tokens.\n");
    token->add_option("ACTION", token_.action, "create, add, list or revoke")
        ->check(one_of({"create", "add", "list", "revoke"}));
    token->add_option("ARGUMENT", token_.argument,
                      "For add: a file, or - for standard input. For revoke: an id");
    command("rotate-key", RotateKey{}, "Change the key with which this node proves its id",
            "  starling node rotate-key\n"
            "The id, the links and the data stay, and clients notice nothing. Invitations of this\n"
            "node that were not used yet become invalid.\n");
    auto* const meet =
        command("meet", meet_, "Connect to a member whose address this node does not know",
                "  starling cluster meet 10.0.0.4:7381\n"
                "If members have got new addresses and do not find each other, run this on each\n"
                "host, with the present address of one member. Nothing else changes.\n");
    meet->add_option("ADDRESS", meet_.address, "Peer address of the other node: HOST:PORT")
        ->required();
    meet->add_flag("--yes")->group("");  // Scripts for older releases pass it.
    command("backup", backup_,
            "Copy the store of the running node into a new directory or a tar archive",
            "  starling backup create /var/backups/starling/monday\n"
            "  starling backup create - > monday.tar\n"
            "  kubectl exec POD -- starling backup create - > monday.tar\n"
            "With -, a tar archive goes to standard output. That needs the node's unix socket.\n")
        ->add_option(
            "DIR", backup_.folder,
            "New directory, or -. If --addr names another host, the daemon creates it there")
        ->required();
    auto* const restore = command(
        "restore", restore_,
        "Fill an empty data directory from a backup, while the daemon is stopped",
        "  starling backup restore /var/backups/starling/monday --data-dir /var/lib/starling\n"
        "  starling backup restore - --data-dir /var/lib/starling < monday.tar\n"
        "A truncated or damaged backup is refused. If a restore is interrupted, run it again.\n"
        "The restored node gets a new id, because the node that was backed up may still run.\n");
    restore
        ->add_option(
            "DIR", restore_.folder,
            "Directory that starling backup created, or - for a tar archive on standard input")
        ->required();
    restore->add_option("--data-dir", restore_.data_dir, "Data directory to fill; must be empty")
        ->type_name("DIR");
    restore
        ->add_option("--config", restore_.config,
                     "Configuration of the daemon; its data_dir is filled")
        ->type_name("FILE");
  }

  // When this command was typed, `command` is copied into the invocation after its options have
  // been parsed into it.
  template <typename A>
  CLI::App* command(const char* name, A&& command, const char* what, const char* examples) {
    auto* const sub = app_.add_subcommand(name, what);
    sub->footer(std::string{"Examples:\n"} + examples);
    sub->usage("");  // Do not inherit the usage line of the program.
    sub->fallthrough();
    if constexpr (std::is_lvalue_reference_v<A>) {
      sub->callback([this, filled = &command] { invocation_.command = *filled; });
    } else {
      sub->callback([this, command] { invocation_.command = command; });
    }
    return sub;
  }

  Outcome<Parsed> finished() {
    const auto address = parse_address(address_);
    if (!address) return std::unexpected(address.error());
    // A node that does not answer a supervisor at once is not healthy.
    const bool is_health = std::holds_alternative<Health>(invocation_.command);
    if (is_health && app_.get_option("--timeout")->count() == 0) timeout_ = "800ms";
    invocation_.access.address = *address;
    if (auto read = read_time("--timeout", timeout_, invocation_.access.timeout); !read) {
      return std::unexpected(read.error());
    }
    const auto is_complete =
        std::visit([this](auto& command) { return finish(command); }, invocation_.command);
    if (!is_complete) return std::unexpected(is_complete.error());
    invocation_.look.shape = is_json_ ? Shape::json : is_plain_ ? Shape::plain : Shape::people;
    invocation_.look.has_color = invocation_.look.shape == Shape::people && wants_color(color_);
    return invocation_;
  }

  // Checks what was typed for a command, and sets the fields that are not options of their own.
  template <typename Other>
  Outcome<void> finish(Other&) {
    return {};
  }

  Outcome<void> finish(Check& check) { return read_time("--within", within_, check.within); }
  Outcome<void> finish(Upgrade& upgrade) { return read_time("--within", within_, upgrade.within); }
  Outcome<void> finish(Top& top) { return read_time("--every", every_, top.every); }
  Outcome<void> finish(Invite& invite) { return read_time("--valid", valid_, invite.valid_for); }

  Outcome<void> finish(Health& health) {
    const bool is_by_rules = app_.get_subcommand("health")->get_option("--spec")->count() > 0;
    if (is_by_rules) health.specification = health_specification_;
    return {};
  }

  Outcome<void> finish(MaxTtl& max_ttl) {
    if (max_ttl.typed.empty()) return {};
    const auto ttl = parse_duration(max_ttl.typed, std::chrono::days{3650});
    if (max_ttl.typed != "none" && (!ttl || ttl->count() == 0 || ttl->count() % 1000 != 0)) {
      return failure(
          "max-ttl " + escaped(max_ttl.typed) +
              ": not a time; write a number and one of the units s, m, h and d, up to 3650d",
          "starling kv max-ttl 7d --db 1");
    }
    if (ttl) max_ttl.ttl = *ttl;
    if (invocation_.access.database) return read_time("--within", within_, max_ttl.within);
    return failure("max-ttl: name the database",
                   "starling kv max-ttl " + max_ttl.typed + " --db 1");
  }

  Outcome<void> finish(Redis& redis) {
    redis.has_timeout = app_.get_option("--timeout")->count() > 0;
    if (!redis.words.empty()) return {};
    return failure("redis: name the command to send", "starling redis PING");
  }

  Outcome<void> finish(Leave& leave) {
    return read_time("--timeout", leave_timeout_, leave.timeout);
  }

  Outcome<void> finish(Diff& diff) {
    if (!ttl_.empty()) {
      if (auto read = read_time("--ttl-tolerance", ttl_, diff.ttl_tolerance.emplace()); !read)
        return read;
    }
    if (!diff.sides.empty() || diff.is_with_all) return {};
    return failure("diff: name a member to compare with, or pass --all",
                   "starling members, then starling diff NAME");
  }

  Outcome<void> finish(Import& import) {
    if (import.follows && !is_redis_url(import.file))
      return failure("import: only a server can be followed", "starling kv import FILE");
    if (!invocation_.access.database) return {};
    return failure("import: takes no --db; the file says to which database each key belongs",
                   "starling kv import FILE");
  }

  Outcome<void> finish(Set& set) {
    if (!set.is_from_stdin && app_.get_subcommand("set")->get_option("VALUE")->empty()) {
      return failure("set: no value given", "starling set KEY VALUE, or starling set KEY --stdin");
    }
    if (ttl_.empty()) return {};
    Milliseconds ttl{};
    if (auto read = read_time("--ttl", ttl_, ttl); !read) return read;
    set.ttl = ttl;
    return {};
  }

  Outcome<void> finish(Spec& spec) {
    using Action = Spec::Action;
    constexpr std::pair<std::string_view, Action> actions[] = {
        {"list", Action::list},       {"checks", Action::checks}, {"show", Action::show},
        {"history", Action::history}, {"diff", Action::diff},     {"test", Action::test},
        {"apply", Action::apply},     {"remove", Action::remove}};
    for (const auto& [word, action] : actions) {
      if (word == spec_action_) spec.action = action;
    }
    const bool needs_name = spec.action != Action::list && spec.action != Action::checks;
    if (needs_name != spec.name.empty()) return {};
    const bool needs_file = spec.action == Action::test || spec.action == Action::apply;
    return failure("spec " + spec_action_ + (needs_name ? ": no name given" : ": takes no name"),
                   "starling policy spec " + spec_action_ +
                       (!needs_name  ? ""
                        : needs_file ? " FILE"
                                     : " ID, as starling policy spec list shows it"));
  }

  Outcome<void> finish(Report& report) {
    report.action = report_action_ == "verify" ? Report::Action::verify
                    : report_action_ == "show" ? Report::Action::show
                                               : Report::Action::make;
    report.format = report_format_ == "json"   ? ReportFormat::json
                    : report_format_ == "html" ? ReportFormat::html
                                               : ReportFormat::text;
    const auto period = parse_duration(period_, std::chrono::days{30});
    if (!period)
      return failure("report --period " + escaped(period_) + ": not a time of up to 30 days",
                     "starling audit report --period 30d");
    report.period = *period;
    return {};
  }

  Outcome<void> finish(Conflicts& conflicts) {
    using Action = Conflicts::Action;
    conflicts.action = conflicts_action_ == "show"      ? Action::show
                       : conflicts_action_ == "restore" ? Action::restore
                                                        : Action::list;
    if (conflicts.action != Action::restore && (conflicts.is_for_all || conflicts.value)) {
      return failure("conflicts " + conflicts_action_ + ": --always and --value are for restore",
                     "starling conflicts restore KEY");
    }
    const bool has_key = !app_.get_subcommand("conflicts")->get_option("KEY")->empty();
    if (has_key != (conflicts.action != Action::list)) {
      return failure("conflicts " + conflicts_action_ +
                         (has_key ? ": takes no key" : ": name the key to " + conflicts_action_),
                     has_key ? "starling conflicts list --prefix P, or starling conflicts show KEY"
                             : "starling conflicts list, then starling conflicts " +
                                   conflicts_action_ + " KEY");
    }
    if (since_.empty()) return {};
    Milliseconds since{};
    if (auto read = read_time("--since", since_, since); !read) return read;
    conflicts.since = since;
    return {};
  }

  Outcome<void> finish(Precedents& precedents) {
    using Action = Precedents::Action;
    precedents.action = precedents_action_ == "add"      ? Action::add
                        : precedents_action_ == "test"   ? Action::test
                        : precedents_action_ == "revoke" ? Action::revoke
                                                         : Action::list;
    const bool has_rule = precedents.action == Action::add || precedents.action == Action::test;
    if (has_rule && (precedents.word.empty() || !precedents.prefix)) {
      return failure("precedents " + precedents_action_ + ": name a rule and a prefix",
                     "starling conflicts rules " + precedents_action_ + " union --prefix P");
    }
    if (precedents.action == Action::revoke && precedents.word.empty()) {
      return failure("precedents revoke: name the precedent",
                     "starling conflicts rules list, then starling conflicts rules revoke ID");
    }
    if (until_.empty()) return {};
    std::chrono::sys_days day;
    std::istringstream text{until_};
    if (!(text >> std::chrono::parse("%F", day)) || text.peek() != EOF) {
      return failure("--until " + until_ + ": not a day", "--until 2027-03-01");
    }
    precedents.until_ms = static_cast<std::uint64_t>(
        std::chrono::duration_cast<Milliseconds>(day.time_since_epoch()).count());
    return {};
  }

  Outcome<void> finish(Voters& voters) {
    const bool trusts = voters.action == "trust";
    if (voters.is_forced && !trusts)
      return failure("voters: --force is for trust", "starling policy voters --help");
    if (voters.action == "propose") return {};
    if (!voters.guarded.empty() || !voters.permit.empty() || voters.is_anew)
      return failure("voters: --guard, --permit and --anew are for propose",
                     "starling policy voters --help");
    if (voters.words.size() == (trusts ? 1 : 0)) return {};
    return failure("voters: trust takes one hash, and list and plan take nothing",
                   "starling policy voters --help");
  }

  Outcome<void> finish(Points& points) {
    const bool needs_name = points.action == "add" || points.action == "remove";
    if (needs_name == points.name.empty())
      return failure("points: add and remove take a name, and list takes none",
                     "starling history points add before-release");
    points.lasts = parse_duration(point_lasts_, std::chrono::days{30}).value_or(Milliseconds{});
    if (points.lasts >= std::chrono::seconds{1}) return {};
    return failure("--for " + escaped(point_lasts_) + ": not a time from 1s to 30d", "--for 7d");
  }

  Outcome<void> finish_erase(const History& history) {
    const auto* const remedy = "starling history erase --prefix P";
    const auto& [since, until, by] = history.changes;
    if (history.key != "erase")
      return failure("history: --everything and --yes are for erase", remedy);
    if (history.is_everything == history.prefix.has_value() || history.prefix == "")
      return failure("history erase: pass either --prefix P or --everything", remedy);
    if (since || until || !by.empty() || history.rows_max)
      return failure(
          "history erase takes the whole past of its keys, so --since, --until, --by and --limit "
          "do not apply",
          remedy);
    if (!history.is_everything || !invocation_.access.database) return {};
    return failure("history erase --everything takes all databases, so --db does not apply",
                   remedy);
  }

  Outcome<void> finish(History& history) {
    history.erases =
        history.is_everything || history.has_yes || (history.key == "erase" && history.prefix);
    if (history.erases) return finish_erase(history);
    if (!history.key || !history.prefix) return {};
    return failure("history: name a key or a prefix, not both", "starling history --help");
  }

  Outcome<void> finish(Undo& undo) {
    const auto* const remedy = "starling history   # finds the mistake, and prints its undo";
    // An empty prefix is more often an unset shell variable than a wish.
    if ((!undo.key && undo.prefixes.empty() && !undo.is_all) ||
        std::ranges::contains(undo.prefixes, std::string{}))
      return failure("undo: name a key, or pass --prefix P or --all", remedy);
    if (undo.changes.since) return {};
    return failure("undo: pass --since with a time before the mistake", remedy);
  }

  Outcome<void> finish(Rescue& rescue) {
    using Action = Rescue::Action;
    rescue.action = rescue_action_ == "apply"     ? Action::apply
                    : rescue_action_ == "discard" ? Action::discard
                                                  : Action::list;
    if (rescue.action != Action::list && rescue.keys.empty() && !rescue.is_all) {
      return failure(
          "rescue " + rescue_action_ + ": name the keys to " + rescue_action_ + ", or pass --all",
          "starling conflicts rescue list, then starling conflicts rescue " + rescue_action_ +
              " KEY… or --all");
    }
    return {};
  }

  static Outcome<void> read_time(const std::string& flag, const std::string& text,
                                 Milliseconds& into) {
    const auto time = parse_duration(text);
    if (!time) {
      return failure(flag + " " + text + ": not a duration; write a number and a unit, up to 7d",
                     flag + " 500ms, " + flag + " 30s, " + flag + " 2m or " + flag + " 1h");
    }
    into = *time;
    return {};
  }

  const CLI::App* chosen() const {
    const auto subs = app_.get_subcommands();
    return subs.empty() ? &app_ : subs.front();
  }
  std::string name_of_chosen() const {
    return chosen() == &app_ ? "starling" : "starling " + chosen()->get_name();
  }

  static std::string one_line(std::string text) {
    std::ranges::replace(text, '\n', ' ');
    return text;
  }

  CLI::App app_{"starling: inspects and controls a Starling node.", "starling"};
  Invocation invocation_{};
  std::string address_{standard_address};
  std::string timeout_ = "20s";
  std::string within_ = "30s";
  std::string valid_ = "1h";
  std::string color_ = "auto";
  std::string ttl_;
  bool is_json_ = false;
  bool is_plain_ = false;
  Init init_;
  Metrics metrics_;
  Members members_;
  Survey survey_;
  Streams streams_;
  Pairs pairs_;
  Health health_;
  std::string health_specification_;
  Spec spec_;
  std::string spec_action_;
  Precedents precedents_;
  std::string precedents_action_;
  std::string until_;
  Report report_;
  std::string report_action_;
  std::string report_format_ = "text";
  std::string period_ = "24h";
  Top top_;
  std::string every_ = "1s";
  Doctor doctor_;
  Expose expose_;
  Upgrade upgrade_;
  Freeze freeze_{.is_on = true};
  Freeze thaw_{.is_on = false};
  Forget forget_;
  Invite invite_;
  Token token_;
  Join join_;
  Voters voters_;
  Approve approve_;
  Meet meet_;
  FollowClock follow_clock_;
  Leave leave_;
  std::string leave_timeout_ = "60s";
  Backup backup_;
  Restore restore_;
  Get get_;
  Set set_;
  Del del_;
  Scan scan_;
  Redis redis_;
  Watch watch_;
  Export export_;
  Import import_;
  Check check_;
  Diff diff_;
  Why why_;
  Conflicts conflicts_;
  std::string conflicts_action_;
  std::string since_;
  History history_;
  Undo undo_;
  Anchors anchors_;
  Evidence evidence_;
  Points points_;
  std::string point_lasts_ = "7d";
  Rescue rescue_;
  std::string rescue_action_;
  MaxTtl max_ttl_;
  Adopt adopt_;
  Verify verify_;
};

}

Outcome<Parsed> parse_command_line(int argc, const char* const* argv) {
  return CommandLine{}.parse(argc, argv);
}

}
