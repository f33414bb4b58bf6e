#include "transport/sealed_channels.h"

#include <chrono>
#include <utility>

#include "core/assert.h"
#include "core/little_endian.h"

namespace starling::transport {
namespace {

constexpr core::Duration accepted_after_change = std::chrono::minutes{1};

}

bool SealedChannels::ReplayWindow::is_new(std::uint64_t number) const {
  if (number > newest_) return true;
  const auto age = newest_ - number;
  return age < 64 && (seen_ >> age & 1) == 0;
}

void SealedChannels::ReplayWindow::note(std::uint64_t number) {
  if (number > newest_) {
    const auto step = number - newest_;
    seen_ = step < 64 ? seen_ << step : 0;
    newest_ = number;
  }
  seen_ |= std::uint64_t{1} << (newest_ - number);
}

void SealedChannels::open(core::NodeId peer, const core::Bytes& key, core::BytesView secret,
                          bool has_dialled, core::Instant now) {
  STARLING_ASSERT(secret.size() == secret_bytes);
  if (const auto old = outgoing_.find(peer); old != outgoing_.end() && old->second.key != key) {
    close(peer);
  }
  auto ours = secret.substr(0, secret_bytes / 2);
  auto theirs = secret.substr(secret_bytes / 2);
  if (!has_dialled) std::swap(ours, theirs);
  std::erase_if(incoming_, [&](auto& entry) {
    auto& [id, channel] = entry;
    if (channel.peer == peer && !channel.until) channel.until = now + accepted_after_change;
    return channel.until && now >= *channel.until;
  });
  using identity::DatagramCipher;
  outgoing_.insert_or_assign(
      peer, Outgoing{key, core::Bytes{ours.substr(0, id_bytes)},
                     DatagramCipher{ours.substr(id_bytes), DatagramCipher::Use::seal}});
  incoming_.insert_or_assign(
      core::Bytes{theirs.substr(0, id_bytes)},
      Incoming{peer, DatagramCipher{theirs.substr(id_bytes), DatagramCipher::Use::open}});
}

void SealedChannels::close(core::NodeId peer) {
  outgoing_.erase(peer);
  std::erase_if(incoming_, [&](const auto& entry) { return entry.second.peer == peer; });
}

std::optional<core::Bytes> SealedChannels::seal(core::NodeId peer, core::BytesView plain) {
  const auto found = outgoing_.find(peer);
  if (found == outgoing_.end()) return std::nullopt;
  auto& channel = found->second;
  auto head = channel.id;
  core::append_little_endian(head, ++channel.number, number_bytes);
  return head + channel.cipher.seal(channel.number, head, plain);
}

core::Result<SealedChannels::Opened> SealedChannels::unseal(core::BytesView sealed,
                                                            core::Instant now) {
  if (sealed.size() < added_bytes) {
    return core::fail(core::Errc::malformed, "the datagram is too short");
  }
  const auto found = incoming_.find(core::Bytes{sealed.substr(0, id_bytes)});
  if (found == incoming_.end() || (found->second.until && now >= *found->second.until)) {
    return core::fail(core::Errc::foreign, "the datagram belongs to an unknown channel");
  }
  auto& channel = found->second;
  const auto head = sealed.substr(0, id_bytes + number_bytes);
  const auto number = core::from_little_endian(head.substr(id_bytes));
  if (!channel.window.is_new(number))
    return core::fail(core::Errc::malformed, "the datagram was replayed");
  auto plain = channel.cipher.open(number, head, sealed.substr(head.size()));
  if (!plain) return core::fail(core::Errc::malformed, "the datagram was altered in transit");
  channel.window.note(number);
  return Opened{channel.peer, *std::move(plain)};
}

}
