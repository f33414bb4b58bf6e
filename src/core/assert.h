#pragma once
// Assertions catch bugs in this program, and are enabled in every build. Never assert on input from
// outside the process; return a Result instead.

namespace starling::core {

[[noreturn]] void assertion_failed(const char* condition, const char* file, int line);

}

#define STARLING_ASSERT(condition)    \
  ((condition) ? static_cast<void>(0) \
               : ::starling::core::assertion_failed(#condition, __FILE__, __LINE__))
