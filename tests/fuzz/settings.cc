// A TOML text: the configuration file if there is a line "!flags WORD...", else a specification.
// "!variable NAME VALUE" sets the environment, and "!raw WORD..." adds its words to the text.

#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>

#include "config/load.h"
#include "config/specification.h"
#include "fuzz/fuzzers.h"
#include "fuzz/input.h"
#include "net/descriptor.h"

namespace starling::fuzz {
namespace {

void check_error(const core::Error& error) {
  trace("error", error.detail);
  expect(error.code == core::Errc::bad_setting && !error.detail.contains('\n'),
         "an error is a bad setting, in one line", error.detail);
}

core::Result<config::StartOptions> load_with_file(config::Surroundings surroundings,
                                                  std::string_view text) {
  const net::Descriptor file{memfd_create("settings", 0)};
  expect(write(file.number(), text.data(), text.size()) == std::ssize(text), "the file is written");
  surroundings.arguments.push_back("--config=/proc/self/fd/" + std::to_string(file.number()));
  return config::load(surroundings);
}

void check_settings(const config::Surroundings& surroundings, std::string_view text) {
  auto loaded = load_with_file(surroundings, text);
  if (!loaded) return check_error(loaded.error());
  if (loaded->assignments.empty()) return;  // Help, or the version.
  static const auto plain = load_with_file({}, "name = 'a'\ndata_dir = '/a'").value();
  auto running = plain;
  config::reload(running, *loaded);
  expect(config::reload(running, *loaded).applied.empty(), "a second reload changes nothing");
  const auto printed = loaded->to_print.value_or("");
  // Flags and variables may have bytes that are no UTF-8, which TOML cannot express.
  if (!printed.starts_with("name") || std::ranges::min(printed) < 0) return;
  if (printed.contains(" = \"***\"")) return;  // A secret is left out.
  const auto again = load_with_file({}, printed);
  const auto value = &config::Assignment::value;
  expect(again && std::ranges::equal(again->assignments, loaded->assignments, {}, value, value),
         "--print-config prints an equivalent file", printed);
}

}

void fuzz_settings(std::string_view input) {
  config::Surroundings surroundings;
  std::string text;
  for (const auto written : core::split(input, '\n')) {
    if (!written.starts_with('!')) {
      text.append(written).append("\n");
      continue;
    }
    for (const auto& line : lines_of(written)) {
      if (line[0] == "!flags")
        surroundings.arguments.assign(line.words.begin() + 1, line.words.end());
      if (line[0] == "!variable") surroundings.environment.emplace(line[1], line[2]);
      if (line[0] == "!raw") text += line.joined(1);
    }
  }
  text.resize(std::min(text.size(), config::specification_bytes_max + 1));
  if (!surroundings.arguments.empty()) return check_settings(surroundings, text);
  const auto specification = config::parse_specification(text, "document");
  if (!specification) return check_error(specification.error());
  for (const auto& rule : specification->rules) {
    expect(rule.bound >= 0 && rule.weight > 0, "a rule has the numbers that were written");
  }
}

}
