#include "identity/invitation.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "core/byte_reader.h"
#include "core/little_endian.h"
#include "text/encoding.h"
#include "text/words.h"

namespace starling::identity {
namespace {

using core::Errc;
using core::fail;

constexpr std::string_view line_head = "s1";  // Also keeps a line from beginning with "-".
constexpr std::size_t cluster_bytes = 8;
constexpr std::size_t checksum_bytes = 4;
// Of a pass: random number, end in milliseconds, number of uses; then the code that proves them.
constexpr std::size_t terms_bytes = 8 + 6 + 2;
constexpr std::size_t code_bytes = 16;
constexpr std::size_t pass_bytes = terms_bytes + code_bytes;
constexpr std::size_t line_bytes_max = 4096;  // Room for eight of the longest addresses.
constexpr std::string_view letters =
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

// base64url without padding (RFC 4648, 5).
std::string to_letters(core::BytesView bytes) {
  auto text = text::to_base64(bytes);
  text.resize(text.find_last_not_of('=') + 1);
  std::ranges::replace(text, '+', '-');
  std::ranges::replace(text, '/', '_');
  return text;
}

std::optional<core::Bytes> from_letters(std::string_view text) {
  core::Bytes bytes;
  std::uint32_t bits = 0;
  int count = 0;
  for (const char letter : text) {
    const auto value = letters.find(letter);
    if (value == std::string_view::npos) return std::nullopt;
    bits = bits << 6 | static_cast<std::uint32_t>(value);
    count += 6;
    if (count < 8) continue;
    count -= 8;
    bytes.push_back(static_cast<char>(bits >> count & 0xFF));
  }
  if ((bits & ((1U << count) - 1)) != 0) return std::nullopt;  // Another text for the same bytes.
  return bytes;
}

core::Bytes checksum(core::BytesView content, std::string_view addresses) {
  return sha256(core::Bytes{content} + std::string{addresses}).substr(0, checksum_bytes);
}

}

std::string InvitationLine::to_text(std::string_view head) const {
  const auto listed = text::join(addresses, ",");
  return std::string{head} + to_letters(content + checksum(content, listed)) + "@" + listed;
}

std::optional<InvitationLine> InvitationLine::parse(std::string_view line, std::string_view head,
                                                    std::size_t content_bytes) {
  line = core::trimmed(line);
  const auto at = line.find('@');
  if (line.size() > line_bytes_max || !line.starts_with(head) || at == line.npos)
    return std::nullopt;
  const auto code = from_letters(line.substr(head.size(), at - head.size()));
  const auto addresses = line.substr(at + 1);
  if (!code || code->size() != content_bytes + checksum_bytes || addresses.empty())
    return std::nullopt;
  const auto content = code->substr(0, content_bytes);
  if (code->substr(content_bytes) != checksum(content, addresses)) return std::nullopt;
  const auto listed = core::split(addresses, ',');
  return InvitationLine{content, std::vector<std::string>(listed.begin(), listed.end())};
}

std::string to_line(const Invitation& invitation) {
  const auto content =
      core::little_endian(invitation.cluster.value) + invitation.key + invitation.pass;
  return InvitationLine{content, invitation.addresses}.to_text(line_head);
}

core::Result<Invitation> parse_invitation(std::string_view line) {
  auto parsed = InvitationLine::parse(line, line_head, cluster_bytes + key_hash_bytes + pass_bytes);
  if (!parsed) {
    return fail(
        Errc::malformed,
        "the invitation is incomplete or invalid; copy the whole line printed by starling invite");
  }
  core::ByteReader in{parsed->content};
  return Invitation{.cluster = {in.number(cluster_bytes)},
                    .key = core::Bytes{in.bytes(key_hash_bytes)},
                    .pass = core::Bytes{in.bytes(pass_bytes)},
                    .addresses = std::move(parsed->addresses)};
}

// ---- passes -------------------------------------------------------------------------------------

std::uint64_t id_of_pass(core::BytesView pass) {
  return core::from_little_endian(pass.substr(0, 8));
}

Passes::Passes(const NodeKey& key, core::BytesView stored)
    : secret_{key.secret_for("starling/pass/v1")}, key_hash_{key.hash()} {
  if (!stored.starts_with(key_hash_)) return;
  core::ByteReader in{stored.substr(key_hash_.size())};
  while (!in.is_at_end()) {
    auto& entry = entries_[in.number()];
    entry.until = {static_cast<std::int64_t>(in.number())};
    entry.uses_left = static_cast<std::uint16_t>(in.number(2));
    entry.state = static_cast<State>(in.number(1));
    for (auto hosts = in.number(4); hosts > 0 && !in.is_at_end(); --hosts) {
      entry.hosts.insert(in.node_id());
    }
  }
}

core::Bytes Passes::encode() const {
  auto bytes = key_hash_;
  for (const auto& [id, entry] : entries_) {
    bytes += core::little_endian(id);
    bytes += core::little_endian(static_cast<std::uint64_t>(entry.until.ms));
    core::append_little_endian(bytes, entry.uses_left, 2);
    core::append_little_endian(bytes, static_cast<std::uint64_t>(entry.state), 1);
    core::append_little_endian(bytes, entry.hosts.size(), 4);
    for (const auto host : entry.hosts) bytes += core::little_endian(host.value);
  }
  return bytes;
}

core::Bytes Passes::code_of(core::BytesView terms) const {
  return hmac_sha256(secret_, terms).substr(0, code_bytes);
}

core::Bytes Passes::make(std::uint16_t uses, core::WallTime until) {
  auto terms = random_bytes(8);
  core::append_little_endian(terms, static_cast<std::uint64_t>(until.ms), 6);
  core::append_little_endian(terms, uses, 2);
  entries_[id_of_pass(terms)] = {until, uses};
  return terms + code_of(terms);
}

core::Result<void> Passes::use(core::BytesView pass, core::BytesView joiner_key,
                               core::WallTime now) {
  const auto terms = pass.substr(0, terms_bytes);
  // This comparison need not take constant time: every try costs a handshake.
  if (pass.size() != pass_bytes || pass.substr(terms_bytes) != code_of(terms)) {
    return fail(Errc::refused,
                "this member did not create that invitation, or has changed its key since");
  }
  const core::WallTime until{
      static_cast<std::int64_t>(core::from_little_endian(terms.substr(8, 6)))};
  if (until < now) return fail(Errc::refused, "the invitation has expired; create a new one");
  const auto found = entries_.find(id_of_pass(pass));
  if (found == entries_.end() || found->second.state == State::revoked) {
    return fail(Errc::refused, "the invitation was revoked; create a new one");
  }
  auto& entry = found->second;
  if (entry.state != State::open) {
    return fail(Errc::refused,
                "the invitation is no longer valid because a host that used it was expelled; "
                "create a new one");
  }
  const auto joiner = id_of_key(joiner_key);
  if (entry.hosts.contains(joiner)) return {};
  if (entry.uses_left == 0) {
    return fail(Errc::refused, "the invitation has already been used; create a new one");
  }
  --entry.uses_left;
  entry.hosts.insert(joiner);
  return {};
}

bool Passes::revoke(std::uint64_t id) {
  const auto found = entries_.find(id);
  if (found == entries_.end()) return false;
  found->second.state = State::revoked;
  return true;
}

std::vector<std::uint64_t> Passes::end_for(const std::set<core::NodeId>& expelled) {
  const auto is_expelled = [&](core::NodeId host) { return expelled.contains(host); };
  std::vector<std::uint64_t> ended;
  for (auto& [id, entry] : entries_) {
    if (entry.state != State::open || std::ranges::none_of(entry.hosts, is_expelled)) continue;
    entry.state = State::host_expelled;
    ended.push_back(id);
  }
  return ended;
}

void Passes::remove_expired(core::WallTime now,
                            const std::function<bool(core::NodeId)>& is_listed) {
  std::erase_if(entries_, [&](const auto& entry) {
    return entry.second.until < now && std::ranges::all_of(entry.second.hosts, is_listed);
  });
}

}
