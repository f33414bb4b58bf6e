#include "sim/host_keys.h"

#include <filesystem>
#include <fstream>
#include <iterator>

#include "identity/invitation.h"
#include "identity/voucher.h"

namespace starling::sim {
namespace {

namespace fs = std::filesystem;

constexpr auto next_key_name = "node.key.next";
constexpr std::size_t seed_bytes = 32;
constexpr std::int64_t an_hour_ms = 3'600'000;

core::Bytes draw_bytes(core::Prng& prng) {
  core::Bytes bytes(seed_bytes, '\0');
  for (auto& byte : bytes) byte = static_cast<char>(prng.below(256));
  return bytes;
}

core::Bytes draw_key(core::Prng& prng) {
  static const auto head =
      identity::NodeKey::make().value().stored().substr(0, identity::stored_key_bytes - seed_bytes);
  return head + draw_bytes(prng);
}

void write_private(const fs::path& path, core::BytesView bytes) {
  std::ofstream{path} << bytes;
  fs::permissions(path, fs::perms::owner_read);
}

}

HostKeys::HostKeys(core::Prng prng) : prng_{prng} {}

// The daemon draws a key only if this file is missing.
void HostKeys::draw_next() {
  const fs::path path = folder_.file(next_key_name);
  if (!fs::exists(path)) write_private(path, draw_key(prng_));
}

identity::NodeKey HostKeys::next() {
  draw_next();
  return app::next_key(folder_.file("")).value();
}

void HostKeys::recall(ports::Store& store) {
  changing_to_.reset();
  // Put there in case that the daemon would draw them now.
  const bool had_next = fs::exists(folder_.file(next_key_name));
  const auto drawn = next().hash();
  const fs::path secret = folder_.file("cluster.secret");
  if (!fs::exists(secret)) write_private(secret, draw_bytes(prng_));
  const auto make_key = [&] {
    return had_next ? identity::NodeKey::from_stored(draw_key(prng_)).value() : next();
  };
  present_ = app::recall_credentials(store, folder_.file(""), make_key).value();
  // A copy of this directory must draw a key of its own.
  if (!had_next && present_->key.hash() != drawn) fs::remove(folder_.file(next_key_name));
}

void HostKeys::share_secret(const HostKeys& other) {
  write_private(folder_.file("cluster.secret"), other.present().secret);
}

HostKeys::Files HostKeys::files() const {
  Files files;
  for (const auto& entry : fs::directory_iterator{folder_.file("")}) {
    std::ifstream file{entry.path(), std::ios::binary};
    files[entry.path().filename()] = {std::istreambuf_iterator<char>{file}, {}};
  }
  return files;
}

void HostKeys::replace_files(const Files& files) {
  changing_to_.reset();
  for (const auto& entry : fs::directory_iterator{folder_.file("")}) fs::remove(entry.path());
  for (const auto& [name, bytes] : files) write_private(folder_.file(name), bytes);
}

HostKeys::Joined HostKeys::join(const HostKeys& member, const membership::Roster& roster,
                                std::uint64_t token, core::WallTime now) {
  const auto key = next().hash();
  const auto& inviter = member.present();
  identity::Passes passes{inviter.key, {}};
  passes.use(passes.make(1, core::WallTime{now.ms + an_hour_ms}), key, now).value();
  app::keep_next_secret(folder_.file(""), inviter.secret).value();
  // As app::Invitations and app::SecurePeers sign them.
  const identity::VoucherTerms terms{
      .kind = token == 0 ? identity::VoucherKind::invitation : identity::VoucherKind::token,
      .signer = inviter.id,
      .key = key,
      .expulsions = app::expulsions_in(roster),
      .token = token};
  return {
      key,
      {.roster = roster.encode(), .voucher = identity::make_voucher(inviter.key, terms).value()}};
}

const app::Credentials& HostKeys::begin_change() {
  app::discard_next_key(folder_.file(""), *present_).value();
  draw_next();
  changing_to_ = app::prepare_rotation(folder_.file(""), *present_).value();
  return *changing_to_;
}

void HostKeys::end_change() {
  if (!changing_to_) return;
  app::finish_change(folder_.file(""), changing_to_->key.hash()).value();
  present_ = *std::exchange(changing_to_, std::nullopt);
}

}
