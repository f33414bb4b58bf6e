#include "tools/starling/client/consent.h"

#include <unistd.h>

#include <cstdio>
#include <iostream>

#include "tools/starling/format/output.h"

namespace starling::cli {

Outcome<bool> agreed(bool has_yes, const std::string& question, const std::string& command) {
  if (has_yes) return true;
  if (isatty(STDIN_FILENO) == 0 || isatty(STDERR_FILENO) == 0) {
    return failure("this needs confirmation, but there is no terminal to prompt on; pass --yes",
                   command + " --yes");
  }
  Output::flush();
  std::fprintf(stderr, "%s Type yes to continue: ", question.c_str());
  std::string answer;
  return std::getline(std::cin, answer) && answer == "yes";
}

}
