#include "resp/dispatch/command_table.h"

#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <iterator>
#include <unordered_map>

#include "core/assert.h"
#include "resp/dispatch/commands.h"
#include "resp/dispatch/refusals.h"
#include "text/words.h"

namespace starling::resp {
namespace {

crdt::Type type_of_group(std::string_view group) {
  if (group == "hash") return crdt::Type::hash;
  if (group == "set") return crdt::Type::set;
  if (group == "sorted-set" || group == "geo") return crdt::Type::zset;
  if (group == "list") return crdt::Type::list;
  return group == "stream" ? crdt::Type::stream : crdt::Type::string;
}

std::vector<Command> make_table() {
  commands::Rows all;
  for (const auto rows :
       {commands::connection_rows, commands::client_rows,       commands::acl_rows,
        commands::string_rows,     commands::bit_rows,          commands::key_rows,
        commands::scan_rows,       commands::transaction_rows,  commands::pubsub_rows,
        commands::script_rows,     commands::server_rows,       commands::introspection_rows,
        commands::starling_rows,   commands::membership_rows,   commands::why_rows,
        commands::conflicts_rows,  commands::rescue_rows,       commands::past_rows,
        commands::points_rows,     commands::anchors_rows,      commands::verify_rows,
        commands::max_ttl_rows,    commands::votes_rows,        commands::counter_rows,
        commands::hash_rows,       commands::field_expiry_rows, commands::set_rows,
        commands::sorted_set_rows, commands::range_rows,        commands::combine_rows,
        commands::random_rows,     commands::element_scan_rows, commands::copy_rows,
        commands::geo_rows,        commands::tracking_rows,     commands::topology_rows,
        commands::stream_rows,     commands::stream_read_rows,  commands::stream_group_rows,
        commands::list_rows,       commands::pop_rows,          commands::satellites_rows}) {
    std::ranges::copy(rows(), std::back_inserter(all));
  }
  for (auto& row : all) {
    row.has_container = row.name.contains('|');
    if (row.has(flag_elements)) row.type = type_of_group(row.group);
  }
  // The subcommands of one container may come from several files.
  std::vector<Command> table;
  for (const auto& row : all) {
    if (row.is_subcommand()) continue;
    table.push_back(row);
    for (const auto& other : all) {
      if (!other.is_subcommand() || other.name.substr(0, other.name.find('|')) != row.name)
        continue;
      table.emplace_back(other).flags |= row.flags & (flag_keeps_caching | flag_unmonitored);
    }
  }
  STARLING_ASSERT(table.size() == all.size());  // Each name is unique, and has its container.
  for (std::size_t index = 0; index < table.size(); ++index) table[index].index = index;
  return table;
}

struct CaseBlindHash {
  std::size_t operator()(std::string_view name) const {
    std::size_t hash = 14695981039346656037u;  // FNV-1a: fast for short names.
    for (const char byte : name) hash = (hash ^ static_cast<unsigned char>(byte)) * 1099511628211u;
    return hash;
  }
};

using Directory = std::unordered_map<std::string_view, const Command*, CaseBlindHash>;

const Directory& directory() {
  static const auto made = [] {
    Directory rows;
    for (const auto& row : command_table()) rows.emplace(row.name, &row);
    return rows;
  }();
  return made;
}

}

std::span<const Command> command_table() {
  static const auto table = make_table();
  return table;
}

const Command* find_command(core::BytesView name) {
  std::array<char, 40> lower;  // Longer than the name of any command.
  if (name.size() > lower.size()) return nullptr;
  std::ranges::transform(name, lower.begin(), text::to_lower);
  const auto found = directory().find(std::string_view{lower.data(), name.size()});
  return found == directory().end() ? nullptr : found->second;
}

std::span<const Command> subcommands_of(const Command& container) {
  const auto table = command_table();
  const auto first = container.index + 1;
  auto end = first;
  while (container.has(flag_container) && end < std::size(table) && table[end].is_subcommand()) {
    ++end;
  }
  return table.subspan(first, end - first);
}

std::string unknown_command_error(const Arguments& arguments) {
  if (auto refusal = why_unsupported(arguments[0])) return *std::move(refusal);
  constexpr std::size_t shown_bytes_max = 128;  // Of the name, and of all arguments together.
  std::string text = "ERR unknown command '" + arguments[0].substr(0, shown_bytes_max) +
                     "', with args beginning with: ";
  std::string shown;
  for (std::size_t at = 1; at < arguments.size() && shown.size() < shown_bytes_max; ++at) {
    shown += "'" + arguments[at].substr(0, shown_bytes_max - shown.size()) + "' ";
  }
  return text + shown;
}

std::string unknown_subcommand(const Command& container, core::BytesView subcommand) {
  const auto whole = std::string{container.name} + "|" + std::string{subcommand.substr(0, 32)};
  if (auto refusal = why_unsupported(whole)) return *std::move(refusal);
  constexpr std::size_t shown_bytes_max = 128;
  return fmt::format("ERR unknown subcommand '{}'. Try {} HELP.",
                     subcommand.substr(0, shown_bytes_max), text::upper_case(container.name));
}

std::string summary_of(const Command& command) {
  std::string summary{command.summary};
  if (command.has(flag_per_node)) summary += per_node_note;
  return summary;
}

}
