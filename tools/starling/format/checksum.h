#pragma once
// Computes a SHA-256 incrementally.

#include <memory>
#include <string>
#include <string_view>

struct evp_md_ctx_st;

namespace starling::cli {

class Checksum {
 public:
  Checksum();

  void add(std::string_view bytes);
  // Returns the hash of the bytes so far, in sha256sum format. More can be added afterwards.
  std::string text() const;

 private:
  struct Free {
    void operator()(evp_md_ctx_st* context) const;
  };
  std::unique_ptr<evp_md_ctx_st, Free> context_;
};

}
