#pragma once
// An unvalidated value as the user wrote it, together with its source.

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace starling::config {

enum class Shape : std::uint8_t {
  text,
  number,    // A whole number.
  fraction,  // Another number.
  boolean,
  list,   // A list of strings.
  other,  // Anything that no setting accepts.
};

struct Written {
  Shape shape = Shape::other;
  std::string text;                // Without quotes; empty for a list.
  std::vector<std::string> items;  // Used for a list only.

  friend bool operator==(const Written&, const Written&) = default;
};

// Parses the untyped text of an environment variable or flag as the `wanted` shape. List items are
// separated by commas. If the text does not fit that shape, the result has the shape `text`.
Written from_words(Shape wanted, std::string_view words);

// The value as it is written in the configuration file.
std::string to_toml(const Written& value);

enum class Source : std::uint8_t { standard, file, environment, flag };  // A later one overrides.

// A value, the setting that it is for, and where it was written.
struct Assignment {
  std::string section;  // Empty for top-level settings.
  std::string key;
  Written value;
  Source source = Source::standard;
  std::string location;  // "default", "starling.toml:12", "STARLING_RESP_ACK", "--resp-ack"
};

}
