#include "core/context.h"

#include <algorithm>

#include "core/limits.h"
#include "core/record.h"

namespace starling::core {
namespace {

bool is_dot(const Context& context, std::size_t at) {
  return at > 0 && context[at - 1].origin == context[at].origin;
}

}

void add_to(Context& context, const Stamp& stamp) {
  const auto at = std::ranges::lower_bound(context, stamp.origin, {}, &Stamp::origin);
  if (at == context.end() || at->origin != stamp.origin) {
    context.insert(at, stamp);
  } else {
    *at = std::max(*at, stamp);
  }
}

Context join(const Record& record, Context other) {
  for (std::size_t at = 0; at < record.context.size(); ++at) {
    if (!is_dot(record.context, at)) add_to(other, record.context[at]);
  }
  add_to(other, record.head.stamp);
  return other;
}

void shorten(Context& context, NodeId writer,
             const std::function<bool(const Stamp&)>& is_known_to_all) {
  std::erase_if(context, [&](const Stamp& seen) {
    return !seen.origin || seen.origin == writer || is_known_to_all(seen);
  });
  while (context.size() > limits::context_entries_max) {
    context.erase(std::ranges::min_element(context));
  }
}

std::vector<Stamp> dots_of(const Context& context) {
  std::vector<Stamp> dots;
  for (std::size_t at = 0; at < context.size(); ++at) {
    if (is_dot(context, at)) dots.push_back(context[at]);
  }
  return dots;
}

void add_dot(Context& context, const Stamp& stamp) {
  if (context.size() + 2 > limits::ruled_context_entries_max) return;
  const auto entries = std::ranges::equal_range(context, stamp.origin, {}, &Stamp::origin);
  if (entries.empty()) {
    if (context.size() - dots_of(context).size() >= limits::context_entries_max) return;
    context.insert(entries.begin(), {Stamp{{}, stamp.origin}, stamp});
  } else if (entries.front() < stamp && !std::ranges::binary_search(entries, stamp)) {
    context.insert(std::ranges::lower_bound(entries, stamp), stamp);
  }
}

bool has_seen(const Record& record, const Stamp& stamp) {
  if (record.head.stamp.origin == stamp.origin) return record.head.stamp >= stamp;
  const auto& context = record.context;
  if (is_ruled(record) && stamp.hlc <= context.front().hlc) return true;
  const auto entries = std::ranges::equal_range(context, stamp.origin, {}, &Stamp::origin);
  return !entries.empty() &&
         (entries.front() >= stamp || std::ranges::binary_search(entries, stamp));
}

// ---- under a conflict rule ----------------------------------------------------------------------

bool is_ruled(const Record& record) {
  return !record.context.empty() && !record.context.front().origin;
}

bool replaces(const Record& record, const Stamp& earlier) {
  if (earlier == record.head.stamp) return false;
  return is_ruled(record) ? has_seen(record, earlier) : earlier < record.head.stamp;
}

Context context_under_rule(std::span<const Record* const> seen, Hlc held, NodeId writer) {
  auto mark = held;
  Context context;
  for (const auto* record : seen) {
    const auto below = Hlc{record->head.stamp.hlc.value - 1};
    mark = std::max(mark, is_ruled(*record) ? record->context.front().hlc : below);
    context = join(*record, std::move(context));
  }
  std::erase_if(context, [&](const Stamp& one) {
    return !one.origin || one.origin == writer || one.hlc <= mark;
  });
  while (context.size() >= limits::ruled_context_entries_max) {
    const auto oldest = std::ranges::min_element(context);
    mark = oldest->hlc;
    context.erase(oldest);
  }
  context.insert(context.begin(), Stamp{mark, {}});
  return context;
}

}
