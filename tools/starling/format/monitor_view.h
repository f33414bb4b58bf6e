#pragma once
// Draws the `starling top` screen from the node's reply to STARLING MONITOR. Does no I/O. Include
// this only from source files, because FTXUI's headers are slow to compile.

#include <cstdint>
#include <ftxui/dom/elements.hpp>
#include <string>
#include <vector>

#include "api/monitor.h"

namespace starling::cli {

// The panel below the metrics. The user selects it with a key.
enum class Panel : std::uint8_t { members, difference, conflicts, health, assurance, help };

struct View {
  api::Monitor reply;
  Panel panel = Panel::members;
  std::size_t selected = 0;      // A row of the members shown.
  std::vector<int> differing{};  // Keys that differed, at each of the last refreshes.
  std::string peer_traffic{};    // Rates since the previous refresh; empty at the first.
  bool is_paused = false;
  std::string failure{};  // Why the last refresh failed; empty: it succeeded.
};

// `columns` and `rows` are the size of the terminal. A small terminal shows no metrics.
ftxui::Element draw(const View& view, int columns, int rows);
// Like draw(), without colours and control characters. `is_ascii`: for terminals that do not know
// UTF-8.
std::string plain_frame(const View& view, int columns, bool is_ascii);
// Replaces every character that is not ASCII when the element is drawn.
ftxui::Element in_ascii(ftxui::Element element);

}
