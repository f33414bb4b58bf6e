#include "fuzz/mutator.h"

#include <glob.h>

#include <algorithm>
#include <span>

#include "config/text_file.h"
#include "fuzz/input.h"

extern "C" std::size_t LLVMFuzzerMutate(char* bytes, std::size_t size, std::size_t size_max);

namespace starling::fuzz {
namespace {

constexpr std::string_view between_words = " ,()\n";

std::string with_other_bytes(std::string_view text) {
  auto bytes = std::string{text} + std::string(16, ' ');
  bytes.resize(LLVMFuzzerMutate(bytes.data(), text.size(), bytes.size()));
  return bytes;
}

}

Mutator::Mutator(const std::string& seed_folder) {
  glob_t files{};
  glob((seed_folder + "/*").c_str(), 0, nullptr, &files);
  for (const char* path : std::span{files.gl_pathv, files.gl_pathc}) {
    dictionary_ += config::read_file(path, 1 << 20, config::Privacy::any).value();
  }
  globfree(&files);
}

std::string Mutator::mutate(std::string input, std::uint64_t seed) {
  random_ = core::Prng{seed};
  for (auto left = 1 + random_.below(4); left > 0; --left) change(input);
  return input;
}

void Mutator::change(std::string& input) {
  const auto replace = [&](std::string_view part, const std::string& by) {
    input.replace(static_cast<std::size_t>(part.data() - input.data()), part.size(), by);
  };
  const std::string other_line{any_run(random_.chance(1, 2) ? input : dictionary_, "\n")};
  const std::string other_word{any_run(other_line, between_words)};
  const auto line = any_run(input, "\n");
  const auto word = any_run(line, between_words);
  const auto percent = random_.below(100);
  if (percent < 20) return replace(line.substr(0, 0), other_line + "\n");
  if (percent < 35) return replace({line.data(), line.size() + 1}, "");
  if (percent < 52) return replace(word, other_word);
  if (percent < 57)
    return replace(word.substr(0, 0), other_word + (line.contains(',') ? ", " : " "));
  if (percent < 60) return replace(word, "");
  if (percent < 68) return replace(word, with_other_bytes(word));
  if (percent < 71) return replace(input, with_other_bytes(input));
  constexpr std::string_view digits = "0123456789";
  const auto digit = line.find_first_of(digits, random_.below(line.size() + 1));
  if (digit == std::string_view::npos) return replace(word, any_number(word));
  const auto begin = line.find_last_not_of(digits, digit) + 1;
  const auto number = line.substr(begin, line.find_first_not_of(digits, digit) - begin);
  replace(number, any_number(number));
}

std::string_view Mutator::any_run(std::string_view text, std::string_view separators) {
  std::string_view run = text.substr(0, 0);
  std::uint64_t runs = 0;
  for (auto begin = text.find_first_not_of(separators); begin < text.size();) {
    const auto end = text.find_first_of(separators, begin);
    if (random_.chance(1, ++runs)) run = text.substr(begin, end - begin);
    begin = text.find_first_not_of(separators, end);
  }
  return run;
}

std::string Mutator::any_number(std::string_view near) {
  constexpr const char* odd[] = {"-1",     "0",   "0.1",  "1e308", "-1e308",
                                 "1e-320", "inf", "-inf", "1e18"};
  constexpr int widths[] = {7, 8, 16, 31, 32, 48, 53, 63, 63};
  const auto beside = [this](std::uint64_t number) {
    return std::to_string(number + random_.below(3) - 1);
  };
  const auto percent = random_.below(100);
  if (percent < 35) return std::to_string(random_.below(32));
  if (percent < 50) return beside(number_in(near));
  if (percent < 65) return odd[random_.below(std::size(odd))];
  if (percent < 75) return std::to_string(random_.next() >> random_.below(64));
  const auto power = std::uint64_t{1} << widths[random_.below(std::size(widths))];
  return (percent < 82 ? "-" : "") + beside(power);
}

}
