// why: shows what every member holds for one key, which record wins, and by which rule.

#include <algorithm>
#include <ranges>
#include <utility>

#include "tools/starling/client/ask.h"
#include "tools/starling/client/roster.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/elements.h"
#include "tools/starling/format/key_report.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

struct Why {
  std::string key;
  std::optional<std::string> element{};  // A field or member of the key.
  std::string type{};                    // The key's type; empty: ask this node.
};

Outcome<Reply> ask_why(const Why& command, const Access& access) {
  if (!command.element) return ask(access, {"STARLING", "WHY", command.key});
  auto type = command.type;
  if (type.empty()) type = STARLING_TRY(ask(access, {"TYPE", command.key})).text;
  if (collection_type(type) == nullptr) {
    return failure(escaped(command.key) + " has no elements on this node",
                   "the same command with --type hash, set, zset, list or stream");
  }
  return ask(access, {"STARLING", "WHY", command.key, type, *command.element});
}

// The reply to WHY says nothing about disks. The report is still useful if this request fails.
void add_disk_problems(KeyReport& key_report, const Access& access) {
  const auto roster = call<api::Members>(access, {"STARLING", "MEMBERS"});
  if (!roster) return;
  for (const auto& member : roster->members) {
    if (auto problem = disk_problem(member); !problem.empty())
      key_report.disk_problems.emplace(member.id, std::move(problem));
  }
}

// In a large cluster most rows differ only in their names. Leaves the first few of each kind, and a
// row with the number of the others.
void fold(std::vector<std::vector<std::string>>& rows) {
  constexpr std::size_t rows_max = 9;
  constexpr std::size_t alike_max = 3;
  if (rows.size() <= rows_max) return;
  std::vector<std::vector<std::vector<std::string>>> kinds;
  for (auto& row : std::exchange(rows, {})) {
    auto kind = std::ranges::find_if(kinds, [&](const auto& alike) {
      return std::ranges::equal(std::views::drop(alike.front(), 1), std::views::drop(row, 1));
    });
    (kind == kinds.end() ? kinds.emplace_back() : *kind).push_back(std::move(row));
  }
  for (auto& alike : kinds) {
    if (alike.size() > alike_max + 1) {
      alike[alike_max].front() = "and " + grouped(alike.size() - alike_max) + " more";
      alike.resize(alike_max + 1);
    }
    rows.insert(rows.end(), alike.begin(), alike.end());
  }
}

void show_holders(const KeyReport& key_report, Output& output) {
  std::vector<std::string> header{"NODE", "WRITTEN", "BY", "BYTES", "HASH", ""};
  if (key_report.has_elements()) header.insert(header.begin() + 1, "ELEMENTS");
  std::vector<std::vector<std::string>> rows;
  for (const auto& holder : key_report.members) {
    auto& row = rows.emplace_back(output.is_plain() ? plain_row(holder) : row_of(holder));
    if (!key_report.has_elements()) continue;
    if (output.is_plain()) {
      row.insert(
          row.end(),
          {std::to_string(holder.elements.value_or(0)), escaped(holder.elements_hash.value_or("")),
           escaped(holder.reads_type.value_or("")), escaped(holder.sum.value_or(""))});
      continue;
    }
    if (holder.verdict == api::WhyVerdict::agrees)
      row.back().clear();  // Such a key needs no record of its own.
    row.insert(row.begin() + 1, elements_cell(holder));
  }
  const bool has_record = std::ranges::any_of(
      key_report.members, [](const Holder& one) { return !one.record.hlc.empty(); });
  if (!output.is_plain() && key_report.has_elements() && !has_record) {
    // The columns from WRITTEN to HASH would be empty.
    header.erase(header.begin() + 2, header.end() - 1);
    for (auto& row : rows) row.erase(row.begin() + 2, row.end() - 1);
  }
  if (!output.is_plain()) fold(rows);
  output.table(header, rows);
}

Outcome<Exit> run(const Why& command, Context context) {
  const auto reply = STARLING_TRY(ask_why(command, context.access));
  auto key_report = STARLING_TRY(parse_key_report(reply.text));
  auto& output = context.output;
  if (!output.printed_json(reply.text)) show_holders(key_report, output);
  if (output.shape() == Shape::people) {
    if (!key_report.equal) add_disk_problems(key_report, context.access);
    for (const auto& line : verdict_lines(key_report)) output.line(line);
    if (const auto next = next_step(key_report); !next.empty()) output.next(next);
  }
  return key_report.equal ? Exit::yes : Exit::no;
}

}

Command declare_why() {
  Command command{"why", "Show each member's version of a key, and which one wins", R"(
  starling why cfg:rate-limit
  starling why user:7 email    # one field or member of a collection
  starling why $'caf\xc3\xa9'  # a key that was printed with escapes
  starling why cart:8123 --json | jq '.members[] | select(.verdict == "loses")'

Each row shows the record that a member has on disk, or why the member did not respond. With ten
or more members, only the first three are listed for each version; --plain lists them all.

For collections and counters, the row also shows the number of elements or the counter's
total, and a checksum. A key with more than 100,000 elements is only partly
compared, and is never reported as in sync.

Exits with 0 if all members agree, and with 1 if they differ or one did not respond.
)"};
  auto& options = command.runs<Why>(run);
  command.add("KEY", options.key, "The key to look up");
  command.add("[ELEMENT]", options.element,
              "A field or member, or an item or entry as diff or history prints it");
  auto& type = command.add("--type TYPE", options.type,
                           "The key's type, if this node does not have the key");
  type.choices = {"hash", "set", "zset", "list", "stream"};
  type.needs = {"ELEMENT"};
  return command;
}

}
