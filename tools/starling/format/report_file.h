#pragma once
// The file of `starling audit report`: a text or a page for people, followed by the lines that the
// node has signed. The text is made from these lines alone, so a reader can make it again and
// detect any change. For that reason, new wording makes older reports fail verification. Pure.

#include <cstdint>
#include <string>
#include <string_view>

#include "tools/starling/format/failure.h"

namespace starling::cli {

enum class ReportFormat : std::uint8_t { text, json, html };

struct SignedReport {
  std::string data;       // A line of JSON.
  std::string signature;  // A second line of JSON; empty: the node has no key.
};

// Extracts the signed lines from a reply or a file.
Outcome<SignedReport> find_report(std::string_view text);
std::string report_file(const SignedReport& report, ReportFormat format);

// Fails if a byte of the file was changed. Returns the hash of the signer's public key, in
// hexadecimal digits.
Outcome<std::string> verify_report(std::string_view file);

}
