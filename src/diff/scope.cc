#include "diff/scope.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "diff/limits.h"

namespace starling::diff {
namespace {

std::uint64_t keys_in(const Group& group) {
  return std::reduce(group.kinds.begin(), group.kinds.end());
}

void add_group(Group& sum, const Group& more) {
  sum.oldest = keys_in(sum) == 0 ? more.oldest : std::min(sum.oldest, more.oldest);
  for (std::size_t at = 0; at < kind_count; ++at) sum.kinds[at] += more.kinds[at];
}

void cut_out(std::vector<core::Range>& ranges, const core::Range& hole) {
  for (const auto& [begin, end] : std::exchange(ranges, {})) {
    if (begin < hole.begin) ranges.push_back({begin, std::min(end, hole.begin)});
    if (hole.end < end) ranges.push_back({std::max(begin, hole.end), end});
  }
}

std::vector<core::Range> ranges_in(core::Space space, const std::vector<Filter>& filters) {
  std::vector<core::Range> ranges;
  for (const auto& [prefix, excludes] : filters) {
    if (excludes) continue;
    cut_out(ranges, core::range_of_prefix(prefix, space));
    ranges.push_back(core::range_of_prefix(prefix, space));
  }
  if (ranges.empty()) ranges.push_back(core::range_of_prefix({}, space));
  for (const auto& [prefix, excludes] : filters) {
    if (excludes) cut_out(ranges, core::range_of_prefix(prefix, space));
  }
  std::ranges::sort(ranges);
  return ranges;
}

}

bool is_within_limits(const Query& query) {
  std::size_t bytes = 0;
  for (const auto& filter : query.filters) bytes += filter.prefix.size();
  return query.filters.size() <= limits::filters_max && bytes <= limits::filter_bytes_max &&
         (query.database < core::databases || query.database == Query::any_database);
}

std::vector<core::Range> ranges_of(const Query& query) {
  const bool has_prefix = !std::ranges::all_of(query.filters, &Filter::excludes);
  std::vector<core::Range> ranges;
  for (core::Space space = 0; space <= core::documents; ++space) {
    if (query.database != Query::any_database && query.database != space) continue;
    if (space == core::documents && has_prefix) continue;
    for (auto& range : ranges_in(space, query.filters)) {
      if (!ranges.empty() && ranges.back().end == range.begin) {
        ranges.back().end = std::move(range.end);
      } else {
        ranges.push_back(std::move(range));
      }
    }
  }
  return ranges;
}

std::vector<core::Range> ranges_of(const Query& query, const std::vector<core::Range>& within) {
  std::vector<core::Range> parts;
  for (const auto& selected : ranges_of(query)) {
    for (const auto& [begin, end] : within) {
      core::Range part{std::max(begin, selected.begin), std::min(end, selected.end)};
      if (!part.is_empty()) parts.push_back(std::move(part));
    }
  }
  return parts;
}

void Overview::add(const Entry& entry, const Query& query) {
  Group one{.database = core::space_of(entry.key),
            .prefix = core::decode_key(entry.key).value_or(core::Bytes{}),
            .oldest = entry.changed};
  one.kinds[std::to_underlying(entry.kind)] = 1;
  std::size_t known = 0;
  for (const auto& filter : query.filters) {
    if (one.prefix.starts_with(filter.prefix)) known = std::max(known, filter.prefix.size());
  }
  const auto end = one.prefix.find_first_of(":/.|", known);
  if (end >= limits::group_prefix_bytes_max) return add_group(others_, one);
  one.prefix.resize(end + 1);
  for (auto& group : groups_) {
    if (group.database == one.database && group.prefix == one.prefix) return add_group(group, one);
  }
  if (groups_.size() > limits::shown_groups) {
    const auto smallest = std::ranges::min_element(groups_, {}, keys_in);
    add_group(others_, *smallest);
    groups_.erase(smallest);
  }
  groups_.push_back(std::move(one));
}

std::vector<Group> Overview::groups() const {
  auto all = groups_;
  if (keys_in(others_) > 0) all.push_back(others_);
  return all;
}

}
