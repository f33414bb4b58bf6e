// top: the live view of a node and its cluster in a terminal.

#include <fmt/core.h>
#include <langinfo.h>
#include <unistd.h>

#include <algorithm>
#include <clocale>
#include <condition_variable>
#include <cstdlib>
#include <ftxui/component/component.hpp>
#include <ftxui/component/screen_interactive.hpp>
#include <ftxui/screen/terminal.hpp>
#include <mutex>
#include <string_view>
#include <thread>

#include "api/monitor.h"
#include "tools/starling/client/ask.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/monitor_view.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

struct Top {
  bool is_once = false;
  Milliseconds every{};
};

constexpr int default_columns = 100;
constexpr int columns_min = 40;
constexpr std::size_t refreshes_kept = 60;
constexpr Milliseconds refresh_timeout{2'000};

Outcome<Received<api::Monitor>> ask_monitor(const Access& access) {
  return call<api::Monitor>(access, {"STARLING", "MONITOR"});
}

bool knows_utf8() {
  std::setlocale(LC_CTYPE, "");
  return std::string_view{nl_langinfo(CODESET)} == "UTF-8";
}

int columns_wanted() {
  if (isatty(STDOUT_FILENO) != 0) return std::max(ftxui::Terminal::Size().dimx, columns_min);
  const char* const variable = std::getenv("COLUMNS");
  const int columns = variable == nullptr ? 0 : std::atoi(variable);
  return columns >= columns_min && columns <= 400 ? columns : default_columns;
}

// Asks the node at regular times, in a thread of its own, because the terminal has the main one.
class Refresher {
 public:
  Refresher(const Access& access, Milliseconds every, api::Monitor first,
            std::function<void()> on_news)
      : access_{access}, every_{every}, on_news_{std::move(on_news)} {
    handle_reply(std::move(first));
    thread_ = std::jthread{[this](const std::stop_token& stop) { run(stop); }};
  }

  // The view, while nobody changes it.
  template <typename Use>
  auto with(Use use) {
    const std::lock_guard lock{mutex_};
    return use(view_);
  }

 private:
  void run(const std::stop_token& stop) {
    std::unique_lock lock{mutex_};
    while (!wake_.wait_for(lock, stop, every_, [&] { return stop.stop_requested(); })) {
      if (view_.is_paused) continue;
      lock.unlock();
      auto asked = ask_monitor(access_);
      lock.lock();
      if (asked) {
        view_.peer_traffic = traffic_between(view_.reply, *asked);
        handle_reply(*std::move(asked));
      } else {
        view_.failure = asked.error().what;
      }
      on_news_();
    }
  }

  void handle_reply(api::Monitor reply) {
    auto& differing = view_.differing;
    differing.push_back(reply.difference ? static_cast<int>(reply.difference->keys) : 0);
    if (differing.size() > refreshes_kept) differing.erase(differing.begin());
    view_.reply = std::move(reply);
    view_.failure.clear();
    const auto members = view_.reply.members.worst.size();
    if (view_.selected >= members) view_.selected = members == 0 ? 0 : members - 1;
  }

  static std::string traffic_between(const api::Monitor& before, const api::Monitor& after) {
    const auto passed_ms =
        static_cast<std::uint64_t>(after.time_ms) - static_cast<std::uint64_t>(before.time_ms);
    const auto rate = [&](std::uint64_t from, std::uint64_t to) -> std::string {
      return to < from || passed_ms == 0 ? "?" : size_text((to - from) * 1000 / passed_ms) + "/s";
    };
    return fmt::format("{} / {}", rate(before.counters.peer_bytes_in, after.counters.peer_bytes_in),
                       rate(before.counters.peer_bytes_out, after.counters.peer_bytes_out));
  }

  const Access& access_;
  const Milliseconds every_;
  std::function<void()> on_news_;
  std::mutex mutex_;
  std::condition_variable_any wake_;
  View view_;
  std::jthread thread_;  // Last: its destructor stops the thread and waits for it.
};

// Whether the key means something here.
bool press(View& view, const ftxui::Event& event) {
  const auto toggle = [&](Panel panel) {
    view.panel = view.panel == panel ? Panel::members : panel;
    return true;
  };
  if (event == ftxui::Event::ArrowDown || event == ftxui::Event::Character('j')) {
    if (view.selected + 1 < view.reply.members.worst.size()) ++view.selected;
    return true;
  }
  if (event == ftxui::Event::ArrowUp || event == ftxui::Event::Character('k')) {
    if (view.selected > 0) --view.selected;
    return true;
  }
  if (event == ftxui::Event::Character('p')) {
    view.is_paused = !view.is_paused;
    return true;
  }
  if (event == ftxui::Event::Escape) return toggle(view.panel);
  if (event == ftxui::Event::Character('d') || event == ftxui::Event::Return) {
    return toggle(Panel::difference);
  }
  if (event == ftxui::Event::Character('c')) return toggle(Panel::conflicts);
  if (event == ftxui::Event::Character('h')) return toggle(Panel::health);
  if (event == ftxui::Event::Character('a')) return toggle(Panel::assurance);
  if (event == ftxui::Event::Character('?')) return toggle(Panel::help);
  return false;
}

void show(const Access& access, Milliseconds every, api::Monitor first) {
  const bool is_ascii = !knows_utf8();
  auto screen = ftxui::ScreenInteractive::Fullscreen();
  screen.TrackMouse(false);  // So that a command on the screen can be selected.
  Refresher refresher{access, every, std::move(first),
                      [&] { screen.PostEvent(ftxui::Event::Custom); }};
  const auto drawn = ftxui::Renderer([&] {
    auto element =
        refresher.with([&](const View& view) { return draw(view, screen.dimx(), screen.dimy()); });
    return is_ascii ? in_ascii(std::move(element)) : element;
  });
  screen.Loop(ftxui::CatchEvent(drawn, [&](const ftxui::Event& event) {
    if (event == ftxui::Event::Character('q')) {
      screen.Exit();
      return true;
    }
    return refresher.with([&](View& view) { return press(view, event); });
  }));
}

Outcome<Exit> run(const Top& command, Context context) {
  // A node that hangs must not hold up the keys.
  auto access = context.access;
  access.timeout = std::min(access.timeout, refresh_timeout);
  const bool is_live = !command.is_once && (context.output.is_json() || isatty(STDOUT_FILENO) != 0);
  auto asked = ask_monitor(access);
  while (asked && context.output.is_json()) {
    context.output.line(asked->line);
    context.output.flush();
    if (!is_live) return Exit::yes;
    std::this_thread::sleep_for(command.every);
    asked = ask_monitor(access);
  }
  if (!asked) return std::unexpected(asked.error());
  if (is_live) {
    if (!context.output.has_color()) {
      ftxui::Terminal::SetColorSupport(ftxui::Terminal::Color::Palette1);
    }
    show(access, command.every, *std::move(asked));
  } else {
    context.output.bytes(
        plain_frame({.reply = *std::move(asked)}, columns_wanted(), !knows_utf8()));
  }
  return Exit::yes;
}

}

Command declare_top() {
  Command command{"top", "Show a live view of members, differences, lag, clocks and storage", R"(
  starling top
  starling top --once                      # one screen, for scripts and email
  starling top --json | jq .members.equal  # one line per refresh

Select a member with the arrow keys. Press d for its differences, c for conflicts, h for health,
p to pause, ? for help and q to quit. The same view is available in a browser on the admin port,
by default at http://127.0.0.1:7380/.
)"};
  auto& options = command.runs<Top>(run);
  command.add("--once", options.is_once, "Print one screen and exit");
  command.add("--every TIME", options.every, "Refresh interval").default_value = "1s";
  return command;
}

}
