#pragma once
// Changes an input by lines, words and numbers, so that most results still parse. The seed corpus
// is its dictionary. Some changes are left to libFuzzer, which changes bytes.

#include <cstdint>
#include <string>
#include <string_view>

#include "core/prng.h"

namespace starling::fuzz {

class Mutator {
 public:
  explicit Mutator(const std::string& seed_folder);

  std::string mutate(std::string input, std::uint64_t seed);

 private:
  void change(std::string& input);
  // A random run of bytes that are no separators; empty if there is none.
  std::string_view any_run(std::string_view text, std::string_view separators);
  std::string any_number(std::string_view near);

  std::string dictionary_;
  core::Prng random_{0};
};

}
