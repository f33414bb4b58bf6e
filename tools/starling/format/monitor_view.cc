#include "tools/starling/format/monitor_view.h"

#include <fmt/core.h>

#include <algorithm>
#include <cstdlib>
#include <ftxui/dom/node.hpp>
#include <ftxui/screen/screen.hpp>
#include <limits>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>

#include "tools/starling/format/satellite_view.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

constexpr int narrow_columns = 80;
constexpr int standard_columns = 100;
constexpr int low_rows = 36;
constexpr std::size_t findings_max = 4;  // Shown on top; `h` shows all.

// These four show an unknown value as "?".
std::string count(std::optional<std::int64_t> number) {
  return number ? grouped(static_cast<std::uint64_t>(std::max<std::int64_t>(*number, 0))) : "?";
}
std::string time(std::optional<std::int64_t> ms) { return ms ? took_text(Milliseconds{*ms}) : "?"; }
std::string age(std::optional<std::int64_t> ms) { return ms ? age_text(Milliseconds{*ms}) : "?"; }
std::string size(std::optional<std::int64_t> bytes) {
  return bytes ? size_text(static_cast<std::uint64_t>(std::max<std::int64_t>(*bytes, 0))) : "?";
}

ftxui::Element row(const std::string& label, const std::string& value) {
  return ftxui::hbox({ftxui::text("  " + label), ftxui::filler(), ftxui::text(value + " ")});
}
ftxui::Element heading(const std::string& name) { return ftxui::text(" " + name) | ftxui::bold; }

ftxui::Decorator paint_of(const api::Code<api::Level>& level) {
  return ftxui::color(level == api::Level::ok        ? ftxui::Color::Green
                      : level == api::Level::warning ? ftxui::Color::Yellow
                                                     : ftxui::Color::RedLight);
}

std::string sign_of(const api::Code<api::Level>& level) {
  return level == api::Level::ok ? "ok    " : level == api::Level::warning ? "warn  " : "FAIL  ";
}

ftxui::Element line_of(const api::Finding& finding) {
  auto line = ftxui::hbox({ftxui::text(" " + sign_of(finding.level)),
                           ftxui::paragraph(escaped(finding.text)) | ftxui::flex}) |
              paint_of(finding.level);
  const auto fix = escaped(finding.fix);
  if (fix.empty()) return line;
  return ftxui::vbox(
      {line,
       ftxui::hbox({ftxui::text("       "), ftxui::paragraph(fix) | ftxui::flex}) | ftxui::dim});
}

// The worst first. If nothing is wrong, the sentence about the data.
ftxui::Element verdict(const std::vector<api::Finding>& findings) {
  ftxui::Elements lines;
  const api::Finding* data = nullptr;
  for (const auto level : {api::Level::failure, api::Level::warning}) {
    for (const auto& finding : findings) {
      if (finding.topic == "data") data = &finding;
      if (finding.level == level && lines.size() < findings_max) lines.push_back(line_of(finding));
    }
  }
  if (lines.empty() && data != nullptr) lines.push_back(line_of(*data));
  return ftxui::vbox(std::move(lines));
}

// ---- metrics ------------------------------------------------------------------------------------

// "14 ms (edge-d)"
std::string largest_offset(const api::Monitor& reply) {
  const api::Member* farthest = nullptr;
  for (const auto& shown : reply.members.worst) {
    const auto& offset = shown.member.offset_ms;
    if (!offset) continue;
    if (farthest == nullptr || std::abs(*offset) > std::abs(*farthest->offset_ms))
      farthest = &shown.member;
  }
  const auto largest = time(reply.figures.clock_offset_max_ms);
  return farthest == nullptr ? largest : fmt::format("{} ({})", largest, escaped(farthest->name));
}

std::string links(const api::Monitor& reply) {
  std::string kind;
  for (const auto& shown : reply.members.worst) {
    if (shown.member.linked) kind = escaped(shown.member.key_exchange);
  }
  return count(reply.figures.peers_linked) + (kind.empty() ? "" : "  " + kind);
}

// Two related values in one row.
std::string slashed(const std::string& first, const std::string& second) {
  return fmt::format("{} / {}", first, second);
}

// A node measures the lag of the writes that peers push to it.
std::string record_lag(const api::MonitorGauges& metrics) {
  const auto& median = metrics.record_lag_p50_ms;
  if (median.has_value() && !median->has_value()) return "none received";
  return slashed(time(median.value_or(std::nullopt)), time(metrics.record_lag_p99_ms));
}

ftxui::Element members_and_data(const api::Monitor& reply) {
  const auto& metrics = reply.figures;
  const auto& members = reply.members;
  const auto others = std::max<std::int64_t>(members.total, 1) - 1;
  const auto reach = slashed(age(metrics.history_reach_ms), age(metrics.history_daily_reach_ms));
  return ftxui::vbox(
      {heading("Members"), row("Alive", slashed(count(members.alive), count(members.total))),
       row("In sync, last minute", slashed(count(members.equal), std::to_string(others))),
       row("Replication lag p50/p99", record_lag(metrics)), heading("Divergence"),
       row("Differing keys (max)", reply.difference ? grouped(reply.difference->keys) : "?"),
       row("Oldest unacknowledged write", age(metrics.oldest_unacknowledged_write_ms)),
       row("Active repairs", count(metrics.sessions_open)),
       row("Conflicts, last hour", count(metrics.conflicts_last_hour)), heading("History"),
       row("Per-second / daily", metrics.history_on ? reach : "off")});
}

ftxui::Element memory_and_disk(const api::MonitorGauges& metrics) {
  const auto& ratio = metrics.disk_free_ratio;
  const auto free = ratio ? fmt::format("{} %", static_cast<int>(*ratio * 100)) : "?";
  return row("Memory / free disk", slashed(size(metrics.resident_bytes), free));
}

ftxui::Element clock_and_store(const View& view) {
  const auto& metrics = view.reply.figures;
  const auto& held = view.reply.horizon_held_by;
  ftxui::Elements rows{heading("Clocks and links"),
                       row("Largest clock offset", largest_offset(view.reply)),
                       row("Future records refused", count(view.reply.counters.future_records)),
                       row("Links", links(view.reply))};
  if (!view.peer_traffic.empty()) rows.push_back(row("Peer traffic in / out", view.peer_traffic));
  rows.push_back(heading("Store"));
  rows.push_back(row("Keys / tombstones", slashed(count(metrics.keys), count(metrics.tombstones))));
  rows.push_back(
      row("Purge blocked by",
          held ? fmt::format("{}  {}", escaped(held->name), age(held->held_ms)) : "none"));
  rows.push_back(memory_and_disk(metrics));
  return ftxui::vbox(std::move(rows));
}

ftxui::Element satellite_and_store(const View& view) {
  const auto& satellite = *view.reply.satellite;
  const auto& metrics = view.reply.figures;
  ftxui::Elements rows{heading("Satellite " + escaped(satellite.name)),
                       ftxui::hbox({ftxui::text("  Scope  "),
                                    ftxui::paragraphAlignRight(scope_text(satellite)) | ftxui::flex,
                                    ftxui::text(" ")}),
                       row("Upstream", upstream_text(satellite)),
                       row("Data", data_age_text(satellite)),
                       row("Records received", grouped(satellite.records_stored))};
  if (satellite.uploads) rows.push_back(row("Uploads", backlog_text(*satellite.uploads)));
  if (!view.peer_traffic.empty()) rows.push_back(row("Traffic in / out", view.peer_traffic));
  rows.push_back(heading("Store"));
  rows.push_back(row("Keys / tombstones", slashed(count(metrics.keys), count(metrics.tombstones))));
  rows.push_back(memory_and_disk(metrics));
  return ftxui::vbox(std::move(rows));
}

ftxui::Element assurance(const api::Monitor& reply) {
  ftxui::Elements lines{heading("Assurance")};
  for (const auto& line : reply.assurance) {
    lines.push_back(ftxui::hbox({ftxui::text(fmt::format("  {}  ", escaped(line.label))),
                                 ftxui::paragraphAlignRight(escaped(line.text)) | ftxui::flex,
                                 ftxui::text(" ")}));
  }
  return ftxui::vbox(std::move(lines));
}

// ---- where members differ -----------------------------------------------------------------------

std::string strip(const std::vector<std::uint32_t>& cells) {
  std::string drawn;
  for (const auto keys : cells) {
    drawn += keys == 0 ? "·" : keys < 10 ? "░" : keys < 100 ? "▒" : "█";
  }
  return drawn;
}

ftxui::Element key_space(const api::Monitor& reply) {
  return ftxui::vbox(
      {ftxui::hbox({heading("Key space, first to last key"), ftxui::filler(),
                    ftxui::text("· in sync   ░ ▒ █ keys that differ ") | ftxui::dim}),
       ftxui::text("  " + (reply.difference ? strip(reply.difference->cells) : ""))});
}

std::string verdict_of(const api::MonitoredMember& shown) {
  if (shown.verdict == api::SyncVerdict::equal) return "in sync";
  if (shown.verdict != api::SyncVerdict::differs) return "not compared";
  const auto& found = shown.difference;
  if (found && found->keys > 0) return plural(found->keys, "key", "keys");
  return found && found->invisible > 0 ? "invisible" : "differs";
}

ftxui::Element column(const std::string& text, int width) {
  return ftxui::text(shortened(text, static_cast<std::size_t>(width - 1))) |
         ftxui::size(ftxui::WIDTH, ftxui::EQUAL, width);
}

ftxui::Element member_line(const api::MonitoredMember& shown) {
  const auto& member = shown.member;
  return ftxui::hbox(
      {column(" " + escaped(member.name), 20), column(escaped(member.state.text), 9),
       column(time(shown.rtt_ms), 9), column(verdict_of(shown), 14),
       column(shown.verdict == api::SyncVerdict::equal ? "–" : age(shown.unequal_ms), 14),
       column(member.heard_ago_ms ? age(member.heard_ago_ms) + " ago" : "–", 14)});
}

ftxui::Element members(const View& view) {
  ftxui::Elements lines{
      ftxui::hbox({column(" MEMBER", 20), column("STATE", 9), column("RTT", 9),
                   column("DIFFERS", 14), column("OUT OF SYNC", 14), column("LAST SEEN", 14)}) |
      ftxui::bold};
  std::size_t at = 0;
  for (const auto& shown : view.reply.members.worst) {
    auto line = member_line(shown);
    const auto& state = shown.member.state;
    if (state == api::MemberState::suspect || state == api::MemberState::dead)
      line = line | ftxui::color(ftxui::Color::RedLight);
    if (shown.verdict == api::SyncVerdict::differs)
      line = line | ftxui::color(ftxui::Color::Yellow);
    // A list that is longer than the terminal scrolls to the selected member.
    lines.push_back(at++ == view.selected ? line | ftxui::inverted | ftxui::focus : line);
  }
  if (at == 0)
    lines.push_back(ftxui::text(" no other members yet; run starling invite") | ftxui::dim);
  const auto all = static_cast<std::size_t>(view.reply.members.total);
  if (all > at + 1) {
    lines.push_back(
        ftxui::text(fmt::format(" and {} more that need less attention; see starling members",
                                grouped(all - at - 1))) |
        ftxui::dim);
  }
  return ftxui::vbox(std::move(lines));
}

ftxui::Element chart(const std::vector<int>& differing) {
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
std::string about_key(const std::string& command, const api::Key& named) {
  const auto& key = named.key;
  if (!key) return "?";
  if (key->contains('\0')) return escaped(*key) + "  (contains a zero byte: see --json)";
  const auto space = named.space.value_or("");
  const auto database = space.starts_with("db") ? " --db " + escaped(space.substr(2)) : "";
  return command + database + (key->starts_with('-') ? " -- " : " ") + shell_word(*key);
}

ftxui::Element difference(const View& view) {
  const auto& worst = view.reply.members.worst;
  if (view.selected >= worst.size()) return ftxui::text(" no member is selected");
  const auto& shown = worst[view.selected];
  const auto name = escaped(shown.member.name);
  const auto found = shown.difference.value_or(api::MemberDifference{});
  ftxui::Elements lines{
      heading(fmt::format("{} at {}", name, escaped(shown.member.address))),
      ftxui::text(fmt::format("  {}, out of sync for {}, oldest difference {}", verdict_of(shown),
                              age(shown.unequal_ms), age(found.oldest_ms))),
      ftxui::text("  " + strip(found.cells))};
  for (const auto& [key, what] : found.sample) {
    lines.push_back(
        ftxui::text(fmt::format("  {}   # {}", about_key("starling why", key), escaped(what))));
  }
  lines.push_back(ftxui::text("  all keys: starling diff " + name) | ftxui::dim);
  return ftxui::vbox(std::move(lines));
}

ftxui::Element conflicts(const api::Monitor& reply) {
  ftxui::Elements lines{heading("Writes that lost to concurrent writes, newest first")};
  for (const auto& conflict : reply.conflicts) {
    lines.push_back(
        ftxui::text(fmt::format("  {}  {} lost to {}   {}", clock_text(conflict.found_ms, false),
                                escaped(conflict.lost_origin), escaped(conflict.won_origin),
                                about_key("starling conflicts show", conflict.key))));
  }
  if (lines.size() == 1) lines.push_back(ftxui::text("  none") | ftxui::dim);
  return ftxui::vbox(std::move(lines));
}

ftxui::Element health(const api::Monitor& reply) {
  ftxui::Elements lines{heading("Health")};
  for (const auto& finding : reply.findings) lines.push_back(line_of(finding));
  return ftxui::vbox(std::move(lines));
}

ftxui::Element help() {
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

ftxui::Element panel_of(const View& view) {
  // The other panels are about members.
  if (view.reply.satellite)
    return view.panel == Panel::health ? health(view.reply) : satellite_and_store(view);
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
  explicit Ascii(ftxui::Element element) : Node{ftxui::Elements{std::move(element)}} {}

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

ftxui::Element draw(const View& view, int columns, int rows) {
  const bool is_low = rows < low_rows;
  const auto& node = view.reply.node;
  auto metrics = columns < narrow_columns
                     ? ftxui::vbox({members_and_data(view.reply), clock_and_store(view)})
                     : ftxui::hbox({members_and_data(view.reply) | ftxui::flex, ftxui::separator(),
                                    clock_and_store(view) | ftxui::flex});
  ftxui::Elements parts{
      ftxui::hbox(
          {ftxui::text(" STARLING  " + escaped(node.name)) | ftxui::bold,
           ftxui::text(fmt::format("  up {}  ", age(node.uptime_ms))), ftxui::filler(),
           ftxui::text(view.is_paused ? "paused  " : "") | ftxui::inverted,
           ftxui::text(view.reply.satellite ? "h health  q quit "
                       : columns < standard_columns
                           ? "? help  q quit "
                           : "d diff  c conflicts  h health  a assurance  ? help  q quit ") |
               ftxui::dim}),
      ftxui::separator()};
  if (!view.failure.empty()) {
    parts.push_back(ftxui::text(" could not refresh: " + view.failure) |
                    ftxui::color(ftxui::Color::RedLight));
  }
  parts.push_back(verdict(view.reply.findings));
  parts.push_back(ftxui::separator());
  if (!is_low && !view.reply.satellite) {
    parts.push_back(std::move(metrics));
    parts.push_back(ftxui::separator());
    const auto lines = std::ssize(view.reply.assurance);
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
