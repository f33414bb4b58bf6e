#include "tools/starling/format/monitor_view.h"

#include <algorithm>
#include <cmath>
#include <ftxui/dom/node.hpp>
#include <ftxui/screen/screen.hpp>
#include <limits>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>

#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

using ftxui::Element;
using ftxui::Elements;

constexpr int narrow_columns = 80;
constexpr int standard_columns = 100;
constexpr int low_rows = 36;
constexpr std::size_t findings_max = 4;  // Shown on top; `h` shows all.

std::optional<std::int64_t> whole(const Json& value) {
  if (!value.is_number()) return std::nullopt;
  return value.is_number_float() ? std::llround(value.get<double>()) : value.get<std::int64_t>();
}

// "?" for what is not known.
template <typename TextOf>
std::string shown(const Json& value, TextOf text_of) {
  const auto number = whole(value);
  return number ? text_of(*number) : std::string{"?"};
}
std::string count(const Json& value) {
  return shown(value, [](std::int64_t number) {
    return grouped(static_cast<std::uint64_t>(std::max<std::int64_t>(number, 0)));
  });
}
std::string time(const Json& value) {
  return shown(value, [](std::int64_t ms) { return took_text(Milliseconds{ms}); });
}
std::string age(const Json& value) {
  return shown(value, [](std::int64_t ms) { return age_text(Milliseconds{ms}); });
}
std::string size(const Json& value) {
  return shown(value, [](std::int64_t bytes) {
    return size_text(static_cast<std::uint64_t>(std::max<std::int64_t>(bytes, 0)));
  });
}

std::string words_in(const Json& object, const char* name) {
  return escaped(text_field(object, name));
}

Element row(const std::string& label, const std::string& value) {
  return ftxui::hbox({ftxui::text("  " + label), ftxui::filler(), ftxui::text(value + " ")});
}
Element heading(const std::string& name) { return ftxui::text(" " + name) | ftxui::bold; }

ftxui::Decorator paint_of(std::string_view level) {
  return ftxui::color(level == "ok"        ? ftxui::Color::Green
                      : level == "warning" ? ftxui::Color::Yellow
                                           : ftxui::Color::RedLight);
}

std::string sign_of(std::string_view level) {
  return level == "ok" ? "ok    " : level == "warning" ? "warn  " : "FAIL  ";
}

Element line_of(const Json& finding) {
  const auto level = words_in(finding, "level");
  auto line = ftxui::hbox({ftxui::text(" " + sign_of(level)),
                           ftxui::paragraph(words_in(finding, "text")) | ftxui::flex}) |
              paint_of(level);
  const auto fix = words_in(finding, "fix");
  if (fix.empty()) return line;
  return ftxui::vbox(
      {line,
       ftxui::hbox({ftxui::text("       "), ftxui::paragraph(fix) | ftxui::flex}) | ftxui::dim});
}

// The worst first. If nothing is wrong, the sentence about the data.
Element verdict(const Json& findings) {
  Elements lines;
  const Json* data = nullptr;
  for (const auto* const level : {"failure", "warning"}) {
    for (const auto& finding : findings) {
      if (words_in(finding, "topic") == "data") data = &finding;
      if (words_in(finding, "level") == level && lines.size() < findings_max) {
        lines.push_back(line_of(finding));
      }
    }
  }
  if (lines.empty() && data != nullptr) lines.push_back(line_of(*data));
  return ftxui::vbox(std::move(lines));
}

// ---- metrics ------------------------------------------------------------------------------------

// "14 ms (edge-d)"
std::string largest_offset(const Json& reply) {
  const Json* farthest = nullptr;
  const auto offset = [](const Json& member) {
    return std::abs(whole(part(member, "offset_ms")).value_or(-1));
  };
  for (const auto& member : part(part(reply, "members"), "worst")) {
    if (!whole(part(member, "offset_ms"))) continue;
    if (farthest == nullptr || offset(member) > offset(*farthest)) farthest = &member;
  }
  const auto largest = time(part(part(reply, "figures"), "clock_offset_max_ms"));
  return farthest == nullptr ? largest : largest + " (" + words_in(*farthest, "name") + ")";
}

std::string links(const Json& reply) {
  std::string kind;
  for (const auto& member : part(part(reply, "members"), "worst")) {
    if (is_true(member, "linked")) kind = words_in(member, "key_exchange");
  }
  return count(part(part(reply, "figures"), "peers_linked")) + (kind.empty() ? "" : "  " + kind);
}

// A node measures the lag of the writes that peers push to it.
std::string record_lag(const Json& metrics) {
  const auto& median = part(metrics, "record_lag_p50_ms");
  if (median.is_null() && metrics.contains("record_lag_p50_ms")) return "none received";
  return time(median) + " / " + time(part(metrics, "record_lag_p99_ms"));
}

Element members_and_data(const Json& reply) {
  const auto& metrics = part(reply, "figures");
  const auto& members = part(reply, "members");
  const auto others = whole(part(members, "total")).value_or(1) - 1;
  return ftxui::vbox(
      {heading("Members"),
       row("Alive", count(part(members, "alive")) + " / " + count(part(members, "total"))),
       row("In sync, last minute", count(part(members, "equal")) + " / " +
                                       std::to_string(std::max<std::int64_t>(others, 0))),
       row("Replication lag p50/p99", record_lag(metrics)), heading("Divergence"),
       row("Differing keys (max)", count(part(part(reply, "difference"), "keys"))),
       row("Oldest unacknowledged write", age(part(metrics, "oldest_unacknowledged_write_ms"))),
       row("Active repairs", count(part(metrics, "sessions_open"))),
       row("Conflicts, last hour", count(part(metrics, "conflicts_last_hour"))), heading("History"),
       row("Per-second / daily", part(metrics, "history_on") == false
                                     ? "off"
                                     : age(part(metrics, "history_reach_ms")) + " / " +
                                           age(part(metrics, "history_daily_reach_ms")))});
}

Element clock_and_store(const View& view) {
  const auto& metrics = part(view.reply, "figures");
  const auto& held = part(view.reply, "horizon_held_by");
  const auto free = part(metrics, "disk_free_ratio");
  Elements rows{
      heading("Clocks and links"), row("Largest clock offset", largest_offset(view.reply)),
      row("Future records refused", count(part(part(view.reply, "counters"), "future_records"))),
      row("Links", links(view.reply))};
  for (const auto& rate : view.rates)
    rows.push_back(row(rate.substr(0, rate.find('\t')), rate.substr(rate.find('\t') + 1)));
  rows.push_back(heading("Store"));
  rows.push_back(row("Keys / tombstones",
                     count(part(metrics, "keys")) + " / " + count(part(metrics, "tombstones"))));
  rows.push_back(
      row("Purge blocked by",
          held.is_object() ? words_in(held, "name") + "  " + age(part(held, "held_ms")) : "none"));
  rows.push_back(
      row("Memory / free disk",
          size(part(metrics, "resident_bytes")) + " / " +
              (free.is_number() ? std::to_string(static_cast<int>(free.get<double>() * 100)) + " %"
                                : "?")));
  return ftxui::vbox(std::move(rows));
}

Element assurance(const Json& reply) {
  Elements lines{heading("Assurance")};
  for (const auto& line : part(reply, "assurance")) {
    lines.push_back(ftxui::hbox({ftxui::text("  " + words_in(line, "label") + "  "),
                                 ftxui::paragraphAlignRight(words_in(line, "text")) | ftxui::flex,
                                 ftxui::text(" ")}));
  }
  return ftxui::vbox(std::move(lines));
}

// ---- where members differ -----------------------------------------------------------------------

std::string strip(const Json& cells) {
  std::string drawn;
  for (const auto& cell : cells) {
    const auto keys = whole(cell).value_or(0);
    drawn += keys == 0 ? "·" : keys < 10 ? "░" : keys < 100 ? "▒" : "█";
  }
  return drawn;
}

Element key_space(const Json& reply) {
  return ftxui::vbox(
      {ftxui::hbox({heading("Key space, first to last key"), ftxui::filler(),
                    ftxui::text("· in sync   ░ ▒ █ keys that differ ") | ftxui::dim}),
       ftxui::text("  " + strip(part(part(reply, "difference"), "cells")))});
}

std::string verdict_of(const Json& member) {
  const auto verdict = words_in(member, "verdict");
  const auto& found = part(member, "difference");
  if (verdict == "differs") {
    if (const auto keys = number_field(found, "keys"); keys > 0) return plural(keys, "key", "keys");
    return number_field(found, "invisible") > 0 ? "invisible" : "differs";
  }
  return verdict == "equal" ? "in sync" : "not compared";
}

Element column(const std::string& text, int width) {
  return ftxui::text(shortened(text, static_cast<std::size_t>(width - 1))) |
         ftxui::size(ftxui::WIDTH, ftxui::EQUAL, width);
}

Element member_line(const Json& member) {
  return ftxui::hbox(
      {column(" " + words_in(member, "name"), 20), column(words_in(member, "state"), 9),
       column(time(part(member, "rtt_ms")), 9), column(verdict_of(member), 14),
       column(words_in(member, "verdict") == "equal" ? "–" : age(part(member, "unequal_ms")), 14),
       column(part(member, "heard_ago_ms").is_null() ? "–"
                                                     : age(part(member, "heard_ago_ms")) + " ago",
              14)});
}

Element members(const View& view) {
  Elements lines{
      ftxui::hbox({column(" MEMBER", 20), column("STATE", 9), column("RTT", 9),
                   column("DIFFERS", 14), column("OUT OF SYNC", 14), column("LAST SEEN", 14)}) |
      ftxui::bold};
  std::size_t at = 0;
  for (const auto& member : part(part(view.reply, "members"), "worst")) {
    auto line = member_line(member);
    const auto state = words_in(member, "state");
    if (state == "suspect" || state == "dead") line = line | ftxui::color(ftxui::Color::RedLight);
    if (words_in(member, "verdict") == "differs") line = line | ftxui::color(ftxui::Color::Yellow);
    // A list that is longer than the terminal scrolls to the selected member.
    lines.push_back(at++ == view.selected ? line | ftxui::inverted | ftxui::focus : line);
  }
  if (at == 0)
    lines.push_back(ftxui::text(" no other members yet; run starling invite") | ftxui::dim);
  const auto all =
      static_cast<std::size_t>(whole(part(part(view.reply, "members"), "total")).value_or(0));
  if (all > at + 1) {
    lines.push_back(ftxui::text(" and " + grouped(all - at - 1) +
                                " more that need less attention; see starling members") |
                    ftxui::dim);
  }
  return ftxui::vbox(std::move(lines));
}

Element chart(const std::vector<int>& differing) {
  const auto most = std::max(1, differing.empty() ? 1 : *std::ranges::max_element(differing));
  const auto heights = [differing, most](int width, int height) {
    std::vector<int> drawn(static_cast<std::size_t>(width), 0);
    const auto count = std::min(drawn.size(), differing.size());
    for (std::size_t at = 0; at < count; ++at) {
      drawn[drawn.size() - 1 - at] = differing[differing.size() - 1 - at] * height / most;
    }
    return drawn;
  };
  return ftxui::vbox({ftxui::text(" Differing keys over recent refreshes; peak " +
                                  grouped(static_cast<std::uint64_t>(most))) |
                          ftxui::dim,
                      ftxui::graph(heights) | ftxui::size(ftxui::HEIGHT, ftxui::EQUAL, 4)});
}

// ---- details ------------------------------------------------------------------------------------

// The command with a key, or the key alone if a shell cannot pass it on.
std::string about_key(const std::string& command, const Json& object) {
  const auto key = key_field(object);
  if (!key) return "?";
  if (key->contains('\0')) return escaped(*key) + "  (contains a zero byte: see --json)";
  const auto space = space_field(object);
  const auto database = space.starts_with("db") ? " --db " + escaped(space.substr(2)) : "";
  return command + database + (key->starts_with('-') ? " -- " : " ") + shell_word(*key);
}

Element difference(const View& view) {
  const auto& worst = part(part(view.reply, "members"), "worst");
  if (view.selected >= worst.size()) return ftxui::text(" no member is selected");
  const auto& member = worst[view.selected];
  const auto name = words_in(member, "name");
  const auto& found = part(member, "difference");
  Elements lines{heading(name + " at " + words_in(member, "address")),
                 ftxui::text("  " + verdict_of(member) + ", out of sync for " +
                             age(part(member, "unequal_ms")) + ", oldest difference " +
                             age(part(found, "oldest_ms"))),
                 ftxui::text("  " + strip(part(found, "cells")))};
  for (const auto& key : part(found, "sample")) {
    lines.push_back(
        ftxui::text("  " + about_key("starling why", key) + "   # " + words_in(key, "what")));
  }
  lines.push_back(ftxui::text("  all keys: starling diff " + name) | ftxui::dim);
  return ftxui::vbox(std::move(lines));
}

Element conflicts(const Json& reply) {
  Elements lines{heading("Writes that lost to concurrent writes, newest first")};
  for (const auto& conflict : part(reply, "conflicts")) {
    lines.push_back(ftxui::text("  " + clock_text(number_field(conflict, "found_ms"), false) +
                                "  " + words_in(conflict, "lost_origin") + " lost to " +
                                words_in(conflict, "won_origin") + "   " +
                                about_key("starling conflicts show", conflict)));
  }
  if (lines.size() == 1) lines.push_back(ftxui::text("  none") | ftxui::dim);
  return ftxui::vbox(std::move(lines));
}

Element health(const Json& reply) {
  Elements lines{heading("Health")};
  for (const auto& finding : part(reply, "findings")) lines.push_back(line_of(finding));
  return ftxui::vbox(std::move(lines));
}

Element help() {
  return ftxui::vbox(
      {heading("Keys"),
       ftxui::text("  up, down   select a member         d   show its differences"),
       ftxui::text("  c          conflicts               h   all starling doctor findings"),
       ftxui::text("  p          pause                   q   quit"),
       ftxui::text("  a          specifications, voters, pairs and anchors"), heading("Metrics"),
       ftxui::text("  starling node metrics explains each metric. /metrics uses the same names."),
       ftxui::text("  Replication lag: how long recent writes took to arrive here from the member"),
       ftxui::text("  that accepted them. It includes the offset between the two clocks."),
       ftxui::text("  Out of sync: time since the two nodes last had the same data."),
       ftxui::text("  ?: unknown, or not measured yet.")});
}

Element panel_of(const View& view) {
  switch (view.panel) {
    case Panel::members:
      break;
    case Panel::difference:
      return difference(view);
    case Panel::conflicts:
      return conflicts(view.reply);
    case Panel::health:
      return health(view.reply);
    case Panel::assurance:
      return assurance(view.reply);
    case Panel::help:
      return help();
  }
  auto list = members(view) | ftxui::yframe;
  if (std::ranges::all_of(view.differing, [](int keys) { return keys == 0; })) return list;
  return ftxui::vbox({list, ftxui::separatorEmpty(), chart(view.differing)});
}

constexpr std::pair<std::string_view, char> ascii_of[] = {
    {"─", '-'}, {"│", '|'}, {"╭", '+'}, {"╮", '+'}, {"╰", '+'}, {"╯", '+'},
    {"├", '+'}, {"┤", '+'}, {"┬", '+'}, {"┴", '+'}, {"┼", '+'}, {"·", '.'},
    {"░", ':'}, {"▒", 'x'}, {"█", '#'}, {"…", '~'}, {"–", '-'}};

void to_ascii(std::string& character) {
  if (character.size() < 2) return;
  const auto* const found =
      std::ranges::find(ascii_of, character, &std::pair<std::string_view, char>::first);
  character = std::string(1, found == std::end(ascii_of) ? '#' : found->second);
}

class Ascii final : public ftxui::Node {
 public:
  explicit Ascii(Element element) : Node{Elements{std::move(element)}} {}

  void ComputeRequirement() override {
    Node::ComputeRequirement();
    requirement_ = children_[0]->requirement();
  }
  void SetBox(ftxui::Box box) override {
    Node::SetBox(box);
    children_[0]->SetBox(box);
  }
  void Render(ftxui::Screen& screen) override {
    Node::Render(screen);
    for (int y = box_.y_min; y <= box_.y_max; ++y) {
      for (int x = box_.x_min; x <= box_.x_max; ++x) to_ascii(screen.at(x, y));
    }
  }
};

// The rows that the element needs at this width. Lines that are wrapped need another look.
int height_of(ftxui::Node& element, int columns) {
  int rows = 1;
  for (int look = 0; look < 4; ++look) {
    element.ComputeRequirement();
    rows = element.requirement().min_y;
    element.SetBox({0, columns - 1, 0, rows - 1});
  }
  return rows;
}

}

std::size_t members_shown(const View& view) {
  return part(part(view.reply, "members"), "worst").size();
}

ftxui::Element draw(const View& view, int columns, int rows) {
  const bool is_low = rows < low_rows;
  const auto& node = part(view.reply, "node");
  auto metrics = columns < narrow_columns
                     ? ftxui::vbox({members_and_data(view.reply), clock_and_store(view)})
                     : ftxui::hbox({members_and_data(view.reply) | ftxui::flex, ftxui::separator(),
                                    clock_and_store(view) | ftxui::flex});
  Elements parts{
      ftxui::hbox(
          {ftxui::text(" STARLING  " + words_in(node, "name")) | ftxui::bold,
           ftxui::text("  up " + age(part(node, "uptime_ms")) + "  "), ftxui::filler(),
           ftxui::text(view.is_paused ? "paused  " : "") | ftxui::inverted,
           ftxui::text(columns < standard_columns
                           ? "? help  q quit "
                           : "d diff  c conflicts  h health  a assurance  ? help  q quit ") |
               ftxui::dim}),
      ftxui::separator()};
  if (!view.failure.empty()) {
    parts.push_back(ftxui::text(" could not refresh: " + view.failure) |
                    ftxui::color(ftxui::Color::RedLight));
  }
  parts.push_back(verdict(part(view.reply, "findings")));
  parts.push_back(ftxui::separator());
  if (!is_low) {
    parts.push_back(std::move(metrics));
    parts.push_back(ftxui::separator());
    const auto lines = std::ssize(part(view.reply, "assurance"));
    if (lines > 0 && rows >= low_rows + lines) {
      parts.push_back(assurance(view.reply));
      parts.push_back(ftxui::separator());
    }
    parts.push_back(key_space(view.reply));
    parts.push_back(ftxui::separator());
  }
  parts.push_back(panel_of(view) | ftxui::yflex);
  auto whole_frame = ftxui::vbox(std::move(parts)) | ftxui::borderRounded;
  return view.failure.empty() ? whole_frame : whole_frame | ftxui::dim;
}

ftxui::Element in_ascii(ftxui::Element element) {
  return std::make_shared<Ascii>(std::move(element));
}

std::string plain_frame(const View& view, int columns, bool is_ascii) {
  auto element = draw(view, columns, std::numeric_limits<int>::max());
  if (is_ascii) element = in_ascii(std::move(element));
  auto screen = ftxui::Screen::Create(ftxui::Dimension::Fixed(columns),
                                      ftxui::Dimension::Fixed(height_of(*element, columns)));
  ftxui::Render(screen, element);
  std::string frame;
  for (int y = 0; y < screen.dimy(); ++y) {
    std::string line;
    for (int x = 0; x < screen.dimx(); ++x) line += screen.at(x, y);
    frame += line.substr(0, line.find_last_not_of(' ') + 1) + "\n";
  }
  return frame;
}

}
