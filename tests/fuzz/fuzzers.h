#pragma once
// The fuzzers. Each runs one input, and aborts the process if it finds a fault.

#include <string_view>

namespace starling::fuzz {

void fuzz_archive(std::string_view input);
void fuzz_commands(std::string_view input);
void fuzz_frames(std::string_view input);
void fuzz_lua(std::string_view input);
void fuzz_parts(std::string_view input);
void fuzz_proxy(std::string_view input);
void fuzz_records(std::string_view input);
void fuzz_resp(std::string_view input);
void fuzz_satellites(std::string_view input);
void fuzz_settings(std::string_view input);
void fuzz_stored(std::string_view input);
void fuzz_strangers(std::string_view input);
void fuzz_users(std::string_view input);

// Reports a finding unless `holds`. `promise` says what should have been true.
void expect(bool holds, std::string_view promise, std::string_view detail = {});
// Prints a line if the program runs with --trace.
void trace(std::string_view topic, std::string_view text);

}
