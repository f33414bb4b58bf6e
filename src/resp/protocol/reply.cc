#include "resp/protocol/reply.h"

#include <algorithm>
#include <array>
#include <charconv>

#include "resp/protocol/numbers.h"

namespace starling::resp {
namespace {

constexpr std::size_t line_bytes_max = 24;

// Writes a line with a type and a number: at most line_bytes_max. Returns its end.
char* put_line(char* out, char type, std::int64_t number) {
  *out++ = type;
  if (number >= 0 && number < 1000) {  // Most are.
    const auto small = static_cast<unsigned>(number);
    if (small >= 100) *out++ = static_cast<char>('0' + small / 100);
    if (small >= 10) *out++ = static_cast<char>('0' + small / 10 % 10);
    *out++ = static_cast<char>('0' + small % 10);
  } else {
    out = std::to_chars(out, out + line_bytes_max - 3, number).ptr;
  }
  *out++ = '\r';
  *out++ = '\n';
  return out;
}

}

bool Reply::takes(std::size_t bytes) {
  const bool fits = size() <= bytes_max_ && bytes <= bytes_max_ - size();
  if (!fits) is_cut_ = true;
  return fits;
}

[[gnu::flatten]] void Reply::simple(core::BytesView text) {
  if (!takes(text.size())) return;
  const auto before = out_.size();
  out_.resize_and_overwrite(before + text.size() + 3, [&](char* out, std::size_t bytes) {
    out[before] = '+';
    std::ranges::copy(std::array{'\r', '\n'}, std::ranges::copy(text, out + before + 1).out);
    return bytes;
  });
}

void Reply::error(core::BytesView text) {
  if (!takes(text.size())) return;
  out_ += '-';
  for (const char byte : text) out_ += (byte == '\r' || byte == '\n') ? ' ' : byte;
  out_ += "\r\n";
}

void Reply::integer(std::int64_t number) { line(':', number); }

void Reply::number(double value) {
  const auto text = format_double(value);
  if (protocol_ == Protocol::resp2) return bulk(text);
  if (!takes(text.size())) return;
  out_ += ',';
  out_ += text;
  out_ += "\r\n";
}

[[gnu::flatten]] void Reply::bulk(core::BytesView bytes) {
  if (!takes(bytes.size())) return;
  const auto before = out_.size();
  const auto write = [&](char* out, std::size_t) {
    char* end = put_line(out + before, '$', static_cast<std::int64_t>(bytes.size()));
    end = std::ranges::copy(bytes, end).out;
    *end++ = '\r';
    *end++ = '\n';
    return static_cast<std::size_t>(end - out);
  };
  out_.resize_and_overwrite(before + line_bytes_max + bytes.size() + 2, write);
}

void Reply::null() {
  if (takes(0)) out_ += protocol_ == Protocol::resp3 ? "_\r\n" : "$-1\r\n";
}

void Reply::null_array() {
  if (takes(0)) out_ += protocol_ == Protocol::resp3 ? "_\r\n" : "*-1\r\n";
}

void Reply::array(std::size_t count) { head('*', count); }

void Reply::map(std::size_t count) {
  if (protocol_ == Protocol::resp3) return head('%', count);
  head('*', 2 * count);
}

void Reply::set(std::size_t count) { head(protocol_ == Protocol::resp3 ? '~' : '*', count); }

void Reply::verbatim(core::BytesView text) {
  if (protocol_ == Protocol::resp2) return bulk(text);
  if (!takes(text.size())) return;
  head('=', text.size() + 4);
  out_ += "txt:";
  out_ += text;
  out_ += "\r\n";
}

void Reply::head(char type, std::size_t count) { line(type, static_cast<std::int64_t>(count)); }

void Reply::line(char type, std::int64_t number) {
  if (!takes(0)) return;
  std::array<char, line_bytes_max> text;
  out_.append(text.data(), put_line(text.data(), type, number));
}

core::Bytes encoded_error(core::BytesView text) {
  Reply reply{Protocol::resp2};
  reply.error(text);
  return reply.take();
}

}
