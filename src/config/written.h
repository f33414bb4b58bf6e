#pragma once
// A value as the user wrote it, before it is checked, and where it was written.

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
  list,   // A list of texts.
  other,  // Anything that no setting accepts.
};

struct Written {
  Shape shape = Shape::other;
  std::string text;                // Without quotes; empty for a list.
  std::vector<std::string> items;  // Used for a list only.

  friend bool operator==(const Written&, const Written&) = default;
};

// The environment and flags give text without a type. This reads it in the shape that the setting
// wants, with commas between the items of a list. If that fails, the value has the shape `text`.
Written from_words(Shape wanted, std::string_view words);

// The value as it is written in the configuration file.
std::string to_toml(const Written& value);

enum class Source : std::uint8_t { standard, file, environment, flag };  // A later one overrides.

// A value, the setting that it is for, and where it was written.
struct Assignment {
  std::string section;  // Empty: above the first section of the file.
  std::string key;
  Written value;
  Source source = Source::standard;
  std::string place;  // "default", "starling.toml:12", "STARLING_RESP_ACK", "--resp-ack"
};

}
