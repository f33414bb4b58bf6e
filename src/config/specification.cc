#include "config/specification.h"

#include <fmt/core.h>

#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <optional>
#include <set>
#include <utility>

#include "config/file_parser.h"
#include "config/nearest.h"
#include "config/values.h"
#include "policy/anchors.h"
#include "text/words.h"

namespace starling::config {
namespace {

using policy::CheckKind;
using policy::Rule;
using policy::Specification;

constexpr std::string_view check_section = "check.";
constexpr std::size_t id_bytes_max = 64;
constexpr std::uint64_t time_bound_ms_max = std::uint64_t{1'000'000} * 86'400'000;

// 0 unless the value is a whole number without a sign.
std::uint64_t number_or_zero(const Written& value) {
  return value.shape == Shape::number ? parse_number(value.text).value_or(0) : 0;
}

std::optional<std::int64_t> parse_bound(const Written& value, policy::Unit unit) {
  const std::string_view text = value.text;
  std::optional<std::uint64_t> number;
  if (unit == policy::Unit::count && value.shape == Shape::number) {
    number = parse_number(text);
  } else if (unit == policy::Unit::percent && value.shape == Shape::text && text.ends_with('%')) {
    number = parse_number(text.substr(0, text.size() - 1));
  } else if (unit == policy::Unit::milliseconds && value.shape == Shape::text) {
    number = parse_milliseconds(text);
    if (number > time_bound_ms_max) return std::nullopt;
  }
  if (!number || !std::in_range<std::int64_t>(*number)) return std::nullopt;
  return static_cast<std::int64_t>(*number);
}

const char* allowed_for(policy::Unit unit) {
  return unit == policy::Unit::count ? "a whole number"
         : unit == policy::Unit::percent
             ? "a percentage, such as \"15%\""
             : "a duration, such as \"250ms\", \"30s\", \"10m\", \"12h\" or \"14d\"";
}

class Reader {
 public:
  core::Result<Specification> read(const std::vector<Assignment>& assignments,
                                   const std::string& file) {
    for (const auto& assignment : assignments) {
      STARLING_TRY(parse_assignment(assignment));
    }
    if (made_.id.empty()) return core::fail(core::Errc::bad_setting, file + ": id is missing");
    if (made_.rules.empty()) {
      return core::fail(core::Errc::bad_setting,
                        file + ": no checks are defined; add one, such as [check.clock]");
    }
    if (const auto& anchors = made_.anchors;
        anchors &&
        (anchors->prefixes.empty() || anchors->witnesses.empty() || anchors->since == 0)) {
      return core::fail(core::Errc::bad_setting,
                        file +
                            ": [anchors] needs prefixes, witnesses and since; to generate them, "
                            "run starling audit anchors start --dry-run");
    }
    return std::move(made_);
  }

 private:
  static std::unexpected<core::Error> wrong(const Assignment& at, const std::string& what) {
    return core::fail(core::Errc::bad_setting,
                      at.location + ": " + (at.section.empty() ? "" : "[" + at.section + "] ") +
                          at.key + ": " + what);
  }
  static std::unexpected<core::Error> unknown(const Assignment& at,
                                              const std::vector<std::string>& known) {
    return wrong(at, "no such entry" + suggestion(at.key, known));
  }

  core::Result<void> parse_assignment(const Assignment& at) {
    if (at.section.empty()) return parse_head(at);
    if (at.section == "correct") return parse_correct(at);
    if (at.section == "anchors") return parse_anchors(at);
    if (at.section.starts_with(check_section)) return parse_check(at);
    return wrong(at, "no such section; valid sections are [check.NAME], [correct] and [anchors]");
  }

  core::Result<void> parse_head(const Assignment& at) {
    const auto& [shape, text, items] = at.value;
    if (at.key == "id") {
      const bool is_word = std::ranges::all_of(text, [](char byte) {
        return (byte >= '0' && byte <= '9') || (byte >= 'A' && byte <= 'Z') ||
               (byte >= 'a' && byte <= 'z') || byte == '_' || byte == '-' || byte == '.';
      });
      if (shape != Shape::text || !is_word || text.empty() || text.size() > id_bytes_max) {
        return wrong(at, "it must consist of 1 to 64 letters, digits, \"_\", \"-\" or \".\"");
      }
      made_.id = text;
    } else if (at.key == "version") {
      made_.version = number_or_zero(at.value);
      if (made_.version == 0 || made_.version > policy::version_max) {
        return wrong(at, "it must be a whole number, starting from 1");
      }
    } else if (at.key == "threshold") {
      const auto share = std::strtod(text.c_str(), nullptr);
      const bool is_number = shape == Shape::fraction || shape == Shape::number;
      if (!is_number || !(share > 0 && share <= 1)) {
        return wrong(at, "it must be above 0 and at most 1, such as 0.95");
      }
      made_.threshold = static_cast<std::uint64_t>(std::lround(share * 1000));
    } else if (at.key == "approval") {
      made_.needs_vote = text == "vote";
      if (!made_.needs_vote && text != "operator")
        return wrong(at, R"(it must be "operator" or "vote")");
    } else {
      return unknown(at, {"id", "version", "threshold", "approval"});
    }
    return {};
  }

  core::Result<void> parse_correct(const Assignment& at) {
    if (at.key != "dry_run") return unknown(at, {"dry_run"});
    if (at.value.shape != Shape::boolean) return wrong(at, "it must be true or false");
    made_.is_dry_run = at.value.text == "true";
    return {};
  }

  core::Result<void> parse_anchors(const Assignment& at) {
    const auto& [shape, text, items] = at.value;
    auto& anchors = made_.anchors ? *made_.anchors : made_.anchors.emplace();
    if (at.key == "prefixes") {
      const auto is_long = [](const std::string& one) {
        return one.size() > policy::anchored_prefix_bytes_max;
      };
      if (items.empty() || items.size() > policy::anchored_prefixes_max ||
          std::ranges::any_of(items, is_long))
        return wrong(at, "it must be a list of 1 to 16 strings of at most 64 bytes each");
      anchors.prefixes = items;
    } else if (at.key == "witnesses") {
      if (items.size() < policy::witnesses_min || items.size() > policy::witnesses_max ||
          !std::ranges::all_of(items, policy::is_hash_text) ||
          std::set(items.begin(), items.end()).size() < items.size())
        return wrong(at,
                     "it must be a list of the keys of 2 to 5 different members; to generate it, "
                     "run starling audit anchors start --dry-run");
      anchors.witnesses = items;
    } else if (at.key == "since") {
      anchors.since = number_or_zero(at.value);
      if (anchors.since == 0 || anchors.since >= core::Hlc::ms_max / 1000)
        return wrong(at, "it must be a Unix time in seconds, as printed by date +%s");
    } else if (at.key == "verification") {
      if (text != "witnesses" && text != "maximum")
        return wrong(at, "it must be \"witnesses\" or \"maximum\"");
      anchors.is_verified_by_all = text == "maximum";
    } else if (!at.key.empty()) {
      return unknown(at, {"prefixes", "witnesses", "since", "verification"});
    }
    return {};
  }

  core::Result<void> parse_check(const Assignment& at) {
    const auto name = at.section.substr(check_section.size());
    const auto kinds = policy::check_kinds();
    const auto kind = std::ranges::find(kinds, name, &CheckKind::name);
    if (kind == kinds.end()) {
      std::vector<std::string> names;
      for (const auto& known : kinds) names.emplace_back(known.name);
      return core::fail(
          core::Errc::bad_setting,
          fmt::format("{}: [{}]: no such check{}; starling policy spec checks lists them",
                      at.location, at.section, suggestion(name, names)));
    }
    auto rule = std::ranges::find(made_.rules, kind->check, &Rule::check);
    if (rule == made_.rules.end()) {
      rule = made_.rules.insert(rule, {.check = kind->check, .bound = kind->bound});
    }
    return at.key.empty() ? core::Result<void>{} : parse_rule(at, *kind, *rule);
  }

  static core::Result<void> parse_rule(const Assignment& at, const CheckKind& kind, Rule& rule) {
    const std::string bound = kind.has_least ? "min" : "max";
    if (at.key == bound) {
      const auto value = parse_bound(at.value, kind.unit);
      if (!value) return wrong(at, std::string{"it must be "} + allowed_for(kind.unit));
      rule.bound = *value;
    } else if (at.key == "weight") {
      rule.weight = number_or_zero(at.value);
      if (rule.weight == 0 || rule.weight > 1000) {
        return wrong(at, "it must be a whole number from 1 to 1000");
      }
    } else if (at.key == "correct") {
      const auto correction = policy::correction_named(at.value.text);
      if (!correction) {
        return wrong(at, "it must be one of: " + text::join(policy::correction_names()));
      }
      rule.correction = *correction;
    } else {
      return unknown(at, {bound, "weight", "correct"});
    }
    return {};
  }

  Specification made_;
};

}

core::Result<Specification> parse_specification(std::string_view text, const std::string& file) {
  if (text.size() > specification_bytes_max) {
    return core::fail(core::Errc::bad_setting, file + ": the file is larger than 64 KiB");
  }
  const auto assignments = STARLING_TRY(parse_file(text, file));
  return Reader{}.read(assignments, file);
}

}
