#pragma once
// The text form of inputs: lines of words, with quotes and escapes as in redis-cli. Two short forms
// make large inputs: ab*3 is the word ababab, and f#3 are the words f0 f1 f2.

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace starling::fuzz {

// The number at the front of `word`, modulo 2^64; 0 if there is none.
std::uint64_t number_in(std::string_view word);

struct Line {
  std::vector<std::string> words;

  // Empty behind the last word.
  std::string_view operator[](std::size_t index) const {
    return index < words.size() ? std::string_view{words[index]} : "";
  }
  std::uint64_t number(std::size_t index) const { return number_in((*this)[index]); }
  std::string joined(std::size_t from, std::string_view separator = "") const;
  // Applies the pairs OFFSET CHANGE that begin at `from`. A CHANGE is "cut", a number or a text.
  std::string patch(std::string bytes, std::size_t from) const;
  std::string as_command() const;  // In RESP.
};

// Leaves out empty lines and lines with an open quote.
std::vector<Line> lines_of(std::string_view input);

// Reports a finding unless `output` consists of whole RESP replies. Returns their number.
std::size_t count_replies(std::string_view output);

}
