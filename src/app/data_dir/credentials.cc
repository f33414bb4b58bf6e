#include "app/data_dir/credentials.h"

#include <fcntl.h>
#include <fmt/core.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <optional>
#include <utility>

#include "app/data_dir/identity.h"
#include "app/limits.h"
#include "config/text_file.h"
#include "core/little_endian.h"
#include "resp/limits.h"
#include "store/ballast.h"
#include "store/durable_files.h"

namespace starling::app {
namespace {

namespace fs = std::filesystem;
using IdentityPhase = node::StoredIdentity::Phase;

constexpr auto key_name = "node.key";
constexpr auto next_key_name = "node.key.next";
constexpr auto secret_name = "cluster.secret";
constexpr auto next_secret_name = "cluster.secret.next";
constexpr auto joined_name = "joined-with";
constexpr auto next_joined_name = "joined-with.next";
constexpr auto admission_name = "admission";
constexpr auto next_admission_name = "admission.next";
constexpr auto restored_name = "restored-from";
constexpr auto next_decision_name = "decision.next";
constexpr auto certificate_name = "clients.crt";
constexpr auto certificate_key_name = "clients.key";
constexpr std::size_t file_bytes_max = 3 * core::limits::welcome_bytes_max;  // Two rosters fit.
constexpr std::size_t secret_bytes = 32;
// Begins a secret whose digest key is derived with HKDF. The choice thus travels with the secret,
// and no message or file has to name it. The other 192 bits are random.
constexpr core::BytesView hkdf_mark = "HKDF-v1:";

// None if there is no such file.
core::Result<std::optional<std::uint64_t>> read_id_file(const fs::path& path) {
  const auto text = STARLING_TRY(read_private(path));
  if (!text) return std::nullopt;
  return core::from_hex(*text).value_or(0);
}

core::BytesView word_of(Admission admission) {
  return admission == Admission::confirmed ? "confirmed" : "unconfirmed";
}

core::Result<Admission> read_admission(const fs::path& folder) {
  const auto text = STARLING_TRY(read_private(folder / admission_name));
  const bool is_confirmed = !text || *text == word_of(Admission::confirmed);
  return is_confirmed ? Admission::confirmed : Admission::unconfirmed;
}

core::Result<std::optional<identity::NodeKey>> read_key(const fs::path& path) {
  const auto stored = STARLING_TRY(read_private(path));
  if (!stored) return std::nullopt;
  auto key = identity::NodeKey::from_stored(*stored);
  if (!key) {
    return core::fail(
        core::Errc::bad_setting,
        fmt::format("{} is not a valid node key ({}). Delete it to start under a new id, then run "
                    "starling invite on another member and starling join --keep-data here",
                    path.string(), key.error().detail));
  }
  return std::move(*key);
}

// Returns the error number, or zero.
int write_by_draft(const fs::path& path, core::BytesView bytes) {
  const fs::path draft = path.string() + ".draft";
  const int file = open(draft.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, S_IRUSR | S_IWUSR);
  if (file < 0) return errno;
  errno = ENOSPC;  // A short write sets none.
  const bool is_written =
      write(file, bytes.data(), bytes.size()) == static_cast<ssize_t>(bytes.size()) &&
      fsync(file) == 0 && rename(draft.c_str(), path.c_str()) == 0;
  const int failure = is_written ? 0 : errno;
  close(file);
  return failure;
}

core::Result<void> put_in_place(const fs::path& folder, const char* next, const char* name) {
  std::error_code error;
  if (!fs::exists(folder / next, error)) return {};
  fs::rename(folder / next, folder / name, error);
  if (error) return store::file_error(folder / next, error);
  return store::make_durable(folder);
}

core::Result<identity::NodeKey> make_next_key(const fs::path& folder, const KeyMaker& make_key) {
  auto fresh = STARLING_TRY(make_key());
  STARLING_TRY(write_private(folder / next_key_name, fresh.stored()));
  return fresh;
}

// The next key, for a node that stays in its cluster.
core::Result<identity::NodeKey> key_to_change_to(const fs::path& folder) {
  discard_next_secret(folder);
  return next_key(folder);
}

// Puts a voucher in front of a chain, and drops the oldest ones that do not fit into a hello.
core::Bytes extended_chain(const core::Bytes& voucher, const core::Bytes& chain) {
  return (voucher + chain).substr(0, limits::vouchers_max * identity::voucher_bytes);
}

// Gives the store the id of a new key, for which `old` vouches. Only a store that never had a
// roster founds a cluster; any other enters its own roster.
core::Result<void> assign_new_id(ports::Store& store, const fs::path& folder,
                                 node::StoredIdentity stored,
                                 const std::optional<identity::NodeKey>& old,
                                 const KeyMaker& make_key) {
  const auto roster = STARLING_TRY(read_roster(store));
  const bool is_new = stored.phase == IdentityPhase::fresh && roster.size() == 0;
  // A next key that a join or a rotation has left would give all copies of this disk the same id.
  if (!is_new) {
    STARLING_TRY(make_next_key(folder, make_key));
  }
  const auto fresh = STARLING_TRY(key_to_change_to(folder));
  node::Entry entry{.id = fresh.id(), .key = fresh.hash()};
  // Without free space there, the node starts alone and needs an invitation.
  if (roster.size() < core::limits::roster_members_max) entry.roster = roster;
  // A restored backup, or a store whose key was replaced, must not keep an older key valid.
  if (!old) stored.image = {};
  // Without the old key, the new one signs. That admits nobody, but it names the former id, so that
  // members can tell this node if they have forgotten that id.
  if (stored.id) {
    auto made = STARLING_TRY(identity::make_voucher(
        old ? *old : fresh, {identity::VoucherKind::new_id, stored.id, fresh.hash()}));
    entry.voucher = old ? extended_chain(made, stored.voucher) : made;
  }
  if (is_new) {
    STARLING_TRY(
        write_identity(store, {.phase = IdentityPhase::member, .id = entry.id, .key = entry.key}));
  } else {
    auto facts = STARLING_TRY(node::facts_of_entry(stored, std::move(entry)));
    STARLING_TRY(write_meta(store, std::move(facts)));
  }
  return finish_change(folder, fresh.hash());
}

// `starling node adopt` forgets the members of the backup, and then removes the mark of the
// restore.
core::Result<void> finish_adoption(const ports::Store& store, const std::string& data_dir) {
  const auto roster = read_roster(store);
  if (!roster || roster->size() != 1) return {};
  return set_restored_from(data_dir, std::nullopt);
}

// A node that has its key once had the secret, too.
core::Result<core::Bytes> recall_secret(const ports::Store& store, const fs::path& folder,
                                        bool may_be_missing) {
  auto known = STARLING_TRY(read_private(folder / secret_name));
  // A power cut can leave a file of zeros.
  const bool is_whole = known && known->size() == secret_bytes &&
                        std::ranges::any_of(*known, [](char byte) { return byte != '\0'; });
  if (is_whole) return std::move(*known);
  if (known || !may_be_missing) {
    return core::fail(core::Errc::bad_setting,
                      (folder / secret_name).string() +
                          " does not contain a 32-byte cluster secret; copy the file from another "
                          "member's data directory");
  }
  auto secret = identity::random_bytes(secret_bytes);
  // The members of a restored cluster may still run release 0.4, which does not know the mark.
  const auto roster = STARLING_TRY(read_roster(store));
  if (roster.size() <= 1 || roster.is_upgraded()) secret.replace(0, hkdf_mark.size(), hkdf_mark);
  STARLING_TRY(write_private(folder / secret_name, secret));
  return secret;
}

}

merkle::DigestKey digest_key_of(core::BytesView secret) {
  if (!secret.starts_with(hkdf_mark)) return merkle::DigestKey{secret};
  // HKDF-Expand of RFC 5869. A random secret needs no extraction.
  core::Bytes key;
  core::Bytes block;
  for (char counter = 1; key.size() < merkle::DigestKey::bytes; ++counter) {
    block = identity::hmac_sha256(secret, block + "starling/digest-key/v1" + counter);
    key += block;
  }
  return merkle::DigestKey::from_stored(key);
}

identity::KnownExpulsions expulsions_in(const membership::Roster& roster) {
  const auto count = roster.expulsion_count();
  auto bytes = core::little_endian(count);
  for (const auto& [id, by, mark] : roster.expulsions()) {
    for (const auto number : {id.value, by.value, mark}) bytes += core::little_endian(number);
  }
  // The lowest bit keeps it apart from zero.
  return {.count = count, .digest = core::little_endian_at(identity::sha256(bytes), 0) | 1U};
}

core::Result<std::optional<core::Bytes>> read_private(const fs::path& path) {
  std::error_code error;
  if (!fs::exists(path, error) && !error) return std::nullopt;
  return STARLING_TRY(config::read_file(path, file_bytes_max, config::Privacy::closed_to_others));
}

// A full node must be able to rejoin, and the store leaves no byte free until its ballast is whole.
core::Result<void> write_private(const fs::path& path, core::BytesView bytes) {
  constexpr int loans_max = 16;  // Others may take the space first, and so may the ballast.
  const store::Ballast ballast{path.parent_path().string()};
  int failure = write_by_draft(path, bytes);
  for (int loan = 0; store::is_disk_full(failure) && loan < loans_max; ++loan) {
    const bool has_lent_for_file = ballast.lend_for_new_file();
    const bool has_lent_for_content = ballast.lend(bytes.size());
    if (!has_lent_for_file && !has_lent_for_content) break;
    failure = write_by_draft(path, bytes);
  }
  if (failure == 0) return store::make_durable(path.parent_path());
  return store::file_error(path, {failure, std::generic_category()});
}

core::Result<void> set_restored_from(const std::string& data_dir,
                                     std::optional<core::ClusterId> cluster) {
  const auto path = fs::path{data_dir} / restored_name;
  if (cluster) return write_private(path, core::to_hex(cluster->value));
  std::error_code error;
  if (fs::remove(path, error)) return store::make_durable(data_dir);
  if (error) return store::file_error(path, error);
  return {};
}

core::Bytes hash_of_key_file(const std::string& data_dir) {
  const auto key = read_key(fs::path{data_dir} / key_name);
  return key && *key ? (*key)->hash() : core::Bytes{};
}

// The store has this key hash. If it is that of the next key, a change was interrupted, or has just
// ended.
core::Result<void> finish_change(const std::string& data_dir, core::BytesView key) {
  const fs::path folder{data_dir};
  const auto next = read_key(folder / next_key_name);
  if (!next || !*next || (*next)->hash() != key) return {};  // A damaged one is replaced later.
  if (std::error_code error; fs::exists(folder / next_secret_name, error)) {  // It has joined.
    STARLING_TRY(set_restored_from(data_dir, std::nullopt));
    STARLING_TRY(put_in_place(folder, next_joined_name, joined_name));
    STARLING_TRY(put_in_place(folder, next_admission_name, admission_name));
  }
  // The key last: until then the change can be repeated.
  STARLING_TRY(put_in_place(folder, next_secret_name, secret_name));
  return put_in_place(folder, next_key_name, key_name);
}

core::Result<Credentials> recall_credentials(ports::Store& store, const std::string& data_dir,
                                             const KeyMaker& make_key) {
  const fs::path folder{data_dir};
  auto stored = STARLING_TRY(read_identity(store));
  STARLING_TRY(finish_change(data_dir, stored.key));
  auto key = STARLING_TRY(read_key(folder / key_name));
  if (key && key->hash() != stored.key) key.reset();  // It belongs to another store.
  const bool has_key = key.has_value();
  if (!has_key || stored.phase == IdentityPhase::retired) {
    STARLING_TRY(assign_new_id(store, folder, stored, key, make_key));
    key = STARLING_TRY(read_key(folder / key_name));
    stored = STARLING_TRY(read_identity(store));
  }
  // This disk may be one of many from an image, which must not all join under one key.
  const bool is_bound =
      read_id_file(folder / next_joined_name).value_or(std::nullopt).value_or(0) != 0;
  if (std::error_code error; !is_bound && !fs::exists(folder / next_secret_name, error))
    fs::remove(folder / next_key_name, error);
  auto secret = STARLING_TRY(recall_secret(store, folder, !has_key));
  const auto invitation = STARLING_TRY(read_id_file(folder / joined_name));
  STARLING_TRY(finish_adoption(store, data_dir));
  const auto restored = STARLING_TRY(read_id_file(folder / restored_name));
  const auto admission = STARLING_TRY(read_admission(folder));
  Credentials credentials{stored.id, *std::move(key), std::move(secret), stored.voucher,
                          invitation.value_or(0)};
  if (restored) credentials.restored_from = core::ClusterId{*restored};
  credentials.admission = admission;
  return credentials;
}

core::Result<void> discard_credentials(const std::string& data_dir) {
  for (const std::string name : {key_name, secret_name, joined_name, admission_name, restored_name,
                                 next_decision_name, "invitations", "identity.copy"}) {
    for (const auto* const suffix : {"", ".draft", ".next", ".next.draft"}) {
      const auto path = fs::path{data_dir} / (name + suffix);
      std::error_code error;
      fs::remove(path, error);
      if (error) return store::file_error(path, error);
    }
  }
  return store::make_durable(data_dir);
}

void discard_next_secret(const std::string& data_dir) {
  std::error_code error;
  fs::remove(fs::path{data_dir} / next_secret_name, error);
}

core::Result<void> discard_next_key(const std::string& data_dir, const Credentials& present) {
  // The file may still be the only one with the present key.
  STARLING_TRY(finish_change(data_dir, present.key.hash()));
  const auto path = fs::path{data_dir} / next_key_name;
  std::error_code error;
  fs::remove(path, error);
  if (error) return store::file_error(path, error);
  return {};
}

core::Result<Credentials> prepare_rotation(const std::string& data_dir,
                                           const Credentials& present) {
  const auto fresh = STARLING_TRY(key_to_change_to(data_dir));
  auto vouchers = STARLING_TRY(identity::make_voucher(
      present.key, {identity::VoucherKind::key_change, present.id, fresh.hash()}));
  auto next = present;
  next.key = fresh;
  next.vouchers = extended_chain(vouchers, present.vouchers);
  return next;
}

core::Result<identity::NodeKey> next_key(const std::string& data_dir) {
  auto kept = read_key(fs::path{data_dir} / next_key_name);
  if (kept && *kept) return std::move(**kept);
  return make_next_key(data_dir, identity::NodeKey::make);
}

core::Result<identity::NodeKey> next_key_for(const std::string& data_dir,
                                             const Credentials& present, std::uint64_t invitation) {
  const auto path = fs::path{data_dir} / next_joined_name;
  const auto bound_to = read_id_file(path);
  if (!bound_to || bound_to->value_or(invitation) != invitation) {
    STARLING_TRY(discard_next_key(data_dir, present));
    std::error_code error;
    fs::remove(path, error);
  }
  return next_key(data_dir);
}

core::Result<void> bind_next_key(const std::string& data_dir, std::uint64_t invitation) {
  return write_private(fs::path{data_dir} / next_joined_name, core::to_hex(invitation));
}

core::Result<void> keep_next_secret(const std::string& data_dir, core::BytesView secret,
                                    std::uint64_t invitation, Admission admission) {
  if (secret.size() != secret_bytes) {
    return core::fail(core::Errc::malformed, "the member did not send a valid cluster secret");
  }
  STARLING_TRY(bind_next_key(data_dir, invitation));
  const fs::path folder{data_dir};
  STARLING_TRY(write_private(folder / next_admission_name, word_of(admission)));
  return write_private(folder / next_secret_name, secret);
}

core::Result<void> confirm_admission(const std::string& data_dir) {
  return write_private(fs::path{data_dir} / admission_name, word_of(Admission::confirmed));
}

core::Result<void> set_next_decision(const std::string& data_dir, core::BytesView decision) {
  const auto path = fs::path{data_dir} / next_decision_name;
  if (!decision.empty()) return write_private(path, decision);
  std::error_code error;
  if (fs::exists(path, error)) fs::remove(path, error);
  if (error) return store::file_error(path, error);
  return {};
}

core::Result<core::Bytes> next_decision(const std::string& data_dir) {
  const auto path = fs::path{data_dir} / next_decision_name;
  if (std::error_code error; !fs::exists(path, error) && !error) return "";
  return config::read_file(path, core::limits::welcome_bytes_max,
                           config::Privacy::closed_to_others);
}

core::Result<identity::Certificate> recall_client_certificate(
    const std::string& data_dir, const std::string& title, const std::vector<std::string>& names) {
  const fs::path folder{data_dir};
  const auto chain = STARLING_TRY(read_private(folder / certificate_name));
  const auto key = STARLING_TRY(read_private(folder / certificate_key_name));
  if (chain && key) return identity::Certificate{*chain, *key};
  auto made = STARLING_TRY(identity::make_certificate(title, names));
  STARLING_TRY(write_private(folder / certificate_key_name, made.key));
  STARLING_TRY(write_private(folder / certificate_name, made.chain));
  return made;
}

core::Result<resp::Users> read_users(const config::RespOptions& options) {
  const auto refuse = [](const std::string& why) {
    return core::fail(core::Errc::bad_setting, "[resp] acl_file: " + why);
  };
  core::Result<resp::Users> users = resp::Users{options.password};
  if (const auto& path = options.acl_file; !path.empty()) {
    const auto text = config::read_file(path, resp::limits::users_bytes_max, config::Privacy::any);
    // The users and their passwords may have been given in place of their file.
    if (!text && !path.starts_with('/')) return refuse("must name a readable file");
    if (!text) return refuse(text.error().detail);
    users = resp::Users::parse(*text, options.password);
    if (!users) return refuse(path + ", " + users.error().detail);
  }
  const auto exposed = std::ranges::find_if_not(options.listen, &net::SocketAddress::is_loopback);
  if (exposed == options.listen.end() || options.insecure_clients) return users;
  for (const auto& [name, user] : users->all()) {
    if (!user->is_on || user->needs_password) continue;
    return refuse(
        fmt::format("the user {} has no password, and {} is not a loopback address; set a "
                    "password, disable the user, or set insecure_clients = true",
                    name, exposed->to_text()));
  }
  return users;
}

}
