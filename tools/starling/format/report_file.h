#pragma once
// The file written by `starling audit report`: readable text or HTML, followed by the lines that
// the node signed. The text is derived from those lines alone, so a verifier can regenerate it and
// detect any change. As a result, changing the wording makes older reports fail verification. Does
// no I/O.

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
