// "Hosts that start from an image" in src/membership/README.md.

#include "membership/images.h"

#include <doctest/doctest.h>

#include <array>

#include "membership/key_line.h"

namespace starling::membership::images_test {
namespace {

using enum stability::RemovalReason;

const Image image{{2}, core::Bytes(32, 'k'), Image::Kind::ephemeral};
constexpr std::uint64_t serial = 77;

struct Kiosk {
  // The kiosk starts from its image, and takes this id.
  Contact boot(std::uint64_t id) {
    const Contact contact{.id = {id},
                          .name = "kiosk",
                          .key = core::Bytes(32, static_cast<char>(id)),
                          .image = image,
                          .host = serial};
    auto history = roster.membership_history();
    history.add({.id = contact.id, .former = image.id});
    REQUIRE(roster.follow(history, Roster{contact}));
    return contact;
  }
  void remove(std::uint64_t id, stability::RemovalReason reason) {
    const auto before = roster;
    auto history = roster.membership_history();
    history.forget({id}, {50}, reason);
    REQUIRE(roster.follow(history));
    if (const auto* const member = before.find({id})) roster.add_return_key(*member);
  }
  bool may_boot() const {
    CHECK(Roster::decode(roster.encode()).value() == roster);
    return valid_image(roster, image.id) == image;
  }

  const Contact original{.id = image.id, .name = "kiosk", .key = image.key, .host = serial};
  Roster roster = Roster{Contact{{1}, "office"}}.with(Roster{original});
};

}

TEST_CASE_FIXTURE(Kiosk, "the key of an image outlives the ids that its host has left behind") {
  for (const auto reason : {absent, forgotten}) {
    boot(3);
    remove(2, reason);
    CHECK(may_boot());
  }
  boot(4);
  remove(3, forgotten);
  CHECK(may_boot());
  CHECK(count_earlier_ids(roster, *roster.find({4})) == 2);
}

TEST_CASE_FIXTURE(Kiosk, "the key of an image ends with the last id of its host") {
  boot(3);
  remove(2, absent);
  const auto stale = roster;
  boot(4);
  remove(3, absent);
  SUBCASE("which is forgotten") { remove(4, forgotten); }
  SUBCASE("which leaves") { remove(4, left); }
  SUBCASE("which is expelled") { remove(4, expelled); }
  SUBCASE("which was absent first") {
    remove(4, absent);
    CHECK(may_boot());
    remove(4, forgotten);
  }
  SUBCASE("which rotates its key") {
    auto rotated = *roster.find({4});
    follow_keys(rotated, std::array{rotated.key, core::Bytes(32, 'n')}, {7});
    roster.set_keys(rotated);
  }
  CHECK_FALSE(may_boot());
  roster = stale.with(roster);
  CHECK_FALSE(may_boot());
}

TEST_CASE_FIXTURE(Kiosk, "an expulsion ends the key of an image only if it is that host's") {
  boot(3);
  boot(4);
  remove(2, absent);
  roster.add_expulsion({{9}, {1}, 5});
  CHECK(may_boot());
  remove(3, expelled);
  CHECK_FALSE(may_boot());
}

TEST_CASE_FIXTURE(Kiosk, "a plain copy keeps a forgotten key valid only if it is not the first") {
  const Image copied{image.id, image.key};
  auto newcomer = boot(3);
  roster.set_image({3}, copied);
  remove(2, absent);
  CHECK(valid_image(roster, image.id) == copied);
  newcomer.id = {4};
  newcomer.image = copied;
  CHECK(image_on_admission(roster, newcomer).kind == Image::Kind::reused);
  ++newcomer.host;
  CHECK(image_on_admission(roster, newcomer) == copied);
  remove(2, forgotten);
  CHECK_FALSE(valid_image(roster, image.id).id);
}

TEST_CASE_FIXTURE(Kiosk, "an absent host that only shares the name of a kiosk stays listed") {
  roster = roster.with(Roster{Contact{.id = {9}, .name = "kiosk", .key = core::Bytes(32, 'o')}});
  remove(9, absent);
  boot(3);
  REQUIRE(roster.valid_return_keys().size() == 1);
  CHECK(roster.valid_return_keys().front().name == "kiosk");
}

TEST_CASE_FIXTURE(Kiosk, "members on other machines are not ids that a clone has left behind") {
  boot(3);
  auto clone = boot(4);
  ++clone.host;
  CHECK(count_earlier_ids(roster, clone) == 1);
}

TEST_CASE_FIXTURE(Kiosk, "a roster cannot give a known member an image") {
  remove(2, forgotten);
  auto forged = roster;
  forged.set_contact({.id = {1}, .image = image});
  SUBCASE("by itself") {}
  SUBCASE("with a feigned expulsion") { forged.add_expulsion({{9}, {1}, 5}); }
  roster = roster.with(forged);
  CHECK_FALSE(may_boot());
}

TEST_CASE_FIXTURE(Kiosk, "a roster that learns of an expulsion drops an image that only it has") {
  remove(2, forgotten);
  auto aware = roster;
  aware.add_expulsion({{9}, {1}, 5});
  roster.set_contact({.id = {1}, .image = image});
  REQUIRE(may_boot());
  roster = roster.with(aware);
  CHECK_FALSE(may_boot());
}

TEST_CASE_FIXTURE(Kiosk, "a member succeeds only the ids of its own store, name and host") {
  auto earlier = boot(3);
  const auto member = boot(4);
  CHECK(succession(roster, original, member) == Succession::certain);
  CHECK(succession(roster, earlier, member) == Succession::certain);
  CHECK(succession(roster, member, original) == Succession::none);
  auto expected = Succession::none;
  SUBCASE("another machine") { ++earlier.host; }
  SUBCASE("another name") { earlier.name = "till"; }
  SUBCASE("another store") { earlier = {.id = {1}, .name = "kiosk", .host = serial}; }
  SUBCASE("no host_id") {
    earlier.host = 0;
    expected = Succession::probable;
  }
  CHECK(succession(roster, earlier, member) == expected);
}

}
