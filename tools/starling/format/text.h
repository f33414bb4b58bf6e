#pragma once
// Formats bytes, sizes and times for display, and parses durations and stamps. Does no I/O.

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "text/words.h"

namespace starling::api {
struct Compliance;
}

namespace starling::cli {

using Milliseconds = std::chrono::milliseconds;

// Keeps printable UTF-8. Writes all other bytes, and characters that could control a terminal, as
// \n, \r, \t, \\ or \xNN. Bash reads the result back as $'…'.
std::string escaped(std::string_view bytes);
// The same JSON, with \uNNNN for the characters beyond U+007E that could control a terminal.
std::string escaped_json(std::string_view json);
// `escaped`, cut to at most `columns` characters. The last one is an ellipsis if text was cut off.
std::string shortened(std::string_view bytes, std::size_t columns);

// Quotes `bytes` as one word that a user can paste into bash.
std::string shell_word(std::string_view bytes);

// The number of terminal columns that an escaped text takes.
std::size_t columns_of(std::string_view shown);

// Longest key and longest node name in a table, in columns.
inline constexpr std::size_t key_columns_max = 48;
inline constexpr std::size_t origin_columns_max = 24;

// A key as tables show it. A key outside database 0 is prefixed with its `space`.
std::string shortened_key(const std::string& space, std::string_view key);

using text::upper_case;

// The glob pattern of SCAN that matches all keys with this prefix.
std::string pattern_of_prefix(std::string_view prefix);

std::string grouped(std::uint64_t number);   // 128,402
std::string size_text(std::uint64_t bytes);  // 6.2 KiB
std::string plural(std::uint64_t count, std::string_view singular, std::string_view many);
// 0.99 → "99.0 %"; "?" if it is unknown.
std::string share_text(std::optional<double> share);
// The score under a specification: "75.0 % (incomplete)".
std::string score_text(const api::Compliance& compliance);

// "; did you mean status?" with the nearest of `words`; empty if no word is near.
std::string did_you_mean(std::string_view typed, const std::vector<std::string>& words);
std::optional<std::string> nearest_word(std::string_view typed,
                                        const std::vector<std::string>& words);

// A line diff: each line begins with "- ", "+ " or "  ". Empty if the texts are equal. Suitable for
// a few thousand lines at most.
std::vector<std::string> line_diff(std::string_view before, std::string_view after);

// Columns that are as wide as their widest cell, the header first.
std::vector<std::string> aligned(const std::vector<std::string>& header,
                                 const std::vector<std::vector<std::string>>& rows);

std::string age_text(Milliseconds age);    // 0.2 s, 11 s, 4 min 2 s, 6 h 12 min, 3 d 4 h
std::string took_text(Milliseconds took);  // 12 ms, 0.9 s

// Like the daemon, the client ignores a lead of node time over the wall clock up to this size.
inline constexpr std::int64_t ignored_lead_ms_max = 1000;
std::string lead_text(std::int64_t lead_ms);  // node time is 9 h ahead of the host's clock

std::string clock_text(std::uint64_t ms_since_epoch, bool with_ms);  // 12:04:06, in UTC
std::string date_text(std::uint64_t ms_since_epoch);                 // 2026-03-01, in UTC
// "12:04:05.120 UTC", with the date in front if `age` is a day or more. It leaves out the logical
// counter, which --json and --plain show. A text that is not a stamp is only escaped.
std::string stamp_text(std::string_view stamp, Milliseconds age);

// "30s", "500ms", "2m", "1h": more than zero, at most `longest`. The unit is required.
std::optional<Milliseconds> parse_duration(std::string_view text,
                                           Milliseconds longest = std::chrono::days{7});
// A whole second, in milliseconds since the epoch: "10m" (ago), "15:00" or "15:00:30" (the last
// time it was that), "2026-03-01", or a date and a time with T or a space between them. All in UTC.
std::optional<std::uint64_t> parse_moment(std::string_view text, std::uint64_t now_ms);
std::string moment_word(std::uint64_t ms_since_epoch);  // 2026-03-01T12:04:06Z
// The milliseconds of a stamp in the daemon's format, "<milliseconds>+<logical>".
std::optional<std::uint64_t> milliseconds_of_stamp(std::string_view text);

}
