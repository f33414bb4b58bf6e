#include "app/data_dir/credentials.h"

#include <doctest/doctest.h>
#include <sys/stat.h>

#include <filesystem>
#include <fstream>
#include <string>

#include "app/data_dir/identity.h"
#include "core/little_endian.h"
#include "identity/voucher.h"
#include "support/join_as.h"
#include "support/memory_store.h"

namespace starling::app::credentials_test {
namespace {

namespace fs = std::filesystem;

struct Home {
  Home() {
    std::string name = (fs::temp_directory_path() / "starling-XXXXXX").string();
    REQUIRE(mkdtemp(name.data()) != nullptr);
    folder = name;
  }
  ~Home() { fs::remove_all(folder); }
  Credentials recall() { return recall_credentials(store, folder).value(); }
  node::StoredIdentity stored() const { return read_identity(store).value(); }

  std::string folder;
  store::Disk disk{core::Prng{1}};
  store::MemoryStore store{disk};
};

}

TEST_CASE("a new store gets a key, an id that belongs to it, and a secret, and keeps all three") {
  Home home;
  const auto first = home.recall();
  CHECK(home.stored().id.value == first.key.id().value);
  CHECK(first.secret.size() == 32);
  CHECK(first.vouchers.empty());
  const auto again = home.recall();
  CHECK(again.key.hash() == first.key.hash());
  CHECK(again.secret == first.secret);

  const auto path = home.folder + "/node.key";
  CHECK((fs::status(path).permissions() & fs::perms{0777}) == fs::perms{0600});
  fs::permissions(path, fs::perms{0644});
  CHECK(recall_credentials(home.store, home.folder)
            .error()
            .detail.contains("accessible to all users"));
}

TEST_CASE("a new cluster derives its digest key with HKDF, and one from release 0.4 as before") {
  const std::string old(32, 's');
  CHECK(digest_key_of(old).stored() == merkle::DigestKey{old}.stored());

  Home home;
  const auto secret = home.recall().secret;
  CHECK(digest_key_of(secret).stored() != merkle::DigestKey{secret}.stored());
  // From `openssl kdf -kdfopt mode:EXPAND_ONLY`. Another result would split existing clusters.
  const auto known = digest_key_of("HKDF-v1:" + std::string(24, 's'));
  CHECK(core::little_endian_at(known.stored(), merkle::DigestKey::bytes - 8) == 0xF561632433C32EA6);
}

TEST_CASE("a missing secret is not replaced, and a damaged next key is") {
  Home home;
  const auto key = home.recall().key.hash();
  std::ofstream{home.folder + "/node.key.next"} << "noise";
  CHECK(home.recall().key.hash() == key);
  CHECK(next_key(home.folder).has_value());
  const auto secret = home.folder + "/cluster.secret";
  const auto error_text = [&] {
    return recall_credentials(home.store, home.folder).error().detail;
  };
  std::ofstream{secret} << std::string(32, '\0');
  CHECK(error_text().contains("copy the file from another member's data directory"));
  fs::remove(secret);
  CHECK(error_text().contains("copy the file from another member's data directory"));
}

TEST_CASE("if the node asks for a new id, its old key vouches for the new one") {
  Home home;
  const auto old = home.recall();
  REQUIRE(renew_identity(home.store));
  const auto fresh = home.recall();
  CHECK(fresh.key.id() != old.key.id());
  CHECK(fresh.secret == old.secret);
  CHECK(home.stored().id.value == fresh.key.id().value);
  const auto voucher = identity::first_voucher(fresh.vouchers, fresh.key.hash());
  REQUIRE(voucher);
  CHECK(voucher->signer_key == old.key.hash());
  CHECK(voucher->kind == identity::VoucherKind::new_id);
}

TEST_CASE("the key of a failed join does not outlive a restart") {
  Home home;
  home.recall();
  const auto shown = next_key(home.folder).value();
  home.recall();
  CHECK(next_key(home.folder)->id() != shown.id());
}

TEST_CASE("a key that has shown an invitation outlives a restart, for that invitation only") {
  Home home;
  const auto shown = next_key_for(home.folder, home.recall(), 7).value();
  REQUIRE(bind_next_key(home.folder, 7));
  CHECK(next_key_for(home.folder, home.recall(), 7)->id() == shown.id());
  const auto other = next_key_for(home.folder, home.recall(), 8).value();
  CHECK(other.id() != shown.id());
  CHECK(next_key_for(home.folder, home.recall(), 8)->id() != other.id());
}

TEST_CASE("a new id never comes from a key that a copy of the disk may have, too") {
  Home home;
  home.recall();
  const auto left_over = next_key(home.folder).value();
  REQUIRE(renew_identity(home.store));
  CHECK(home.recall().id != left_over.id());
}

TEST_CASE("a store that was copied without its key gets a new id, for which nobody vouches") {
  Home home;
  const auto old = home.recall();
  fs::remove(home.folder + "/node.key");
  const auto fresh = home.recall();
  CHECK(fresh.key.id() != old.key.id());
  for (const bool is_removed : {false, true}) {
    const auto facts_of = [&](const identity::Voucher& voucher) {
      CHECK(voucher.signer == old.id);
      CHECK(voucher.inviter() == core::NodeId{});
      return identity::VoucherFacts{.is_signer_member = voucher.signer_key == old.key.hash(),
                                    .is_signer_listed = true,
                                    .is_signer_removed = is_removed};
    };
    const auto proved =
        identity::follow_vouchers(fresh.vouchers, fresh.key.hash(), {fresh.id}, facts_of);
    CHECK(proved.keys.empty());
    CHECK(proved.is_removed == is_removed);
  }
  CHECK(home.stored().former_id.value == old.key.id().value);
}

TEST_CASE("a new member takes the key that it has shown, and the secret of the cluster") {
  Home home;
  const auto old = home.recall();
  const auto shown = next_key(home.folder).value();
  CHECK(next_key(home.folder)->hash() == shown.hash());  // It may have to show it again.
  REQUIRE(keep_next_secret(home.folder, std::string(32, 's')));
  CHECK(home.recall().key.hash() == old.key.hash());  // Nothing has changed until the store has.
  CHECK(home.recall().secret == old.secret);

  REQUIRE(join_as(home.store, {shown.id(), shown.hash(), "voucher"}, "used"));
  const auto fresh = home.recall();
  CHECK(fresh.key.hash() == shown.hash());
  CHECK(fresh.secret == std::string(32, 's'));
  CHECK(fresh.vouchers == "voucher");
  CHECK(home.stored().invitation == "used");
}

TEST_CASE("a node changes its key and keeps its id, and each key vouches for the next") {
  Home home;
  const auto first = home.recall();
  auto present = first;
  for (int round = 0; round < 5; ++round) {
    REQUIRE(prepare_rotation(home.folder, present));
    CHECK(home.recall().key.hash() == present.key.hash());  // Nothing has changed yet.
    const auto next = prepare_rotation(home.folder, present).value();
    auto stored = home.stored();
    stored.key = next.key.hash();
    stored.voucher = next.vouchers;
    REQUIRE(write_identity(home.store, stored));
    const auto voucher = identity::first_voucher(next.vouchers, next.key.hash());
    CHECK(voucher->signer_key == present.key.hash());
    CHECK(voucher->signer == first.id);
    CHECK(voucher->kind == identity::VoucherKind::key_change);
    present = home.recall();  // As after a crash.
    CHECK(present.key.hash() == next.key.hash());
    CHECK(present.id == first.id);
  }
  CHECK(present.vouchers.size() == 4 * identity::voucher_bytes);
}

TEST_CASE("a store that enters twice remembers the former id that its inviter knows") {
  Home home;
  const auto known = home.recall().id;
  const membership::Roster members{membership::Contact{known}};
  ports::Batch batch;
  batch.meta.emplace_back(ports::Meta::roster, members.encode());
  REQUIRE(write_durably(home.store, batch));
  REQUIRE(renew_identity(home.store));
  const auto between = home.recall().id;
  CHECK(read_roster(home.store)->contains(known));
  CHECK(read_roster(home.store)->contains(between));
  REQUIRE(join_as(home.store, {.id = {9}, .roster = members}, ""));
  CHECK(home.stored().former_id == known);
  CHECK_FALSE(read_roster(home.store)->contains(between));
}

TEST_CASE("a restored store knows its cluster until it has joined, also under a new id") {
  Home home;
  const membership::Roster members{membership::Contact{{8}}};
  ports::Batch batch;
  batch.meta.emplace_back(ports::Meta::roster, members.encode());
  REQUIRE(write_durably(home.store, batch));
  REQUIRE(set_restored_from(home.folder, core::ClusterId{7}));
  home.recall();
  REQUIRE(keep_next_secret(home.folder, std::string(32, 's'), 4));  // This join is abandoned.
  REQUIRE(renew_identity(home.store));
  CHECK(home.recall().restored_from == core::ClusterId{7});
  CHECK(home.recall().invitation == 0);

  const auto shown = next_key(home.folder).value();
  REQUIRE(keep_next_secret(home.folder, std::string(32, 's'), 5));
  REQUIRE(join_as(home.store, {shown.id(), shown.hash()}, ""));
  CHECK_FALSE(home.recall().restored_from);
  CHECK(home.recall().invitation == 5);
}

}
