#include "app/data_dir/tar_reader.h"

#include <poll.h>
#include <tar.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <string_view>
#include <system_error>

#include "text/numbers.h"

namespace starling::app {
namespace {

constexpr std::size_t tar_block_bytes = 512;
constexpr std::size_t tar_part_bytes = 64 * 1024;
constexpr std::size_t tar_tail_bytes_max = 4 * 1024 * 1024;  // tar pads to 10 KiB by default.
constexpr std::size_t tar_entries_max = 250'000;             // A store of several TB.
// A lost connection does not always close the pipe.
constexpr int tar_timeout_ms = 10 * 60 * 1000;
constexpr char pax_header_type = 'x';

struct TarHeader {
  char type;
  TarReader::File file;
};

std::unexpected<core::Error> bad_tar(const std::string& why) {
  return core::fail(core::Errc::malformed, why);
}

bool is_padding(std::string_view bytes) { return bytes.find_first_not_of('\0') == bytes.npos; }

std::optional<std::uint64_t> parse_octal(std::string_view field) {
  while (field.starts_with(' ')) field.remove_prefix(1);
  while (field.ends_with(' ') || field.ends_with('\0')) field.remove_suffix(1);
  return text::parse_number(field, 8);
}

// <tar.h> lists the offsets of the fields.
core::Result<TarHeader> parse_tar_header(std::string block) {
  const auto text = [&](std::size_t offset, std::size_t bytes) {
    return std::string{block.substr(offset, bytes).c_str()};
  };
  const auto checksum = parse_octal(block.substr(148, 8));
  std::uint64_t sum = 0;
  for (const char byte : block.replace(148, 8, 8, ' ')) sum += static_cast<unsigned char>(byte);
  if (checksum != sum) return bad_tar("it is damaged, compressed, or not a tar archive");

  const auto prefix = text(257, TMAGLEN) == TMAGIC ? text(345, 155) : "";
  auto name = (prefix.empty() ? "" : prefix + "/") + text(0, 100);
  std::ranges::replace_if(name, [](char byte) { return byte < ' ' || byte > '~'; }, '?');
  if (name.starts_with('/') || ("/" + name + "/").contains("/../"))
    return bad_tar("the path " + name + " points outside the archive");
  const auto bytes = parse_octal(block.substr(124, 12));
  if (!bytes) return bad_tar(name + " has an invalid size");
  return TarHeader{block[156], {std::filesystem::path{name}.lexically_normal(), *bytes}};
}

}

core::Result<std::optional<TarReader::File>> TarReader::next() {
  while (++entries_ <= tar_entries_max) {
    STARLING_TRY(finish_entry());
    const auto block = STARLING_TRY(read_exactly(tar_block_bytes));
    if (is_padding(block)) {
      STARLING_TRY(finish_archive());
      return std::nullopt;
    }
    const auto header = STARLING_TRY(parse_tar_header(block));
    const auto& [type, file] = header;
    unread_bytes_ = file.bytes;
    if (type == REGTYPE || type == AREGTYPE) return file;
    if (type == pax_header_type) {
      STARLING_TRY(check_extended_header());
    } else if (type != DIRTYPE || file.bytes != 0) {
      return bad_tar(file.path.string() + " is not a regular file with a short name");
    }
  }
  return bad_tar("it has too many entries");
}

core::Result<std::string> TarReader::read() {
  const auto bytes = std::min<std::uint64_t>(unread_bytes_, tar_part_bytes);
  unread_bytes_ -= bytes;
  return read_exactly(bytes);
}

// Times and attributes can be ignored. With another name or size, tar would extract other files.
core::Result<void> TarReader::check_extended_header() {
  if (unread_bytes_ > tar_part_bytes) return bad_tar("an extended header is too large");
  const auto records = STARLING_TRY(read());
  for (const auto* keyword : {" path=", " size=", " GNU.sparse."}) {
    if (records.contains(keyword))
      return bad_tar("it has an extended name or size. Create it with: tar -c -C DIR .");
  }
  return {};
}

core::Result<void> TarReader::finish_entry() {
  while (unread_bytes_ > 0) {
    STARLING_TRY(read());
  }
  const auto padding =
      STARLING_TRY(read_exactly((tar_block_bytes - offset_ % tar_block_bytes) % tar_block_bytes));
  if (!is_padding(padding)) return bad_tar("it is damaged before byte " + std::to_string(offset_));
  return {};
}

core::Result<void> TarReader::finish_archive() {
  auto tail = read_exactly(tar_block_bytes);
  const auto limit = offset_ + tar_tail_bytes_max;
  for (; tail && !tail->empty(); tail = read_up_to(tar_part_bytes)) {
    if (!is_padding(*tail) || offset_ > limit)
      return bad_tar("it is damaged, or other data follows it");
  }
  if (!tail) return std::unexpected(tail.error());
  return {};
}

core::Result<std::string> TarReader::read_exactly(std::size_t bytes) {
  auto taken = read_up_to(bytes);
  if (!taken || taken->size() == bytes) return taken;
  if (offset_ == 0) return bad_tar("the input is empty");
  return bad_tar("it is truncated after " + std::to_string(offset_) + " bytes");
}

// Returns less only at the end of the input.
core::Result<std::string> TarReader::read_up_to(std::size_t bytes) {
  std::string taken(bytes, '\0');
  std::size_t filled = 0;
  while (filled < bytes) {
    pollfd input{.fd = descriptor_, .events = POLLIN, .revents = 0};
    if (::poll(&input, 1, tar_timeout_ms) == 0)
      return core::fail(core::Errc::io, "no input received for 10 minutes");
    const auto size = ::read(descriptor_, taken.data() + filled, bytes - filled);
    if (size == 0) break;
    if (size > 0) {
      filled += static_cast<std::size_t>(size);
    } else if (errno != EINTR && errno != EAGAIN) {
      return core::fail(core::Errc::io, std::generic_category().message(errno));
    }
  }
  offset_ += filled;
  taken.resize(filled);
  return taken;
}

}
