#pragma once
// Converts the expiry times that clients send: seconds or milliseconds, relative or absolute.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "core/bytes.h"

namespace starling::resp {

struct DataCall;

struct ExpiryForm {
  std::int64_t unit_ms;
  bool is_relative;

  bool operator==(const ExpiryForm&) const = default;
};

inline constexpr ExpiryForm from_now_in_seconds{1000, true};
inline constexpr ExpiryForm from_now_in_ms{1, true};
inline constexpr ExpiryForm at_second{1000, false};
inline constexpr ExpiryForm at_ms{1, false};

// The form that an option of SET or GETEX names: EX, PX, EXAT or PXAT, ignoring case.
std::optional<ExpiryForm> expiry_form_of(core::BytesView option);

// Node time minus the host's wall clock, from which clients compute absolute times. An offset of up
// to a second counts as 0, so that absolute times normally read back exactly.
std::int64_t wall_offset_ms(const DataCall& call);

// Converts an expiry in node time to the milliseconds that a client expects in this form.
std::int64_t client_ms(const DataCall& call, std::uint64_t expiry_ms, ExpiryForm form);

// Converts a client's time to node time in milliseconds, which may be in the past or negative.
// Returns none if it is out of range.
std::optional<std::int64_t> expiry_at(const DataCall& call, std::int64_t amount, ExpiryForm form);

// The options of EXPIRE and HEXPIRE.
struct ExpireConditions {
  bool if_none = false;     // NX
  bool if_some = false;     // XX
  bool if_later = false;    // GT
  bool if_earlier = false;  // LT

  // False: the word is none of these options.
  bool parse_option(core::BytesView option);
  // No expiry (`current` 0) counts as one that is infinitely late.
  bool allow(std::uint64_t current, std::uint64_t wanted) const;
};

// "ERR invalid expire time in 'set' command"
std::string invalid_expire_time(std::string_view command);

}
