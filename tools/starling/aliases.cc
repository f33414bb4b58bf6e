#include "tools/starling/aliases.h"

#include <algorithm>
#include <array>

#include "text/numbers.h"
#include "text/words.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

struct AliasOption {
  std::string name;
  std::string value;                   // The default, until the command line is read.
  std::vector<std::string> choices{};  // Empty: any value, or any number up to `most`.
  unsigned most = 0;
};

struct Alias {
  std::string name;
  std::array<AliasOption, 2> options;
  AliasSteps (*steps)(const std::string& first, const std::string& second);
};

unsigned alias_number(const std::string& text) {
  return text::parse_number<unsigned>(text).value_or(0);
}

AliasSteps init_edge_sync(const std::string& id, const std::string& nodes) {
  AliasSteps steps{{{"policy", "spec", "apply", id}}};
  if (const auto others = alias_number(nodes) - 1; others > 0)
    steps.commands.push_back({"invite", "--uses", std::to_string(others)});
  return steps;
}

AliasSteps deploy_quantum_sync(const std::string&, const std::string& pairs) {
  return {{{"policy", "spec", "apply", "QUANTUM_ENTANGLEMENT_SYNC_V1"},
           {"cluster", "pairs", "plan", "--count", pairs}},
          "Clusters have no names, so --network is ignored. To make writes wait for a second node, "
          "set ack = \"2\" under [resp] on each node."};
}

AliasSteps activate_temporal_sync(const std::string& id, const std::string& stability) {
  return {{{"audit", "anchors", "start", "--spec", id, "--prefix", "", "--verification",
            stability == "maximum" ? stability : "witnesses"}}};
}

AliasSteps health_check(const std::string&, const std::string& compliance) {
  AliasSteps steps{{{"health"}}};
  if (compliance == "true") steps.commands.front().emplace_back("--spec");
  return steps;
}

AliasSteps generate_sync_report(const std::string& format, const std::string& verification) {
  AliasSteps steps{{{"audit", "report", "--format", format == "regulatory" ? "html" : format,
                     "--period", "30d"}},
                   "The report shows what this node observed. It does not certify compliance with "
                   "any regulation."};
  if (verification == "full") steps.commands.front().emplace_back("--full");
  return steps;
}

AliasSteps monitor_edge_sync(const std::string&, const std::string& realtime) {
  AliasSteps steps{{{"top"}}, "The view shows all specifications, so --spec_id is ignored."};
  if (realtime == "false") steps.commands.front().emplace_back("--once");
  return steps;
}

const Alias aliases[] = {
    {"init_edge_sync",
     {{{"--spec_id", "EDGE_SYNC_SPEC_V2"}, {"--nodes", "2", {}, 4097}}},
     init_edge_sync},
    {"deploy_quantum_sync",
     {{{"--network", "NAME"}, {"--entanglement_pairs", "1", {}, 1'000'000}}},
     deploy_quantum_sync},
    {"activate_temporal_sync",
     {{{"--spec_id", "TIME_CRYSTAL_SYNC_V3"}, {"--stability", "normal", {"normal", "maximum"}}}},
     activate_temporal_sync},
    {"health_check",
     {{{"--component", "edge_sync", {"edge_sync"}},
       {"--spec_compliance", "true", {"true", "false"}}}},
     health_check},
    {"generate_sync_report",
     {{{"--format", "regulatory", {"regulatory", "html", "text", "json"}},
       {"--spec_verification", "full", {"full", "none"}}}},
     generate_sync_report},
    {"monitor_edge_sync",
     {{{"--spec_id", "ID"}, {"--realtime", "true", {"true", "false"}}}},
     monitor_edge_sync}};

std::string allowed_values(const AliasOption& option) {
  if (option.most > 0) return "a number from 1 to " + grouped(option.most);
  const auto text = text::join(option.choices, " or ");
  return text.empty() ? "a name" : text;
}

bool has_allowed_value(const AliasOption& option) {
  const auto& value = option.value;
  if (option.most > 0) return alias_number(value) > 0 && alias_number(value) <= option.most;
  return option.choices.empty() ? !value.empty() && !value.starts_with('-')
                                : std::ranges::contains(option.choices, value);
}

}

std::vector<std::string> alias_names() {
  std::vector<std::string> names;
  for (const auto& alias : aliases) names.push_back(alias.name);
  return names;
}

Outcome<AliasSteps> expand_alias(std::string_view name, const std::vector<std::string>& words) {
  auto alias = *std::ranges::find(aliases, name, &Alias::name);
  std::vector<std::string> others;
  for (auto word = words.begin(); word != words.end(); ++word) {
    const auto equals = word->find('=');
    const auto option =
        std::ranges::find(alias.options, word->substr(0, equals), &AliasOption::name);
    if (option == alias.options.end()) {
      others.push_back(*word);
      continue;
    }
    option->value = equals != std::string::npos ? word->substr(equals + 1)
                    : word + 1 != words.end()   ? *++word
                                                : "";
    if (has_allowed_value(*option)) continue;
    return failure(
        option->name + "=" + escaped(option->value) + ": expected " + allowed_values(*option),
        "starling " + alias.name + " --help");
  }
  auto steps = alias.steps(alias.options[0].value, alias.options[1].value);
  // Only the first command of an alias may ask for confirmation.
  if (std::erase(others, "--yes") > 0) steps.commands.front().emplace_back("--yes");
  steps.options = std::move(others);
  return steps;
}

std::string alias_help(std::string_view name) {
  const auto& alias = *std::ranges::find(aliases, name, &Alias::name);
  auto text = "An alias. Without options, starling " + alias.name + " runs:\n";
  const auto steps = alias.steps(alias.options[0].value, alias.options[1].value);
  for (const auto& command : steps.commands) text += "  " + command_text(command) + "\n";
  text += "\nOptions, with their defaults:\n";
  for (const auto& option : alias.options)
    text += "  " + option.name + "=" + option.value + "   " + allowed_values(option) + "\n";
  return steps.remark.empty() ? text : text + "\n" + steps.remark + "\n";
}

std::string command_text(const std::vector<std::string>& command) {
  std::string text = "starling";
  for (const auto& word : command) text += " " + shell_word(word);
  return text;
}

}
