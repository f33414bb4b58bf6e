#include "resp/data/expiry.h"

#include <fmt/core.h>

#include "core/limits.h"
#include "resp/dispatch/command.h"
#include "resp/limits.h"

namespace starling::resp {

std::optional<ExpiryForm> expiry_form_of(core::BytesView option) {
  if (core::equals_ignoring_case(option, "ex")) return from_now_in_seconds;
  if (core::equals_ignoring_case(option, "px")) return from_now_in_ms;
  if (core::equals_ignoring_case(option, "exat")) return at_second;
  if (core::equals_ignoring_case(option, "pxat")) return at_ms;
  return std::nullopt;
}

std::int64_t wall_offset_ms(const DataCall& call) {
  const auto offset_ms = call.records.node_time().ms - call.service.world.now().wall.ms;
  return std::abs(offset_ms) > limits::ignored_lead_ms_max ? offset_ms : 0;
}

std::int64_t client_ms(const DataCall& call, std::uint64_t expiry_ms, ExpiryForm form) {
  const auto at = static_cast<std::int64_t>(expiry_ms);
  if (!form.is_relative && wall_offset_ms(call) == 0) return at;
  const auto left_ms = call.records.node_time().until(at);
  return form.is_relative ? left_ms : call.service.world.now().wall.ms + left_ms;
}

std::optional<std::int64_t> expiry_at(const DataCall& call, std::int64_t amount, ExpiryForm form) {
  constexpr auto latest = static_cast<std::int64_t>(core::limits::expiry_ms_max);
  if (amount > latest / form.unit_ms || amount < -(latest / form.unit_ms)) return std::nullopt;
  auto at = amount * form.unit_ms;
  if (form.is_relative) {
    at = call.records.node_time().after(at);
  } else if (wall_offset_ms(call) != 0) {
    at = call.records.node_time().after(at - call.service.world.now().wall.ms);
  }
  if (at > latest) return std::nullopt;
  return at;
}

bool ExpireConditions::parse_option(core::BytesView option) {
  const auto takes = [&](std::string_view word, bool& condition) {
    return core::equals_ignoring_case(option, word) && (condition = true);
  };
  return takes("nx", if_none) || takes("xx", if_some) || takes("gt", if_later) ||
         takes("lt", if_earlier);
}

bool ExpireConditions::allow(std::uint64_t current, std::uint64_t wanted) const {
  if (if_none && current != 0) return false;
  if (if_some && current == 0) return false;
  if (if_later && (current == 0 || wanted <= current)) return false;
  return !(if_earlier && current != 0 && wanted >= current);
}

std::string invalid_expire_time(std::string_view command) {
  return fmt::format("ERR invalid expire time in '{}' command", command);
}

}
