#include "resp/data/expiry.h"

#include "core/limits.h"

namespace starling::resp {

std::optional<ExpiryForm> expiry_form_of(core::BytesView option) {
  if (core::equals_ignoring_case(option, "ex")) return from_now_in_seconds;
  if (core::equals_ignoring_case(option, "px")) return from_now_in_ms;
  if (core::equals_ignoring_case(option, "exat")) return at_second;
  if (core::equals_ignoring_case(option, "pxat")) return at_ms;
  return std::nullopt;
}

std::optional<std::int64_t> expiry_at(std::int64_t amount, ExpiryForm form, std::uint64_t now_ms) {
  constexpr auto latest = static_cast<std::int64_t>(core::limits::expiry_ms_max);
  if (amount > latest / form.unit_ms || amount < -(latest / form.unit_ms)) return std::nullopt;
  const auto at = amount * form.unit_ms +
                  (form.is_relative ? static_cast<std::int64_t>(now_ms) : std::int64_t{0});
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
