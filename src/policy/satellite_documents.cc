#include "policy/satellite_documents.h"

#include <fmt/core.h>

#include <algorithm>
#include <functional>
#include <utility>

#include "core/limits.h"
#include "core/little_endian.h"
#include "policy/decision.h"
#include "satellite/admission.h"
#include "satellite/limits.h"

namespace starling::policy {
namespace {

constexpr std::string_view placeholder = "{name}";
constexpr std::string_view name_characters = "abcdefghijklmnopqrstuvwxyz0123456789-";
constexpr std::size_t reported_release_bytes_max = 64;

core::Bytes with_name(core::Bytes prefix, std::string_view name) {
  for (auto at = prefix.find(placeholder); at != prefix.npos; at = prefix.find(placeholder, at))
    prefix.replace(at, placeholder.size(), name);
  return prefix;
}

// Without a separator, s1 could read the keys of s17.
bool has_separators(core::BytesView prefix) {
  for (auto at = prefix.find(placeholder); at != prefix.npos; at = prefix.find(placeholder)) {
    prefix.remove_prefix(at + placeholder.size());
    if (prefix.empty() || prefix.starts_with(placeholder)) return false;
    if (name_characters.contains(prefix.front())) return false;
  }
  return true;
}

// A host with a shared invitation chooses its name. With "{name}:" it could read any keys.
bool has_namespace(core::BytesView prefix) {
  const auto at = prefix.find(placeholder);
  if (at == prefix.npos) return true;
  return at > 0 && (prefix[at - 1] == '-' || !name_characters.contains(prefix[at - 1]));
}

// Whether one prefix can begin with the other, for the same or for different satellites. Requires
// has_separators(), so a name extends exactly to the next separator.
bool may_overlap(core::BytesView one, core::BytesView other) {
  while (!one.empty() && !other.empty()) {
    if (other.starts_with(placeholder)) std::swap(one, other);
    if (!one.starts_with(placeholder)) {
      if (one.front() != other.front()) return false;
      one.remove_prefix(1);
      other.remove_prefix(1);
      continue;
    }
    auto name_bytes = std::min(other.find_first_not_of(name_characters), other.size());
    if (other.substr(name_bytes).starts_with(placeholder)) name_bytes += placeholder.size();
    if (name_bytes == 0) return false;
    one.remove_prefix(placeholder.size());
    other.remove_prefix(name_bytes);
  }
  return true;
}

// A prefix or a stream, as an operator has typed it and as the rules above need it.
struct Pattern {
  core::BytesView typed;
  core::Bytes prefix;
};

// A stream is like a prefix that ends with a byte that no other one has.
std::vector<Pattern> patterns_of(const ScopeDocument& scope) {
  std::vector<Pattern> patterns;
  for (const auto& prefix : scope.read) patterns.push_back({prefix, prefix});
  for (const auto& prefix : scope.write) patterns.push_back({prefix, prefix});
  for (const auto& stream : scope.send) patterns.push_back({stream, stream + '\0'});
  return patterns;
}

std::vector<core::Bytes> filled_in(std::vector<core::Bytes> patterns, std::string_view name) {
  for (auto& pattern : patterns) pattern = with_name(std::move(pattern), name);
  std::ranges::sort(patterns);
  return patterns;
}

// What every key of the pattern begins with.
core::BytesView head_of(core::BytesView pattern) {
  return pattern.substr(0, pattern.find(placeholder));
}

// The name that the key has in the place of the pattern's first "{name}", if it fits the pattern.
std::string_view name_in(core::BytesView key, core::BytesView pattern) {
  const auto head = head_of(pattern);
  if (!key.starts_with(head)) return {};
  const auto rest = key.substr(head.size(), satellite::limits::name_bytes_max + 1);
  return rest.substr(0, rest.find_first_not_of(name_characters));
}

std::vector<core::Bytes> unpacked(core::BytesView bytes) {
  const auto parts = unpack(bytes);
  return {parts.begin(), parts.end()};
}

}

bool ScopeDocument::uses_names() const {
  return std::ranges::any_of(patterns_of(*this),
                             [](const auto& one) { return one.typed.contains(placeholder); });
}

satellite::Scope ScopeDocument::scope_of(std::string_view satellite, core::Hlc version) const {
  return {.name = name,
          .version = version,
          .database = database,
          .read = filled_in(read, satellite),
          .local_databases = local_databases,
          .send = filled_in(send, satellite),
          .keep_ms = keep_ms,
          .bytes_per_day = bytes_per_day,
          .write = filled_in(write, satellite)};
}

std::string_view ScopeDocument::writer_of(core::BytesView key) const {
  for (const auto& prefix : write) {
    const auto writer = name_in(key, prefix);
    if (key.starts_with(with_name(prefix, writer))) return writer;
  }
  return {};
}

bool ScopeDocument::sends_to(core::BytesView key) const {
  return std::ranges::any_of(
      send, [key](const auto& stream) { return key == with_name(stream, name_in(key, stream)); });
}

bool ScopeDocument::may_send_into(const core::Range& range) const {
  return std::ranges::any_of(send, [&](const auto& stream) {
    const auto keys = stream.contains(placeholder)
                          ? core::range_of_prefix(head_of(stream), database)
                          : core::range_beginning(core::encode_key(stream, database));
    return keys.begin < range.end && range.begin < keys.end;
  });
}

core::Result<void> check(const ScopeDocument& scope) {
  namespace limits = satellite::limits;
  const auto refuse = [](std::string why) {
    return core::fail(core::Errc::malformed, std::move(why));
  };
  const auto patterns = patterns_of(scope);
  if (patterns.empty() || patterns.size() > limits::prefixes_max)
    return refuse(
        fmt::format("a scope must have 1 to {} prefixes and streams", limits::prefixes_max));
  if (scope.addresses.empty() || scope.addresses.size() > satellite::addresses_max)
    return refuse(fmt::format("a scope must have 1 to {} upstreams", satellite::addresses_max));
  for (const auto& address : scope.addresses) {
    if (address.size() > core::limits::address_bytes_max)
      return refuse("the address of an upstream is too long");
  }
  for (const auto& prefix : scope.write) {
    if (prefix.contains(placeholder)) continue;
    return refuse(
        fmt::format("the write prefix '{}' needs {{name}}, because only one satellite can own a "
                    "key; for example, 'stock:{{name}}:'",
                    prefix));
  }
  if (!scope.write.empty() && scope.forget_after_ms != 0)
    return refuse(
        "--write cannot be combined with --forget-after; hosts without a disk can use --send");
  for (auto one = patterns.begin(); one != patterns.end(); ++one) {
    const auto& [typed, prefix] = *one;
    if (typed.size() > limits::prefix_bytes_max)
      return refuse(
          fmt::format("a prefix or stream may have at most {} bytes", limits::prefix_bytes_max));
    if (!has_namespace(prefix)) {
      return refuse(fmt::format(
          "in '{}', a host could reach unrelated keys by choosing its name; put {{name}} behind a "
          "prefix that you use only for satellites, as in 'to:{{name}}:'",
          typed));
    }
    if (!has_separators(prefix)) {
      return refuse(fmt::format(
          "in '{}', {{name}} must be followed by a separator such as ':'; otherwise s1 could read "
          "the keys of s17",
          typed));
    }
    const auto other = std::find_if(patterns.begin(), one, [&](const Pattern& earlier) {
      return may_overlap(prefix, earlier.prefix);
    });
    if (other != one) {
      return refuse(fmt::format("'{}' and '{}' can match the same key; remove or rename one",
                                other->typed, typed));
    }
  }
  return satellite::check(scope.scope_of(std::string(limits::name_bytes_max, 'a'), {}));
}

core::Result<void> check_disjoint(const ScopeDocument& scope, const ScopeDocument& other) {
  if (scope.database != other.database) return {};
  for (const auto& [owner, writer] : {std::pair{&scope, &other}, std::pair{&other, &scope}}) {
    const ScopeDocument written{.name = writer->name, .send = writer->send, .write = writer->write};
    for (const auto& owned : owner->write) {
      for (const auto& [typed, prefix] : patterns_of(written)) {
        if (prefix == owned || !may_overlap(owned, prefix)) continue;
        return core::fail(
            core::Errc::malformed,
            fmt::format(
                "'{}' of the scope {} and '{}' of the scope {} can match the same key; rename one",
                owned, owner->name, typed, writer->name));
      }
    }
  }
  return {};
}

// ---- encoding -----------------------------------------------------------------------------------

SatelliteDocument to_document(const ScopeDocument& scope) {
  using core::little_endian;
  const auto& [name, database, read, local_databases, addresses, forget_after_ms, send, keep_ms,
               bytes_per_day, write] = scope;
  return {"scope/" + name,
          pack({little_endian(database), pack(read), little_endian(local_databases.to_ullong()),
                pack(addresses), little_endian(forget_after_ms), pack(send), little_endian(keep_ms),
                little_endian(bytes_per_day), pack(write)})};
}

std::optional<ScopeDocument> decode_scope(std::string_view id, core::BytesView value) {
  PartReader in{value};
  const ScopeDocument scope{.name = std::string{id},
                            .database = static_cast<core::Space>(in.number()),
                            .read = unpacked(in.view()),
                            .local_databases = in.number(),
                            .addresses = unpacked(in.view()),
                            .forget_after_ms = in.number(),
                            .send = unpacked(in.view()),
                            .keep_ms = in.number(),
                            .bytes_per_day = in.number(),
                            .write = unpacked(in.view())};
  return check(scope) ? std::optional{scope} : std::nullopt;
}

SatelliteDocument to_document(const InvitationDocument& invitation) {
  using core::little_endian;
  const auto& [id, key, answer_key, seed, scope, name, generation, until_ms, is_revoked, era] =
      invitation;
  return {"invitation/" + core::to_hex(id),
          pack({key, answer_key, seed, scope, name, little_endian(generation),
                little_endian(until_ms), is_revoked ? "1" : "", little_endian(era.cluster.value),
                little_endian(era.expulsions), little_endian(era.digest)}),
          until_ms == 0 ? 0 : until_ms + refusal_kept_ms};
}

std::optional<InvitationDocument> decode_invitation(std::string_view id, core::BytesView value) {
  PartReader in{value};
  const InvitationDocument invitation{
      .id = core::from_hex(id).value_or(0),
      .key = in.bytes(),
      .answer_key = in.bytes(),
      .seed = in.bytes(),
      .scope = in.bytes(),
      .name = in.bytes(),
      .generation = in.number(),
      .until_ms = in.number(),
      .is_revoked = !in.view().empty(),
      .era = {.cluster = {in.number()}, .expulsions = in.number(), .digest = in.number()}};
  if (invitation.seed.size() != satellite::secret_bytes) return std::nullopt;
  return satellite::is_name(invitation.scope) ? std::optional{invitation} : std::nullopt;
}

SatelliteDocument to_document(const HostDocument& host) {
  using core::little_endian;
  const auto& [key, name, generation, admitted_ms, invitation, scope, secret, expiry_ms,
               invitations] = host;
  return {"host/" + key,
          pack({name, little_endian(generation), little_endian(admitted_ms),
                little_endian(invitation), scope, secret, pack(invitations)}),
          expiry_ms};
}

std::optional<HostDocument> decode_host(std::string_view id, const SatelliteDocument& document) {
  PartReader in{document.value};
  HostDocument host{.key = std::string{id},
                    .name = in.bytes(),
                    .generation = in.number(),
                    .admitted_ms = in.number(),
                    .invitation = in.number(),
                    .scope = in.bytes(),
                    .secret = in.bytes(),
                    .expiry_ms = document.expiry_ms,
                    .invitations = unpacked(in.view())};
  if (host.invitations.empty()) host.invitations.push_back(core::to_hex(host.invitation));
  if (host.secret.size() != satellite::secret_bytes) return std::nullopt;
  if (!satellite::is_name(host.name) || !satellite::is_name(host.scope)) return std::nullopt;
  return host;
}

SatelliteDocument to_document(const LinkReport& report, const HostDocument& host) {
  using core::little_endian;
  return {"link/" + host.name,
          pack({little_endian(report.member.value), core::Bytes(1, static_cast<char>(report.state)),
                report.release, little_endian(report.contact_ms)}),
          host.expiry_ms};
}

std::optional<LinkReport> decode_link_report(core::BytesView value) {
  PartReader in{value};
  const LinkReport report{.member = {in.number()},
                          .state = static_cast<SatelliteState>(in.number()),
                          .release = core::Bytes{in.view().substr(0, reported_release_bytes_max)},
                          .contact_ms = in.number()};
  if (!report.member || report.state > SatelliteState::away) return std::nullopt;
  return report;
}

}
