#pragma once
// How `starling top` looks: draws the node's reply to STARLING MONITOR. Pure. FTXUI's headers are
// slow to compile, so only sources include this.

#include <cstdint>
#include <ftxui/dom/elements.hpp>
#include <string>
#include <vector>

#include "tools/starling/format/fields.h"

namespace starling::cli {

// What is shown below the metrics: the members, or details that a key has opened.
enum class Panel : std::uint8_t { members, difference, conflicts, health, help };

struct View {
  Json reply;  // Of STARLING MONITOR.
  Panel panel = Panel::members;
  std::size_t selected = 0;          // A row of the members shown.
  std::vector<int> differing{};      // Keys that differed, at each of the last refreshes.
  std::vector<std::string> rates{};  // "Traffic": what counters say since the refresh before.
  bool is_paused = false;
  std::string trouble{};  // Why there is no newer reply; empty: there is one.
};

std::size_t members_shown(const View& view);

// `columns` and `rows`: of the terminal. In a small one, the metrics are left out.
ftxui::Element draw(const View& view, int columns, int rows);
// The same without colours and control characters. `is_ascii`: for terminals that do not know
// UTF-8.
std::string plain_frame(const View& view, int columns, bool is_ascii);
// Replaces every character that is not ASCII when the element is drawn.
ftxui::Element in_ascii(ftxui::Element element);

}
