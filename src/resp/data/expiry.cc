#include "resp/data/expiry.h"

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

std::int64_t epoch_ms(const DataCall& call, ExpiryForm form) {
  const auto now_ms = static_cast<std::int64_t>(call.records.now_ms());
  if (form.is_relative) return now_ms;
  const auto lead_ms = now_ms - call.service.world.now().wall.ms;
  return lead_ms > limits::ignored_lead_ms_max ? lead_ms : 0;
}

std::optional<std::int64_t> expiry_at(const DataCall& call, std::int64_t amount, ExpiryForm form) {
  constexpr auto latest = static_cast<std::int64_t>(core::limits::expiry_ms_max);
  if (amount > latest / form.unit_ms || amount < -(latest / form.unit_ms)) return std::nullopt;
  const auto at = epoch_ms(call, form) + amount * form.unit_ms;
  if (at > latest) return std::nullopt;
  return at;
}

bool ExpireConditions::take(core::BytesView option) {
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
  return "ERR invalid expire time in '" + std::string{command} + "' command";
}

}
