#include "tools/starling/format/text.h"

#include <fmt/core.h>

#include <algorithm>
#include <array>

#include "api/rules.h"
#include "text/encoding.h"
#include "text/numbers.h"
#include "text/timestamp.h"

namespace starling::cli {
namespace {

// Control characters, characters that change the direction of writing, and invisible ones.
bool steers_a_terminal(char32_t value) {
  return value < 0x20 || (value >= 0x7f && value < 0xa0) || (value >= 0x200b && value <= 0x200f) ||
         (value >= 0x2028 && value <= 0x202e) || (value >= 0x2060 && value <= 0x2069) ||
         value == 0xfeff;
}

// Removes the first character from `bytes` and returns it escaped.
std::string take_shown(std::string_view& bytes) {
  const auto character = text::first_character(bytes);
  const auto length = character.length == 0 ? 1 : character.length;
  const auto taken = bytes.substr(0, length);
  bytes.remove_prefix(length);
  if (taken == "\n") return "\\n";
  if (taken == "\r") return "\\r";
  if (taken == "\t") return "\\t";
  if (taken == "\\") return "\\\\";
  if (character.length != 0 && !steers_a_terminal(character.value)) return std::string{taken};
  std::string text;
  for (const char byte : taken) text += "\\x" + text::to_hex({&byte, 1});
  return text;
}

std::string joined(const std::vector<std::string>& cells, const std::vector<std::size_t>& widths) {
  std::string line;
  for (std::size_t at = 0; at < cells.size(); ++at) {
    line += cells[at];
    if (at + 1 == cells.size()) break;
    line.append(widths[at] - columns_of(cells[at]) + 2, ' ');
  }
  return line;
}

// "9:05" or "09:05:30", in milliseconds.
std::optional<std::uint64_t> time_of_day(std::string_view text) {
  auto full = (text.find(':') == 1 ? "0" : "") + std::string{text};
  if (full.size() == 5) full += ":00";
  if (full.size() != 8) return std::nullopt;
  const auto number = [&](std::size_t at) {
    return text::parse_number(full.substr(at, 2)).value_or(0);
  };
  const auto ms = (number(0) * 3600 + number(3) * 60 + number(6)) * 1000;
  return clock_text(ms, false) == full ? std::optional{ms} : std::nullopt;
}

// "2026-03-01", in milliseconds since the epoch.
std::optional<std::uint64_t> begin_of_day(std::string_view text) {
  if (text.size() != 10) return std::nullopt;
  const auto number = [&](std::size_t at, std::size_t digits) {
    return static_cast<int>(text::parse_number(text.substr(at, digits)).value_or(0));
  };
  const auto date = std::chrono::year{number(0, 4)} / number(5, 2) / number(8, 2);
  if (!date.ok()) return std::nullopt;
  const auto ms = static_cast<std::uint64_t>(
      Milliseconds{std::chrono::sys_days{date}.time_since_epoch()}.count());
  return date_text(ms) == text ? std::optional{ms} : std::nullopt;
}

// "6 h 12 min", or "6 h" if the smaller unit is zero.
std::string two_units(std::uint64_t number, std::uint64_t per, const char* large,
                      const char* small) {
  auto text = std::to_string(number / per) + " " + large;
  if (number % per != 0) text += " " + std::to_string(number % per) + " " + small;
  return text;
}

}

std::string escaped(std::string_view bytes) {
  std::string text;
  while (!bytes.empty()) text += take_shown(bytes);
  return text;
}

std::string escaped_json(std::string_view json) {
  std::string text;
  for (;;) {
    const auto is_rare = [](char byte) { return static_cast<unsigned char>(byte) >= 0x7f; };
    const auto plain = static_cast<std::size_t>(std::ranges::find_if(json, is_rare) - json.begin());
    text += json.substr(0, plain);
    json.remove_prefix(plain);
    if (json.empty()) return text;
    const auto [length, value] = text::first_character(json);
    const auto taken = json.substr(0, std::max<std::size_t>(length, 1));
    const bool steers = length != 0 && steers_a_terminal(value);
    text += steers ? fmt::format("\\u{:04x}", static_cast<unsigned>(value)) : std::string{taken};
    json.remove_prefix(taken.size());
  }
}

std::string shortened(std::string_view bytes, std::size_t columns) {
  std::string text;
  std::size_t used = 0;
  std::size_t fits = 0;  // The longest part of `text` that leaves a column for the ellipsis.
  while (!bytes.empty()) {
    const auto shown = take_shown(bytes);
    used += columns_of(shown);
    if (used > columns) return text.substr(0, fits) + "…";
    text += shown;
    if (used < columns) fits = text.size();
  }
  return text;
}

std::string shell_word(std::string_view bytes) {
  constexpr std::string_view safe =
      "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-+.,:/@%=";
  if (!bytes.empty() && bytes.find_first_not_of(safe) == std::string_view::npos) {
    return std::string{bytes};
  }
  std::string quoted = "$'";
  for (const char byte : escaped(bytes)) {
    if (byte == '\'') quoted += '\\';
    quoted += byte;
  }
  return quoted + "'";
}

std::string shortened_key(const std::string& space, std::string_view key) {
  return (space.empty() ? "" : escaped(space) + " ") + shortened(key, key_columns_max);
}

std::size_t columns_of(std::string_view shown) {
  return shown.size() -
         static_cast<std::size_t>(std::ranges::count_if(shown, text::is_continuation));
}

std::string pattern_of_prefix(std::string_view prefix) {
  std::string pattern;
  for (const char byte : prefix) {
    if (std::string_view{"*?[]\\^"}.contains(byte)) pattern += '\\';
    pattern += byte;
  }
  return pattern + "*";
}

std::string grouped(std::uint64_t number) {
  auto text = std::to_string(number);
  for (auto at = text.size(); at > 3; at -= 3) text.insert(at - 3, ",");
  return text;
}

std::string size_text(std::uint64_t bytes) {
  if (bytes < 1024) return std::to_string(bytes) + " B";
  constexpr std::array units{"KiB", "MiB", "GiB", "TiB"};
  auto size = static_cast<double>(bytes) / 1024;
  std::size_t unit = 0;
  // A size that would be printed as 1024.0 is printed as 1.0 of the next unit.
  while (size >= 1023.95 && unit + 1 < units.size()) {
    size /= 1024;
    ++unit;
  }
  return fmt::format("{:.1f} {}", size, units[unit]);
}

std::string share_text(std::optional<double> share) {
  if (!share) return "?";
  const auto per_thousand = static_cast<int>(std::clamp(*share, 0.0, 1.0) * 1000 + 0.5);
  return fmt::format("{}.{} %", per_thousand / 10, per_thousand % 10);
}

std::string score_text(const api::Compliance& compliance) {
  return share_text(compliance.score) + (compliance.incomplete ? " (incomplete)" : "");
}

std::string plural(std::uint64_t count, std::string_view singular, std::string_view many) {
  return grouped(count).append(" ").append(count == 1 ? singular : many);
}

std::vector<std::string> line_diff(std::string_view before, std::string_view after) {
  const auto old_lines = text::split(before, '\n');
  const auto new_lines = text::split(after, '\n');
  if (old_lines == new_lines) return {};
  // common[i][j]: length of the longest common subsequence of the lines from i and from j on.
  const auto width = new_lines.size() + 1;
  std::vector<std::uint32_t> common((old_lines.size() + 1) * width);
  for (auto i = old_lines.size(); i-- > 0;) {
    for (auto j = new_lines.size(); j-- > 0;) {
      common[i * width + j] = old_lines[i] == new_lines[j] ? common[(i + 1) * width + j + 1] + 1
                                                           : std::max(common[(i + 1) * width + j],
                                                                      common[i * width + j + 1]);
    }
  }
  std::vector<std::string> diff;
  for (std::size_t i = 0, j = 0; i < old_lines.size() || j < new_lines.size();) {
    if (i < old_lines.size() && j < new_lines.size() && old_lines[i] == new_lines[j]) {
      diff.push_back("  " + std::string{old_lines[i++]});
      ++j;
    } else if (j == new_lines.size() ||
               (i < old_lines.size() && common[(i + 1) * width + j] >= common[i * width + j + 1])) {
      diff.push_back("- " + std::string{old_lines[i++]});
    } else {
      diff.push_back("+ " + std::string{new_lines[j++]});
    }
  }
  return diff;
}

std::vector<std::string> aligned(const std::vector<std::string>& header,
                                 const std::vector<std::vector<std::string>>& rows) {
  std::vector<std::size_t> widths;
  for (const auto& title : header) widths.push_back(columns_of(title));
  for (const auto& row : rows) {
    for (std::size_t at = 0; at < row.size(); ++at) {
      widths[at] = std::max(widths[at], columns_of(row[at]));
    }
  }
  std::vector<std::string> lines{joined(header, widths)};
  for (const auto& row : rows) lines.push_back(joined(row, widths));
  return lines;
}

std::string age_text(Milliseconds age) {
  const auto ms = static_cast<std::uint64_t>(std::max(age, Milliseconds{0}).count());
  if (ms < 9'950) return fmt::format("{:.1f} s", static_cast<double>(ms) / 1000);
  const auto seconds = (ms + 500) / 1000;
  if (seconds < 60) return std::to_string(seconds) + " s";
  if (seconds < 3600) return two_units(seconds, 60, "min", "s");
  if (seconds < 86'400) return two_units(seconds / 60, 60, "h", "min");
  return two_units(seconds / 3600, 24, "d", "h");
}

std::string took_text(Milliseconds took) {
  if (took < Milliseconds{100}) return std::to_string(took.count()) + " ms";
  return age_text(took);
}

std::string lead_text(std::int64_t lead_ms) {
  return "node time is " + age_text(Milliseconds{std::abs(lead_ms)}) +
         (lead_ms > 0 ? " ahead of" : " behind") + " the host's clock";
}

std::string clock_text(std::uint64_t ms_since_epoch, bool with_ms) {
  const auto ms_of_day = static_cast<std::int64_t>(ms_since_epoch % 86'400'000);
  return text::utc_timestamp(ms_of_day).substr(11, with_ms ? 12 : 8);
}

std::string date_text(std::uint64_t ms_since_epoch) {
  constexpr std::uint64_t end_of_year_9999 = 253'402'300'799'999;
  const auto ms = static_cast<std::int64_t>(std::min(ms_since_epoch, end_of_year_9999));
  return text::utc_timestamp(ms).substr(0, 10);
}

std::string stamp_text(std::string_view stamp, Milliseconds age) {
  const auto plus = stamp.find('+');
  const auto ms = milliseconds_of_stamp(stamp);
  const auto logical =
      plus == std::string_view::npos ? std::nullopt : text::parse_number(stamp.substr(plus + 1));
  if (!ms || !logical) return escaped(stamp);
  auto text = clock_text(*ms, true) + " UTC";
  if (age < Milliseconds{86'400'000}) return text;
  return date_text(*ms) + " " + text;
}

std::optional<Milliseconds> parse_duration(std::string_view text, Milliseconds longest) {
  struct Unit {
    std::string_view name;
    std::uint64_t ms;
  };
  constexpr std::uint64_t day = 86'400'000;
  constexpr std::array<Unit, 5> units{
      {{"ms", 1}, {"s", 1000}, {"m", 60'000}, {"h", 3'600'000}, {"d", day}}};
  const auto most = static_cast<std::uint64_t>(longest.count());
  const auto digits = text.find_first_not_of("0123456789");
  if (digits == 0 || digits == std::string_view::npos) return std::nullopt;
  const auto number = text::parse_number(text.substr(0, digits));
  for (const auto& unit : units) {
    if (text.substr(digits) != unit.name) continue;
    if (!number || *number == 0 || *number > most / unit.ms) return std::nullopt;
    return Milliseconds{static_cast<std::int64_t>(*number * unit.ms)};
  }
  return std::nullopt;
}

std::optional<std::uint64_t> parse_moment(std::string_view text, std::uint64_t now_ms) {
  constexpr std::uint64_t day_ms = 86'400'000;
  if (const auto ago = parse_duration(text, Milliseconds{now_ms}))
    return (now_ms - static_cast<std::uint64_t>(ago->count())) / 1000 * 1000;
  if (text.ends_with('Z')) text.remove_suffix(1);
  if (text.ends_with(" UTC")) text.remove_suffix(4);
  if (const auto time = time_of_day(text)) {
    // Tables show the end of the present second.
    const auto latest = now_ms + 1000;
    return latest - std::min(latest, (latest + day_ms - *time) % day_ms);
  }
  const auto between = text.find_first_of("T ");
  const auto date = text.substr(0, between);
  const auto today = now_ms / day_ms * day_ms;
  const auto day = date == "today"       ? today
                   : date == "yesterday" ? today - std::min(today, day_ms)
                                         : begin_of_day(date);
  if (!day || between == std::string_view::npos) return day;
  const auto time = time_of_day(text.substr(between + 1));
  return time ? std::optional{*day + *time} : std::nullopt;
}

std::string moment_word(std::uint64_t ms_since_epoch) {
  return date_text(ms_since_epoch) + "T" + clock_text(ms_since_epoch, false) + "Z";
}

std::optional<std::uint64_t> milliseconds_of_stamp(std::string_view text) {
  return text::parse_number(text.substr(0, text.find('+')));
}

std::optional<std::string> nearest_word(std::string_view typed,
                                        const std::vector<std::string>& words) {
  const auto wanted = upper_case(typed);
  const std::size_t edits_max = typed.size() > 4 ? 2 : 1;
  for (std::size_t edits = 0; edits <= edits_max; ++edits) {
    for (const auto& word : words) {
      const auto known = upper_case(word);
      // The last resort: "conf" for "conflicts", "delete" for "del".
      const bool is_prefix = edits == edits_max && typed.size() > 2 &&
                             (known.starts_with(wanted) || wanted.starts_with(known));
      if (is_prefix || text::edit_distance(wanted, known) <= edits) return word;
    }
  }
  return std::nullopt;
}

std::string did_you_mean(std::string_view typed, const std::vector<std::string>& words) {
  const auto nearest = nearest_word(typed, words);
  return nearest ? "; did you mean " + *nearest + "?" : "";
}

}
