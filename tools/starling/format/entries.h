#pragma once
// A stream as a series of elements, in the order of the commands that write it. Does no I/O.
//
//            name           value
//   entry    its id         its fields, as netstrings: "4:item,4:4711,"
//   group    group:NAME     "$": it has read the entries before it; "0": none
//   marker   stream         nothing. It is the only element of an empty stream
//
// Entry ids are local to a host, so the commands do not include them.

#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "tools/starling/format/elements.h"

namespace starling::cli {

inline constexpr std::string_view group_prefix = "group:";
inline constexpr const char* stream_marker = "stream";
// The limits of a node.
inline constexpr std::size_t entry_fields_max = 64 * 1024;
inline constexpr std::size_t stream_groups_max = 64;

inline bool is_group(const Element& element) { return element.name.starts_with(group_prefix); }
inline bool is_marker(const Element& element) { return element.name == stream_marker; }
inline bool is_entry(const Element& element) { return !is_group(element) && !is_marker(element); }

// Appends the name or the value of a field.
void add_word(Element& entry, std::string_view word);
// Names and values in turn.
std::vector<std::string> words_of_entry(const Element& entry);
// item=4711 note="two words". Different fields give different texts. Not escaped.
std::string fields_text(const Element& entry);

std::vector<std::string> stream_command(const std::string& key, const Element& element);
// The inverse of stream_command(). Returns none if it could not have produced `words`.
std::optional<Element> stream_element(const std::string& key, std::span<const std::string> words);

}
