#pragma once
// SHA-256 of bytes that come in pieces.

#include <memory>
#include <string>
#include <string_view>

namespace starling::cli {

class Checksum {
 public:
  Checksum();

  void add(std::string_view bytes);
  // Of all bytes so far, as sha256sum prints it. More may be added afterwards.
  std::string text() const;

 private:
  struct Free {
    void operator()(void* context) const;
  };
  std::unique_ptr<void, Free> context_;
};

}
