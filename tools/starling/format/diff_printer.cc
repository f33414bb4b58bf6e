#include "tools/starling/format/diff_printer.h"

#include <algorithm>
#include <functional>

#include "tools/starling/format/json.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

// With more keys than this, the groups are shown even if all rows are.
constexpr std::size_t ungrouped_keys_max = 20;
constexpr std::size_t groups_shown_max = 12;
// Keys with further prefixes count as "others". Each group takes some 300 bytes.
constexpr std::size_t groups_counted_max = 16 * 1024;

// The largest groups, and then one for all other keys.
std::vector<DiffGroup> largest_groups(std::vector<DiffGroup> groups) {
  std::ranges::stable_sort(groups, std::greater{}, &DiffGroup::keys);
  std::vector<DiffGroup> largest;
  DiffGroup others;
  for (auto& group : groups) {
    if (group.prefix.empty() || largest.size() == groups_shown_max) {
      others.add(group);
    } else {
      largest.push_back(std::move(group));
    }
  }
  if (others.keys() > 0) largest.push_back(others);
  return largest;
}

Json kinds_json(const DiffGroup& group) { return api::encode(api::Counts<DiffKind>{group.kinds}); }

}

DiffPrinter::DiffPrinter(DiffView view, Output& output)
    : view_{std::move(view)},
      output_{output},
      rows_max_{view_.is_stat ? 0 : output.rows_max(view_.keys_max)} {}

void DiffPrinter::add(KeyDifference difference) {
  std::pair name{difference.database, std::string{view_.filter.group_of(difference.key)}};
  if (groups_.size() >= groups_counted_max && !groups_.contains(name)) name = {};
  auto& group = groups_.try_emplace(name, DiffGroup{name.first, name.second}).first->second;
  ++group.kinds[std::to_underlying(difference.kind)];
  group.oldest_ms = std::max(group.oldest_ms, difference.age_ms);
  if (rows_ >= rows_max_) return;
  ++rows_;
  switch (output_.shape()) {
    case Shape::json:
      return output_.line(to_json(difference, view_.names));
    case Shape::plain:
      return output_.table({}, {plain_row(difference, view_.names, view_.has_values)});
    case Shape::people:
      kept_.push_back(std::move(difference));
  }
}

Milliseconds DiffPrinter::took() const {
  return std::chrono::duration_cast<Milliseconds>(std::chrono::steady_clock::now() - start_);
}

void DiffPrinter::progress(const std::string& detail) {
  output_.progress(escaped(view_.names.a) + " … " + escaped(view_.names.b) + ": comparing for " +
                   age_text(took()) + ", " + detail);
}

Exit DiffPrinter::finish(const DiffEnd& end) {
  output_.end_progress();
  std::vector<DiffGroup> groups;
  for (const auto& [name, group] : groups_) groups.push_back(group);
  groups = largest_groups(end.groups.value_or(groups));
  DiffGroup total;
  for (const auto& group : groups) total.add(group);

  if (output_.is_json()) {
    show_json(groups, total, end);
  } else if (output_.is_plain()) {
    if (view_.is_stat) show_plain(groups);
  } else if (total.keys() > 0 || !end.failure) {
    output_.line(output_.painted(Paint::strong, headline(total, end)));
    if (total.keys() > std::min(rows_max_, ungrouped_keys_max)) show_groups(groups, total);
    if (!view_.is_stat) show_rows(total);
    for (const auto& note : end.notes) output_.line(note);
    if (total.keys() > 0 && !end.failure) advise(groups.front(), total);
  }
  output_.flush();
  if (!end.failure) return total.keys() == 0 ? Exit::yes : Exit::no;
  print_error(*end.failure);
  return Exit::failure;
}

std::string DiffPrinter::headline(const DiffGroup& total, const DiffEnd& end) const {
  auto text = escaped(view_.names.a) + " … " + escaped(view_.names.b) + "   ";
  if (view_.filter.database) text += "database " + std::to_string(*view_.filter.database) + "   ";
  if (end.failure) text += "incomplete: at least ";
  text += plural(total.keys() - total.invisible(), "key differs", "keys differ");
  if (total.invisible() > 0) text += ", " + grouped(total.invisible()) + " invisible to clients";
  if (total.oldest_ms) text += ", oldest " + age_text(Milliseconds{*total.oldest_ms});
  if (end.in_flight > 0) text += "; " + grouped(end.in_flight) + " in flight";
  return text + "   " + (end.cost.empty() ? "" : end.cost + ", ") + took_text(took());
}

void DiffPrinter::show_json(const std::vector<DiffGroup>& groups, const DiffGroup& total,
                            const DiffEnd& end) {
  Json object{{"type", "summary"},
              {"a", view_.names.a},
              {"b", view_.names.b},
              {"equal", total.keys() == 0 && !end.failure},
              {"keys_differ", total.keys() - total.invisible()},
              {"kinds", kinds_json(total)},
              {"oldest_age_ms", total.oldest_ms.value_or(0)},
              {"in_flight", end.in_flight},
              {"took_ms", took().count()},
              {"groups", Json::array()}};
  for (const auto& group : groups) {
    auto json = Json::object();
    if (!group.prefix.empty()) json["db"] = group.database;
    put_bytes(json, "prefix", group.prefix);
    json["kinds"] = kinds_json(group);
    json["oldest_age_ms"] = group.oldest_ms.value_or(0);
    object["groups"].push_back(std::move(json));
  }
  for (const auto& [name, figure] : end.figures) object[name] = figure;
  if (end.failure) object["failure"] = end.failure->what;
  output_.line(api::dump(object));
}

void DiffPrinter::show_plain(const std::vector<DiffGroup>& groups) {
  for (const auto& group : groups) {
    std::vector row{escaped(view_.names.a), escaped(view_.names.b),
                    group.prefix.empty() ? "" : std::to_string(group.database),
                    escaped(group.prefix)};
    for (const auto count : group.kinds) row.push_back(std::to_string(count));
    output_.table({}, {row});
  }
}

// Leaves out the kinds that no key has.
void DiffPrinter::show_groups(const std::vector<DiffGroup>& groups, const DiffGroup& total) {
  std::vector<std::string> header{"PREFIX"};
  for (std::size_t at = 0; at < total.kinds.size(); ++at) {
    if (total.kinds[at] == 0) continue;
    header.push_back(at > 1 ? upper_case(diff_kind_names[at])
                            : "ONLY " + escaped(at == 0 ? view_.names.a : view_.names.b));
  }
  if (total.oldest_ms) header.emplace_back("OLDEST");
  std::vector<std::vector<std::string>> rows;
  for (const auto& group : groups) {
    auto& row = rows.emplace_back();
    row.push_back(!group.prefix.empty() ? key_text(group.database, group.prefix)
                  : groups.size() == 1  ? "(all)"
                                        : "(others)");
    for (std::size_t at = 0; at < total.kinds.size(); ++at) {
      if (total.kinds[at] > 0) row.push_back(group.kinds[at] == 0 ? "–" : grouped(group.kinds[at]));
    }
    if (total.oldest_ms) row.push_back(age_text(Milliseconds{group.oldest_ms.value_or(0)}));
  }
  output_.table(header, rows);
}

void DiffPrinter::show_rows(const DiffGroup& total) {
  std::ranges::sort(kept_, {}, [](const KeyDifference& one) {
    return std::pair{one.database, std::string_view{one.key}};
  });
  for (const auto& line : lines_of(kept_, view_.names, view_.has_values)) output_.line(line);
  if (total.keys() <= rows_) return;
  output_.line("    … and " + plural(total.keys() - rows_, "more key", "more keys") +
               "; use --limit N to show more, or --json for all");
}

void DiffPrinter::advise(const DiffGroup& largest, const DiffGroup& total) {
  if (view_.command.empty()) return;
  std::string advice;
  if (total.keys() > rows_ && !largest.prefix.empty() && largest.database != documents_database) {
    auto narrower = view_.filter;
    narrower.prefixes = {largest.prefix};
    if (largest.database != 0) narrower.database = largest.database;
    advice = view_.command + narrower.options();
  }
  if (!view_.has_values) {
    if (!advice.empty()) advice += "        ";
    advice += view_.command + view_.filter.options() + " --values";
  }
  if (!advice.empty()) output_.next(advice);
}

}
