#include "config/load.h"

#include <fmt/core.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <set>

#include "config/catalogue.h"
#include "config/file_parser.h"
#include "config/flags.h"
#include "config/nearest.h"
#include "config/text_file.h"
#include "config/validation.h"
#include "config/values.h"
#include "identity/invitation.h"
#include "identity/join_token.h"
#include "identity/satellite_invitation.h"

namespace starling::config {
namespace {

using core::Errc;
using core::fail;
using Environment = std::map<std::string, std::string>;

constexpr std::size_t file_bytes_max = 1024 * 1024;

bool is_section(std::string_view name) {
  return std::ranges::contains(catalogue(), name, &Setting::section);
}

std::unexpected<core::Error> unknown(const Assignment& assignment) {
  if (!is_section(assignment.section)) {
    std::set<std::string> sections;
    for (const auto& setting : catalogue()) sections.emplace(setting.section);
    std::string known;
    for (const auto& section : sections) known += section.empty() ? "" : " [" + section + "]";
    return fail(Errc::bad_setting, assignment.location + ": [" + assignment.section +
                                       "]: no such section; valid sections are" + known);
  }
  return fail(Errc::bad_setting,
              assignment.location + ": " + title_of(assignment.section, assignment.key) +
                  ": no such setting" + suggestion_for(assignment.section, assignment.key));
}

core::Result<std::vector<Assignment>> from_file(const std::string& file) {
  const auto text = read_file(file, file_bytes_max, Privacy::any);
  const bool is_missing = !text && access(file.c_str(), F_OK) != 0 && errno == ENOENT;
  if (is_missing)
    return fail(Errc::bad_setting,
                text.error().detail + "; run starling init to create a configuration");
  if (!text) return std::unexpected(text.error());
  return parse_file(*text, file);
}

// Other programs may use variables that begin with STARLING_. But an unknown variable that begins
// with the name of a section, such as STARLING_RESP_, is an error.
core::Result<std::vector<Assignment>> from_environment(const Environment& environment) {
  std::vector<std::string> variables;
  std::set<std::string> prefixes;
  std::vector<Assignment> assignments;
  for (const auto& setting : catalogue()) {
    const auto variable = variable_of(setting);
    variables.push_back(variable);
    if (!setting.section.empty()) {
      prefixes.insert(variable.substr(0, variable.size() - setting.key.size()));
    }
    const auto found = environment.find(variable);
    if (found == environment.end()) continue;
    assignments.push_back({std::string{setting.section}, std::string{setting.key},
                           from_words(setting.shape, found->second), Source::environment,
                           variable});
  }
  for (const auto& [variable, words] : environment) {
    const bool is_ours = std::ranges::any_of(
        prefixes, [&](const auto& prefix) { return variable.starts_with(prefix); });
    if (!is_ours || std::ranges::contains(variables, variable)) continue;
    return fail(Errc::bad_setting,
                variable + ": no such setting" + suggestion(variable, variables));
  }
  return assignments;
}

std::vector<Assignment> defaults() {
  std::vector<Assignment> assignments;
  for (const auto& setting : catalogue()) {
    assignments.push_back({std::string{setting.section}, std::string{setting.key},
                           from_words(setting.shape, setting.fallback), Source::standard,
                           "default"});
  }
  return assignments;
}

// Replaces the values in `effective`, which is in the order of the catalogue, by those of `source`.
core::Result<void> overlay(std::vector<Assignment>& effective,
                           core::Result<std::vector<Assignment>> source) {
  if (!source) return std::unexpected(source.error());
  for (auto& assignment : *source) {
    const auto* const setting = find_setting(assignment.section, assignment.key);
    const bool is_empty_section = assignment.key.empty() && is_section(assignment.section);
    if (is_empty_section) continue;
    if (setting == nullptr) return unknown(assignment);
    // A secret that was pasted or read from a file often ends with a newline.
    if (setting->is_secret)
      assignment.value.text = std::string{core::trimmed(assignment.value.text)};
    effective[static_cast<std::size_t>(setting - catalogue().data())] = std::move(assignment);
  }
  return {};
}

bool holds_secret(const Assignment& assignment) {
  const auto& setting = *find_setting(assignment.section, assignment.key);
  return setting.is_secret && assignment.value != from_words(setting.shape, "");
}

// The value for errors and --print-config.
std::string redacted(const Assignment& assignment) {
  return holds_secret(assignment) ? "\"***\"" : to_toml(assignment.value);
}

bool is_absolute_path(const std::string& word) {
  return word.starts_with('/') && access(word.substr(0, word.find('/', 1)).c_str(), F_OK) == 0;
}

// An invitation and the URL of a proxy both have their secret before the last @.
std::string without_login(const std::string& word) {
  const auto at = word.rfind('@');
  if (at == word.npos || is_absolute_path(word)) return word;
  if (word.contains("[USER:PASSWORD@]")) return word;  // Our own description of a URL.
  return "***" + word.substr(at);
}

// Names of settings have no digits, and host names and most file names have a dot.
std::string without_token(const std::string& word) {
  if (is_absolute_path(word) || word.contains('.')) return word;
  if (word.find_first_of("0123456789") == word.npos) return word;
  return identity::JoinToken::parse(word) ? "***" : word;
}

std::string with_words_replaced(std::string_view text, std::string_view separators,
                                std::string (*replace)(const std::string& word)) {
  std::string replaced;
  while (!text.empty()) {
    const std::string word{text.substr(0, std::max(text.find_first_of(separators), 1UZ))};
    replaced += replace(word);
    text.remove_prefix(word.size());
  }
  return replaced;
}

// An error quotes what is wrong. That may be a secret in the wrong place, where no mark protects
// it, so it can be recognised only by its form.
std::string without_misplaced_secrets(std::string_view error) {
  const auto without_logins = with_words_replaced(error, " \"", without_login);
  return with_words_replaced(without_logins, " \"'`\\[]=:;,@", without_token);
}

// Stricter than the rules for errors, because valid names and ids must stay readable.
std::string without_evident_secret(const std::string& word) {
  constexpr std::size_t created_token_digits = 64;  // Of `starling cluster token create`.
  const bool is_token = word.size() == created_token_digits &&
                        word.find_first_not_of("0123456789abcdef") == word.npos;
  const bool is_invitation =
      identity::parse_invitation(word).has_value() || identity::SatelliteInvitation::is_one(word);
  const bool is_url_with_login = word.contains("://") && word.contains('@');
  return is_token || is_invitation || is_url_with_login ? "***" : word;
}

// The value for --print-config. A setting that accepts any text may hold a misplaced secret.
std::string printed_value(const Assignment& assignment) {
  const auto value = redacted(assignment);
  const bool has_secret = with_words_replaced(value, " \"\\", without_evident_secret) != value;
  return has_secret ? "\"***\"" : value;
}

core::Result<Settings> parse_all(const std::vector<Assignment>& effective) {
  Settings settings;
  for (std::size_t i = 0; i < effective.size(); ++i) {
    const auto& setting = catalogue()[i];
    const auto& [section, key, value, source, location] = effective[i];
    if (value.shape == setting.shape && setting.assign(value, settings)) continue;
    const std::string allowed{setting.allowed};
    if (source == Source::standard) {
      return fail(Errc::bad_setting, title_of(section, key) + ": missing; specify " + allowed);
    }
    return fail(Errc::bad_setting, location + ": " + title_of(section, key) + ": " +
                                       redacted(effective[i]) + " is not " + allowed);
  }
  return settings;
}

core::Result<std::vector<Assignment>> gather(const Flags& flags, const Environment& environment) {
  auto effective = defaults();
  if (flags.config_file) STARLING_TRY(overlay(effective, from_file(*flags.config_file)));
  STARLING_TRY(overlay(effective, from_environment(environment)));
  STARLING_TRY(overlay(effective, flags.assignments));
  return effective;
}

// The output of --print-config: an equivalent configuration file, with the origin of each value in
// a comment. It shows neither secret settings nor the contents of the files that hold secrets.
std::string printed(std::span<const Assignment> assignments) {
  constexpr std::size_t comment_column = 40;
  std::string text;
  std::string section;
  for (const auto& assignment : assignments) {
    if (assignment.section != section) text += "\n[" + assignment.section + "]\n";
    section = assignment.section;
    auto line = assignment.key + " = " + printed_value(assignment);
    line.resize(std::max(line.size() + 2, comment_column), ' ');
    text += line + "# " + assignment.location + "\n";
  }
  return text;
}

// The output of check-config.
std::string checked(std::span<const Assignment> assignments,
                    const std::vector<std::string>& warnings) {
  const auto count = [&](Source source) {
    return std::ranges::count(assignments, source, &Assignment::source);
  };
  std::string text = fmt::format(
      "the configuration is valid: {} settings from the file, {} from the environment, {} from "
      "flags, the rest are defaults\n",
      count(Source::file), count(Source::environment), count(Source::flag));
  for (const auto& warning : warnings) text += "warning: " + warning + "\n";
  return text;
}

core::Result<StartOptions> start_options_of(const Surroundings& surroundings) {
  const auto flags = STARLING_TRY(parse_flags(surroundings.arguments));
  if (flags.task == Task::help) return StartOptions{flags.help, {}, {}, {}};
  if (flags.task == Task::version)
    return StartOptions{"starlingd " + surroundings.version + "\n", {}, {}, {}};

  auto effective = STARLING_TRY(gather(flags, surroundings.environment));
  auto settings = STARLING_TRY(parse_all(effective));
  auto warnings = STARLING_TRY(validate(settings, effective, surroundings.environment));
  for (const auto& assignment : effective) {
    if (assignment.source != Source::file || !holds_secret(assignment)) continue;
    if (!is_open_to_others(*flags.config_file)) continue;
    warnings.push_back(assignment.location + ": " + title_of(assignment.section, assignment.key) +
                       ": the file is accessible to all users; make sure that it belongs to the "
                       "daemon's user or group, then run chmod o= " +
                       *flags.config_file);
  }

  StartOptions start_options{{}, std::move(settings), std::move(warnings), std::move(effective)};
  if (flags.task == Task::print_config) start_options.to_print = printed(start_options.assignments);
  if (flags.task == Task::check_config) {
    start_options.to_print = checked(start_options.assignments, start_options.warnings);
  }
  return start_options;
}

}

Surroundings surroundings_of(int argc, const char* const* argv, const char* const* environment,
                             std::string version) {
  Surroundings surroundings{{argv + std::min(argc, 1), argv + argc}, {}, std::move(version)};
  for (; *environment != nullptr; ++environment) {
    const std::string_view variable{*environment};
    const auto equals = std::min(variable.find('='), variable.size());
    surroundings.environment.emplace(variable.substr(0, equals),
                                     variable.substr(std::min(equals + 1, variable.size())));
  }
  return surroundings;
}

core::Result<StartOptions> load(const Surroundings& surroundings) {
  auto loaded = start_options_of(surroundings);
  if (loaded) return loaded;
  // An error may quote a path, a flag or a variable.
  auto& error = loaded.error().detail;
  std::ranges::replace(error, '\n', ' ');
  error = without_misplaced_secrets(error);
  return loaded;
}

Changes reload(StartOptions& running, const StartOptions& fresh) {
  Changes changes;
  auto& password = running.settings.resp.password;
  auto& certificate = running.settings.resp.certificate;
  bool has_new_certificate = false;
  const auto& new_password = fresh.settings.resp.password;
  for (std::size_t i = 0; i < catalogue().size(); ++i) {
    const auto& setting = catalogue()[i];
    auto& present = running.assignments[i];
    const auto& wanted = fresh.assignments[i];
    // A file may have new contents under the old name.
    const bool is_password = &setting == find_setting("resp", "password_file");
    const bool is_certificate = setting.key == "tls_certificate" || setting.key == "tls_key";
    const bool is_same = present.value == wanted.value &&
                         !(is_password && password != new_password) &&
                         !(is_certificate && certificate != fresh.settings.resp.certificate);
    if (is_same) continue;
    const auto title = title_of(setting.section, setting.key);
    // The addresses in use may be allowed only because there is a password. So it can be replaced,
    // but not removed.
    const bool loses_password = is_password && password && !new_password;
    if (!setting.can_reload || loses_password) {
      changes.need_restart.push_back(title);
      continue;
    }
    setting.assign(wanted.value, running.settings);  // load() has checked that it is allowed.
    if (is_password) password = new_password;
    has_new_certificate |= is_certificate;
    present = wanted;
    changes.applied.push_back(title);
  }
  if (has_new_certificate) certificate = fresh.settings.resp.certificate;
  return changes;
}

}
