// Operators copy deploy/starling.toml. It must name every documented setting with its default, and
// no hidden or unknown one.

#include <doctest/doctest.h>

#include <filesystem>
#include <fstream>
#include <set>
#include <string>
#include <string_view>

#include "config/catalogue.h"
#include "config/file_parser.h"
#include "config/specification.h"

namespace starling::config::sample_configuration_test {
namespace {

// "# key = value": a setting that is commented out.
bool is_setting_behind_a_comment(std::string_view line) {
  if (!line.starts_with("# ")) return false;
  const auto after_key = line.find_first_not_of("abcdefghijklmnopqrstuvwxyz_", 2);
  return after_key > 2 && after_key != line.npos && line.substr(after_key).starts_with(" = ");
}

std::string sample() {
  std::ifstream file{STARLING_TESTS_DIR "/../deploy/starling.toml"};
  std::string text;
  for (std::string line; std::getline(file, line);) {
    text += (is_setting_behind_a_comment(line) ? line.substr(2) : line) + "\n";
  }
  return text;
}

}

TEST_CASE("the sample configuration names every documented setting, with valid values") {
  const auto parsed = parse_file(sample(), "starling.toml");
  REQUIRE(parsed);
  std::set<std::string> missing;
  for (const auto& setting : catalogue()) {
    if (!setting.is_hidden()) missing.insert(title_of(setting.section, setting.key));
  }
  for (const auto& assignment : *parsed) {
    const auto title = title_of(assignment.section, assignment.key);
    CAPTURE(title);
    CHECK(missing.erase(title) == 1);
    const auto* const setting = find_setting(assignment.section, assignment.key);
    if (setting == nullptr) continue;
    Settings settings;
    CHECK(assignment.value.shape == setting->shape);
    CHECK(setting->assign(assignment.value, settings));
    // A setting without a default shows an example.
    const auto fallback = from_words(setting->shape, setting->fallback);
    const bool is_example = setting->fallback.empty();
    CHECK((is_example || assignment.value == fallback));
  }
  for (const auto& title : missing) FAIL_CHECK(title);
}

TEST_CASE("the sample specifications are valid") {
  std::set<std::string> ids;
  for (const auto& entry :
       std::filesystem::directory_iterator{STARLING_TESTS_DIR "/../deploy/specs"}) {
    std::ifstream file{entry.path()};
    const std::string text{std::istreambuf_iterator<char>{file}, {}};
    const auto specification = parse_specification(text, entry.path().filename().string());
    REQUIRE_MESSAGE(specification, entry.path());
    ids.insert(specification->id);
  }
  CHECK(ids == std::set<std::string>{"EDGE_CONSENSUS_PROTOCOL_V1", "EDGE_SYNC_SPEC_V2",
                                     "QUANTUM_ENTANGLEMENT_SYNC_V1", "TIME_CRYSTAL_SYNC_V3"});
}

}
