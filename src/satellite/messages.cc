#include "satellite/messages.h"

#include <string>

#include "satellite/limits.h"

namespace starling::satellite {
namespace {

template <typename... Kinds>
bool is_one_of(const auto& message) {
  return (std::holds_alternative<Kinds>(message) || ...);
}

}

Lane lane_of(const Request& request) {
  if (is_one_of<CheckRows>(request)) return Lane::check;
  return is_one_of<Resume, Upload, Leave>(request) ? Lane::upload : Lane::download;
}

Lane lane_of(const Reply& reply) {
  if (is_one_of<Checked>(reply.body)) return Lane::check;
  return is_one_of<Resumed, Uploaded>(reply.body) ? Lane::upload : Lane::download;
}

std::string text_of(const Backlog& backlog) {
  const auto entries =
      std::to_string(backlog.entries) + (backlog.entries == 1 ? " entry" : " entries");
  const auto keys = std::to_string(backlog.keys) + (backlog.keys == 1 ? " key" : " keys");
  return backlog.keys == 0 ? entries : backlog.entries == 0 ? keys : entries + " and " + keys;
}

EntryProblem problem_with_entry(std::span<const core::BytesView> fields) {
  std::size_t bytes = 0;
  for (std::size_t at = 0; at < fields.size(); ++at) {
    const bool is_name = at % 2 == 0;
    if (is_name && (fields[at] == sender_field || fields[at] == id_field))
      return EntryProblem::reserved_field;
    bytes += fields[at].size();
  }
  const bool has_space_for_sender = fields.size() / 2 + 2 <= crdt::entry_fields_max;
  const bool fits = has_space_for_sender && bytes <= limits::uploaded_value_bytes_max;
  return fits ? EntryProblem::none : EntryProblem::too_large;
}

}
