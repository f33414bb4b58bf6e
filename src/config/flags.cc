#include "config/flags.h"

#include <CLI/CLI.hpp>
#include <algorithm>

#include "config/catalogue.h"
#include "config/nearest.h"

namespace starling::config {
namespace {

using core::Errc;
using core::fail;

// The text given for a setting on the command line; CLI11 writes it here.
struct Words {
  const Setting* setting;
  std::string words;
  CLI::Option* option = nullptr;
};

std::string group_of(const Setting& setting) {
  if (setting.is_hidden()) return "";  // CLI11 hides options whose group is empty.
  return setting.section.empty() ? "Settings" : "Settings [" + std::string{setting.section} + "]";
}

void add_option(CLI::App& app, Words& words) {
  const auto& setting = *words.setting;
  const std::string meaning{setting.meaning};
  // A boolean may be given without a value, which means true. Other settings need a value.
  words.option = setting.shape == Shape::boolean
                     ? app.add_flag(flag_of(setting) + "{true}", words.words, meaning)
                     : app.add_option(flag_of(setting), words.words, meaning)->type_name("");
  words.option->group(group_of(setting));
}

// An error with a suggestion, which CLI11's own text lacks.
core::Error unknown(const std::string& argument) {
  std::vector<std::string> known{"check-config",   "restore", "--config",
                                 "--print-config", "--help",  "--version"};
  for (const auto& setting : catalogue()) known.push_back(flag_of(setting));
  const auto name = argument.substr(0, argument.find('='));
  const auto nearest = suggestion(name, known);
  // It may be a secret that has lost its flag, or the rest of one that contains a space.
  if (!name.starts_with("--") && nearest.empty()) {
    return {Errc::bad_setting,
            "an argument is neither a flag nor the value of one; see starlingd --help"};
  }
  return {Errc::bad_setting, name + ": no such flag" + nearest};
}

std::string first_line(std::string text) { return text.substr(0, text.find('\n')); }

}

core::Result<Flags> parse_flags(std::vector<std::string> arguments) {
  CLI::App app{
      "A leaderless key-value sidecar. Flags override environment variables, which override the "
      "configuration file.",
      "starlingd"};
  app.footer(
      "To restore a backup from starling backup create into an empty data directory, run: "
      "starlingd restore DIR [--data-dir D, or any other setting]");
  app.allow_extras();
  Flags flags;
  bool print_config = false;
  bool version = false;
  app.add_option("--config", flags.config_file, "Path to the configuration file")
      ->type_name("FILE");
  app.add_flag("--print-config", print_config, "Show every setting and where it comes from");
  app.add_flag("--version", version, "Show the version");
  const auto* const check =
      app.add_subcommand("check-config", "Check the configuration for errors")->fallthrough();
  std::vector<Words> all;
  for (const auto& setting : catalogue()) all.push_back({&setting, {}});
  for (auto& words : all) add_option(app, words);

  std::ranges::reverse(arguments);  // CLI11 expects them in reverse order.
  try {
    app.parse(std::move(arguments));
  } catch (const CLI::CallForHelp&) {
    flags.task = Task::help;
    flags.help = app.help();
    return flags;
  } catch (const CLI::Error& problem) {
    return fail(Errc::bad_setting, first_line(problem.what()));
  }
  if (const auto extras = app.remaining(true); !extras.empty()) {
    return std::unexpected(unknown(extras.front()));
  }
  if (print_config) flags.task = Task::print_config;
  if (check->parsed()) flags.task = Task::check_config;
  if (version) flags.task = Task::version;
  for (const auto& [setting, words, option] : all) {
    if (option->count() == 0) continue;
    flags.assignments.push_back({std::string{setting->section}, std::string{setting->key},
                                 from_words(setting->shape, words), Source::flag,
                                 flag_of(*setting)});
  }
  return flags;
}

}
