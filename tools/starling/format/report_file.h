#pragma once
// The file of `starling report`: a text or a page for people, and behind it the lines that the node
// has signed. The text is made from these lines alone, so a reader can make it again and see
// whether a single byte was changed. Pure.

#include <cstdint>
#include <string>
#include <string_view>

#include "tools/starling/format/trouble.h"

namespace starling::cli {

enum class ReportFormat : std::uint8_t { text, json, html };

struct SignedReport {
  std::string data;       // A line of JSON.
  std::string signature;  // Another one; empty: the node has no key.
};

// The lines in a reply or in a file, whatever stands around them.
Outcome<SignedReport> find_report(std::string_view text);
std::string report_file(const SignedReport& report, ReportFormat format);

// Fails if a byte of the file was changed. Returns the hash of the signer's public key, in
// hexadecimal digits.
Outcome<std::string> verify_report(std::string_view file);

}
