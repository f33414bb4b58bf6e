#include "telemetry/log_line.h"

#include <spdlog/async_logger.h>
#include <spdlog/details/thread_pool.h>
#include <spdlog/sinks/stdout_sinks.h>

#include <algorithm>
#include <array>
#include <string_view>

#include "text/encoding.h"
#include "text/timestamp.h"

namespace starling::telemetry {
namespace {

using namespace std::chrono_literals;

constexpr std::size_t lines_queued_max = 1024;  // About half a MiB in spdlog.
constexpr std::size_t repeat_kinds_max = 256;
// A thief with a shared invitation can connect under thousands of names. So this topic has its own
// limit for each severity, beyond which all its notices are of one kind.
constexpr std::string_view satellite_links_topic = "satellite_links";
constexpr std::ptrdiff_t satellite_link_kinds_max = 32;
constexpr core::Duration repeat_window_min = 10s;
constexpr core::Duration repeat_window_max = 5min;

std::string_view name_of(core::Severity severity) {
  switch (severity) {
    case core::Severity::debug:
      return "debug";
    case core::Severity::info:
      return "info";
    case core::Severity::warning:
      return "warning";
    case core::Severity::alarm:
      return "error";
  }
  return "error";
}

// A colon ends a word only at its end, so that an address is one word.
template <typename Replace>
std::string with_words_replaced(std::string_view text, Replace replace) {
  std::string result;
  while (!text.empty()) {
    auto word = text.substr(0, text.find_first_of(" ,;()"));
    if (word.ends_with(':')) word.remove_suffix(1);
    result += word.empty() ? std::string{text.front()} : replace(std::string{word});
    text.remove_prefix(std::max<std::size_t>(word.size(), 1));
  }
  return result;
}

std::string without_ip_addresses(std::string_view text) {
  return with_words_replaced(text, [](const std::string& word) {
    const bool is_address =
        std::ranges::count(word, '.') == 3 || std::ranges::count(word, ':') >= 2;
    return is_address ? std::string{} : word;
  });
}

bool is_bare(std::string_view text) {
  return !text.empty() && std::ranges::all_of(text, [](char byte) {
    return byte > ' ' && byte < '\x7f' && byte != '"' && byte != '=' && byte != '\\';
  });
}

}

std::string format_line(const LogOptions& options, core::WallTime at, core::Severity severity,
                        const std::string& message, const LogFields& fields) {
  const bool is_json = options.format == LogFormat::json;
  std::string line = is_json ? "{" : "";
  const auto add = [&](std::string_view name, std::string_view value) {
    if (line.size() > 1) line += is_json ? "," : " ";
    if (is_json) {
      line += text::in_quotes(name) + ":" + text::in_quotes(value);
    } else {
      line.append(name).append("=").append(is_bare(value) ? std::string{value}
                                                          : text::in_quotes(value));
    }
  };
  add("ts", text::utc_timestamp(at.ms));
  add("level", name_of(severity));
  if (!options.node.empty()) add("node", options.node);
  for (const auto& [name, value] : fields) add(name, value);
  add("msg", message);
  constexpr std::array priorities{"<7>", "<6>", "<4>", "<3>"};
  if (options.is_for_journal) line.insert(0, priorities[static_cast<std::size_t>(severity)]);
  return is_json ? line + "}" : line;
}

std::string with_names(const std::string& text, const MemberLookup& members,
                       core::NodeId to_forget) {
  constexpr std::size_t id_digits = 16;
  return with_words_replaced(text, [&](const std::string& word) {
    const auto id = word.size() == id_digits ? core::from_hex(word) : std::nullopt;
    if (!id || *id == to_forget.value || text.contains("(" + word)) return word;
    const auto name = members.name_of({*id});
    return name.empty() ? word : name;
  });
}

std::string without_numbers(std::string_view text, const MemberLookup& members) {
  return with_words_replaced(text, [&](const std::string& word) {
    const bool is_number =
        word.find_first_not_of("-.0123456789") == word.npos && std::ranges::count(word, '.') <= 1;
    return is_number && !members.is_name(word) ? std::string{} : word;
  });
}

bool RepeatFilter::admit(const std::string& kind, const core::Notice& notice, core::Now now) {
  const auto group = std::string{name_of(notice.severity)} + " " + notice.topic + " ";
  auto key = group + kind;
  const bool is_about_link = notice.topic == satellite_links_topic;
  if (is_about_link && !windows_.contains(key)) {
    const auto is_in_group = [&group](const auto& one) { return one.first.starts_with(group); };
    if (std::ranges::count_if(windows_, is_in_group) >= satellite_link_kinds_max) key = group;
  }
  if (const auto found = windows_.find(key); found != windows_.end()) {
    auto& sum = found->second.sum;
    sum = {notice, now.wall, sum.count + 1};
    return false;
  }
  if (is_about_link || windows_.size() < repeat_kinds_max) {
    windows_.emplace(key, Window{now.instant, repeat_window_min});
  }
  return true;
}

std::vector<RepeatFilter::Sum> RepeatFilter::take_sums(std::optional<core::Instant> now) {
  const auto has_ended = [now](const Window& one) {
    return !now || *now - one.begin >= one.length;
  };
  std::erase_if(windows_, [&](const auto& one) {
    return has_ended(one.second) && one.second.sum.count == 0;
  });
  std::vector<Sum> sums;
  for (auto& [kind, window] : windows_) {
    if (!has_ended(window)) continue;
    sums.push_back(std::move(window.sum));
    window = {now.value_or(window.begin), std::min(2 * window.length, repeat_window_max)};
  }
  std::ranges::stable_sort(sums, {}, [](const Sum& sum) { return sum.at.ms; });
  return sums;
}

// Two loggers with a common queue and thread. When the queue is full, one drops the line and the
// other waits.
struct Log::Sink {
  std::shared_ptr<spdlog::details::thread_pool> thread =  // spdlog requires shared_ptr.
      std::make_shared<spdlog::details::thread_pool>(lines_queued_max, 1);
  std::shared_ptr<spdlog::sinks::stderr_sink_mt> out =
      std::make_shared<spdlog::sinks::stderr_sink_mt>();
  std::shared_ptr<spdlog::async_logger> dropping = std::make_shared<spdlog::async_logger>(
      "", out, thread, spdlog::async_overflow_policy::discard_new);
  std::shared_ptr<spdlog::async_logger> waiting =
      std::make_shared<spdlog::async_logger>("", out, thread, spdlog::async_overflow_policy::block);

  Sink() {
    out->set_pattern("%v");
    for (const auto& logger : {dropping, waiting}) {
      logger->set_level(spdlog::level::trace);
      logger->flush_on(spdlog::level::trace);
    }
  }
};

Log::Log(LogOptions options) : options_{std::move(options)}, sink_{std::make_unique<Sink>()} {}
Log::~Log() = default;

// Destroying the sink waits until its thread has written the queued lines.
void Log::close() { sink_.reset(); }

void Log::write(const core::Notice& notice, core::Now now, const MemberLookup& members) {
  if (notice.severity < options_.least) return;
  on_time(now);
  // A number in an alarm may be a key that the operator needs.
  const bool keeps_numbers =
      notice.severity == core::Severity::alarm || options_.least == core::Severity::debug;
  auto kind = keeps_numbers ? notice.text : without_numbers(notice.text, members);
  // These lines name their satellite, and a hostile one can use a new address for each connection.
  if (!keeps_numbers && notice.topic == satellite_links_topic) kind = without_ip_addresses(kind);
  const core::Notice named{notice.severity, notice.topic,
                           with_names(notice.text, members, notice.to_forget)};
  if (repeats_.admit(kind, named, now)) {
    write(named.severity, named.text, {{"topic", named.topic}}, now.wall);
  } else {
    ++held_back_;
  }
}

void Log::on_time(core::Now now) {
  for (const auto& sum : repeats_.take_sums(now.instant)) write(sum, now.wall);
}

void Log::write_sums(core::WallTime at) {
  for (const auto& sum : repeats_.take_sums(std::nullopt)) write(sum, at);
}

void Log::write(const RepeatFilter::Sum& sum, core::WallTime at) {
  write(sum.last.severity, sum.last.text,
        {{"topic", sum.last.topic},
         {"repeated", std::to_string(sum.count)},
         {"last", text::utc_timestamp(sum.at.ms)}},
        at);
}

void Log::write(core::Severity severity, const std::string& message, const LogFields& fields,
                core::WallTime at) {
  if (severity < options_.least || !sink_) return;
  const auto line = format_line(options_, at, severity, message, fields);
  const bool must_arrive = severity >= core::Severity::warning;
  auto& logger = must_arrive ? *sink_->waiting : *sink_->dropping;
  logger.log(must_arrive ? spdlog::level::warn : spdlog::level::info, spdlog::string_view_t{line});
}

std::uint64_t Log::dropped() const { return sink_ ? sink_->thread->discard_counter() : 0; }

}
