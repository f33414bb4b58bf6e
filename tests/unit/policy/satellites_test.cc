#include <doctest/doctest.h>

#include <map>
#include <ranges>

#include "policy/satellite_directory.h"
#include "policy/satellite_presence.h"

namespace starling::policy::satellites_test {
namespace {

using namespace std::chrono_literals;
using satellite::Refusal;

constexpr ClusterEra era{.cluster = {7}, .expulsions = 1, .digest = 11};
constexpr core::NodeId here{1};
constexpr core::NodeId there{2};

ScopeDocument scope_with(std::vector<core::Bytes> read, std::string name = "shops") {
  return {.name = std::move(name), .read = std::move(read), .addresses = {"office:7381"}};
}

std::string key(char letter) { return std::string(32, letter); }

// One member's directory, and the records from which it was built.
struct Member {
  Member() { write(directory.set_scope(scope_with({"price:", "to:{name}:"}))); }

  void write(const SatelliteDocument& document) {
    const auto written = core::Hlc::from_ms(++now_ms);
    records[document.key] = {document, written};
    directory.put(document, written);
  }

  std::string write(const core::Result<SatelliteChange>& change) {
    for (const auto& document : change.value().documents) write(document);
    return change->reply;
  }

  // The later write of each key wins, as in the store.
  void learn_from(const Member& other) {
    for (const auto& [name, record] : other.records) {
      auto& own = records[name];
      if (own.second >= record.second) continue;
      own = record;
      directory.put(record.first, record.second);
    }
  }

  InvitationDocument invite(const std::string& name = "", const std::string& scope = "shops") {
    auto invitation = *directory.invite(scope, name);
    invitation.id = now_ms;
    invitation.key = invitation.answer_key = invitation.seed = key('i');
    invitation.until_ms = now_ms + 1000;
    invitation.era = era;
    write(to_document(invitation));
    return invitation;
  }

  // As it is stored now.
  const InvitationDocument& present(const InvitationDocument& invitation) const {
    return directory.invitations().at(core::to_hex(invitation.id));
  }

  Refusal enrol(const InvitationDocument& invitation, char letter, const std::string& name = "s1") {
    auto host = directory.admit(present(invitation), key(letter), name, name == "office", around());
    if (!host) return host.error();
    host->secret = key('s');
    write(to_document(*host));
    return Refusal::none;
  }

  std::string remove(const std::string& name, bool expels = false) {
    return write(directory.remove(name, expels, around()));
  }

  SatelliteDirectory::Circumstances around() const { return {era, now_ms}; }
  const HostDocument& host(char letter) const { return directory.hosts().at(key(letter)); }
  auto grant(char letter) const { return directory.grant_of(host(letter)); }
  Refusal refusal(char letter) const { return grant(letter).error_or(Refusal::none); }

  SatelliteDirectory directory;
  std::map<std::string, std::pair<SatelliteDocument, core::Hlc>> records;
  std::uint64_t now_ms = 1000;
};

// A member with the satellite s1, which does its periodic work once a second.
struct Office : Member {
  Office() {
    enrol(invite("s1"), 'a');
    presence.set_live_members({{here, "here"}});
  }

  core::Now now() const { return {instant, {static_cast<std::int64_t>(now_ms)}}; }
  void connect() {
    presence.on_link_up(link, key('a'), "0.5.0", now());
    presence.on_link_status({.link = link, .is_in_sync = true}, now());
  }
  void disconnect() { presence.on_link_down(link, now()); }
  void forget_after(std::chrono::milliseconds time) {
    auto scope = directory.scopes().at("shops");
    scope.forget_after_ms = static_cast<std::uint64_t>(time.count());
    write(directory.set_scope(scope));
  }
  void hear_from_there() {
    write(to_document({there, SatelliteState::in_sync, "0.6.0", now_ms}, host('a')));
    presence.set_live_members({{here, "here"}, {there, "there"}});
  }
  LinkReport published() const { return directory.report_about(host('a')); }
  SatellitePresence::Whereabouts where() const { return presence.whereabouts(host('a'), instant); }

  // Returns the number of documents written.
  std::size_t pass(std::chrono::seconds time) { return pass(time, presence); }
  std::size_t pass(std::chrono::seconds time, SatellitePresence& running) {
    std::size_t written = 0;
    for (const auto end = instant + time; instant < end; instant += 1s, now_ms += 1000) {
      directory.erase_expired(now_ms);
      for (const auto& document : running.take_due_documents(now())) {
        write(document);
        ++written;
      }
    }
    return written;
  }

  static constexpr satellite::LinkId link{1};
  core::Instant instant{};
  SatellitePresence presence{directory, here, instant};
};

}

TEST_CASE("{name} needs a separator that no name contains") {
  for (const auto* prefix : {"to:{name}", "to:{name}-", "to:{name}x:", "to:{name}{name}:"})
    CHECK_FALSE(check(scope_with({prefix})));
  for (const auto* prefix : {"to:{name}:", "shop-{name}_", "s/{name}.{name}/", "{tag}", ""})
    CHECK(check(scope_with({prefix})));
}

TEST_CASE("no choice of a name reaches keys outside a prefix that the operator has named") {
  for (const auto* prefix : {"{name}:", "s{name}:", "to:s{name}:"})
    CHECK(check(scope_with({prefix})).error().detail.contains("unrelated keys"));
}

TEST_CASE("the prefixes of a scope are disjoint for any names") {
  const auto overlap = [](const char* one, const char* other) {
    const bool is_refused = !check(scope_with({one, other}));
    CHECK(is_refused == !check(scope_with({other, one})));
    return is_refused;
  };
  CHECK(overlap("a:", "a:"));
  CHECK(overlap("to:", "to:{name}:"));
  CHECK(overlap("to:all:", "to:{name}:"));
  CHECK(overlap("to:s", "to:{name}:"));
  CHECK(overlap("a:{name}:", "a:to:{name}:"));  // A host could call itself "to".
  CHECK(overlap("a:{name}:", "a:x-{name}:"));
  CHECK_FALSE(overlap("to:{name}:", "to:_all:"));
  CHECK_FALSE(overlap("to:{name}:", "to:all/"));
  CHECK_FALSE(overlap("to:{name}:a", "to:{name}:b"));
  CHECK_FALSE(overlap("to:{name}:", "from:{name}:"));
}

TEST_CASE("a scope keeps its limits with the longest name") {
  CHECK(check(scope_with({std::string(448, ':') + "{name}:"})));
  CHECK_FALSE(check(scope_with({std::string(449, ':') + "{name}:"})));
  CHECK_FALSE(check(scope_with({})));
  CHECK_FALSE(check(scope_with({"p"}, "Shops")));
  Member office;
  for (std::size_t number = 1; number < satellite::limits::scopes_max; ++number)
    office.write(office.directory.set_scope(scope_with({"p"}, std::to_string(number))));
  CHECK_FALSE(office.directory.set_scope(scope_with({"p"}, "more")));
  CHECK(office.directory.set_scope(scope_with({"p"})));
}

TEST_CASE("neither a change nor a move takes a local database away") {
  Member office;
  auto scope = scope_with({"p"}, "tills");
  scope.local_databases.set(1);
  office.write(office.directory.set_scope(scope));
  office.enrol(office.invite("t1", "tills"), 'a');
  CHECK_FALSE(office.directory.set_scope(scope_with({"p"}, "tills")));
  CHECK_FALSE(office.directory.move("t1", "shops"));
}

TEST_CASE("a write prefix has one owner, and cannot be taken away") {
  Member office;
  const auto writing = [](std::vector<core::Bytes> write, std::vector<core::Bytes> send = {}) {
    return ScopeDocument{.name = "tills",
                         .addresses = {"office:7381"},
                         .send = std::move(send),
                         .write = std::move(write)};
  };
  auto tills = writing({"stock:{name}:"}, {"orders"});
  office.write(office.directory.set_scope(tills));
  CHECK_FALSE(check(writing({"stock:"})));
  CHECK_FALSE(check(writing({"{name}:"})));
  CHECK_FALSE(check(writing({"stock:{name}:"}, {"stock:all:log"})));
  CHECK_FALSE(office.directory.set_scope(writing({"stock:{name}:"})));
  CHECK_FALSE(office.directory.set_scope(writing({}, {"orders"})));
  const auto fits_beside = [&](ScopeDocument other) {
    other.name = "others";
    return office.directory.set_scope(other).has_value();
  };
  CHECK(fits_beside(tills));
  CHECK(fits_beside(scope_with({"stock:"})));
  CHECK_FALSE(fits_beside(writing({"stock:north:{name}:"})));
  CHECK_FALSE(fits_beside(writing({}, {"stock:all:log"})));
  tills.forget_after_ms = 1000;
  CHECK_FALSE(check(tills));

  office.enrol(office.invite("t1", "tills"), 'a');
  office.enrol(office.invite("s1"), 'b');
  CHECK(office.directory.writer_of(0, "stock:t1:x") == "t1");
  CHECK(office.directory.writer_of(0, std::nullopt) == "t1");
  for (const auto* const key : {"stock:t1", "stock:t11:x", "stock:s1:x", "stock::x"})
    CHECK_FALSE(office.directory.writer_of(0, key));
  CHECK_FALSE(office.directory.writer_of(1, "stock:t1:x"));
  office.remove("t1");
  CHECK_FALSE(office.directory.writer_of(0, "stock:t1:x"));
  office.enrol(office.invite("t1", "tills"), 'c');
  CHECK(office.grant('c')->is_name_reused);
}

TEST_CASE("an undo learns which streams in its range receive uploads") {
  Member office;
  CHECK_FALSE(office.directory.upload_filter(core::all_keys()));
  auto tills = scope_with({}, "tills");
  tills.send = {"orders", "shop:{name}:log"};
  office.write(office.directory.set_scope(tills));
  const auto receives_uploads = office.directory.upload_filter(core::all_keys());
  CHECK(receives_uploads(core::encode_key("orders")));
  CHECK(receives_uploads(core::encode_key("shop:s17:log")));
  CHECK_FALSE(receives_uploads(core::encode_key("orders", 1)));
  CHECK_FALSE(receives_uploads(core::encode_key("orders:done")));
  CHECK_FALSE(receives_uploads(core::encode_key("shop:s17:stock")));
  CHECK(office.directory.upload_filter(core::range_of_prefix("shop:s17:")));
  CHECK_FALSE(office.directory.upload_filter(core::range_of_prefix("orders:")));
}

TEST_CASE("a grant has the satellite's name, and a version that rises with each change and move") {
  Member office;
  office.write(office.directory.set_scope(scope_with({"old:"}, "older")));
  office.enrol(office.invite("s17"), 'a');
  const auto first = office.grant('a')->scope;
  CHECK(first.read == std::vector<core::Bytes>{"price:", "to:s17:"});
  office.write(office.directory.set_scope(scope_with({"new:"})));
  const auto second = office.grant('a')->scope;
  CHECK(second.version > first.version);
  office.write(office.directory.move("s17", "older"));
  CHECK(office.grant('a')->scope.name == "older");
  CHECK(office.grant('a')->scope.version > second.version);
}

TEST_CASE("a move outranks a later change of the old scope on another member") {
  Member one;
  one.write(one.directory.set_scope(scope_with({"t:"}, "tills")));
  one.write(one.directory.set_scope(scope_with({"k:"}, "kiosks")));
  one.enrol(one.invite("s1"), 'a');
  std::string old_scope = "shops";
  SUBCASE("that of its admission") {}
  SUBCASE("one to which it was moved") {
    old_scope = "kiosks";
    one.write(one.directory.move("s1", old_scope));
  }
  auto other = one;
  one.write(one.directory.move("s1", "tills"));
  other.now_ms += 100;
  other.write(other.directory.set_scope(scope_with({"new:"}, old_scope)));
  const auto seen = other.grant('a')->scope;
  other.learn_from(one);
  CHECK(other.grant('a')->scope.name == "tills");
  CHECK(other.grant('a')->scope.version > seen.version);
}

TEST_CASE("a named invitation is spent by its first key, which may repeat its enrolment") {
  Member office;
  const auto invitation = office.invite("s17");
  CHECK(office.enrol(invitation, 'a') == Refusal::none);
  CHECK(office.enrol(invitation, 'b') == Refusal::spent);
  office.now_ms += 5000;
  const auto again = office.directory.admit(invitation, key('a'), "x", false, office.around());
  CHECK(again->name == "s17");
  CHECK(again->secret == key('s'));
  CHECK_FALSE(office.directory.invite("shops", "s17"));
}

TEST_CASE("an invitation ends with its time, a revocation, an expulsion or a restore") {
  Member office;
  const auto invitation = office.invite();
  const auto refusal = [&](ClusterEra present, std::uint64_t now_ms) {
    return office.directory
        .admit(office.present(invitation), key('a'), "s1", false, {present, now_ms})
        .error_or(Refusal::none);
  };
  CHECK(refusal(era, invitation.until_ms - 1) == Refusal::none);
  CHECK(refusal(era, invitation.until_ms) == Refusal::expired);
  CHECK(refusal({era.cluster, 2, 12}, 0) == Refusal::revoked);
  CHECK(refusal({{8}, era.expulsions, era.digest}, 0) == Refusal::revoked);
  CHECK(refusal({era.cluster, 0, 10}, 0) == Refusal::unknown);  // This member lags.
  office.write(office.directory.revoke(invitation.id, office.now_ms));
  CHECK(refusal(era, 0) == Refusal::revoked);
}

TEST_CASE("a shared invitation cannot claim a name that is used, was used, or is reserved") {
  Member office;
  const auto shared = office.invite();
  CHECK(office.enrol(shared, 'a') == Refusal::none);
  CHECK(office.enrol(shared, 'b') == Refusal::name_taken);
  office.remove("s1");
  CHECK(office.enrol(shared, 'b') == Refusal::name_taken);
  CHECK(office.enrol(shared, 'a', "other") == Refusal::removed);
  office.invite("s2");
  CHECK(office.enrol(shared, 'b', "s2") == Refusal::name_taken);
  CHECK(office.enrol(shared, 'b', "office") == Refusal::name_taken);  // It is a member's.
}

TEST_CASE("expelling a satellite revokes its shared invitation, and names the other hosts") {
  Member office;
  const auto shared = office.invite();
  for (const char letter : {'a', 'b', 'c', 'd'}) office.enrol(shared, letter, {'s', letter});
  office.enrol(office.invite("other"), 'e');
  CHECK(office.remove("sb").contains("still admits hosts"));
  CHECK(office.remove("sa", true).contains("it has also admitted sd, sc;"));
  CHECK(office.enrol(shared, 'f') == Refusal::revoked);
  CHECK(office.remove("other", true) == "other was removed");
}

TEST_CASE("expelling a satellite revokes every invitation that its key has used") {
  Member office;
  const std::vector invitations{office.invite(), office.invite(), office.invite()};
  for (const auto& invitation : invitations) office.enrol(invitation, 'a');
  office.enrol(invitations[0], 'a');
  office.remove("s1", true);
  for (const auto& invitation : invitations) CHECK(office.present(invitation).is_revoked);
}

TEST_CASE("a month after a removal, only the reservation of the name is left") {
  Office office;
  office.connect();
  office.pass(10s);
  office.remove("s1");
  office.pass(10s);
  CHECK(office.refusal('a') == Refusal::removed);
  office.directory.erase_expired(office.now_ms += refusal_kept_ms);
  CHECK(office.directory.hosts().empty());
  CHECK(office.directory.size() == 2);  // With the scope.
  CHECK(office.enrol(office.invite(), 'b') == Refusal::name_taken);
  CHECK(office.enrol(office.invite("s1"), 'b') == Refusal::none);
  CHECK(office.refusal('b') == Refusal::none);
}

TEST_CASE("without {name} in the scope, a name that is taken gets a suffix") {
  Member office;
  office.write(office.directory.set_scope(scope_with({"price:"})));
  const auto shared = office.invite();
  const std::string longest(satellite::limits::name_bytes_max, 'n');
  office.enrol(shared, 'a', longest);
  office.enrol(shared, 'b', longest);
  CHECK(office.grant('a')->name == longest);
  CHECK(office.grant('b')->name == longest.substr(9) + "-bbbbbbbb");
}

TEST_CASE("the older of two concurrent claims wins on both members, until the name is removed") {
  Member one;
  const auto shared = one.invite();
  auto other = one;
  other.now_ms += 10;
  one.enrol(shared, 'z');
  other.enrol(shared, 'a');
  one.learn_from(other);
  other.learn_from(one);
  for (const auto* member : {&one, &other}) {
    CHECK(member->refusal('z') == Refusal::none);
    CHECK(member->refusal('a') == Refusal::name_taken);
    CHECK(member->directory.is_contested(member->host('z')));
  }
  one.remove("s1");
  CHECK(one.refusal('a') == Refusal::removed);
  CHECK_FALSE(one.directory.is_contested(one.host('z')));
}

TEST_CASE("no concurrent move, invitation or enrolment undoes a removal") {
  Member one;
  const auto invitation = one.invite("s1");
  auto other = one;
  one.enrol(invitation, 'a');
  one.remove("s1");
  other.now_ms += 100;
  const auto second = other.invite("s1");
  other.enrol(invitation, 'b');
  other.write(other.directory.move("s1", "shops"));
  one.learn_from(other);
  CHECK(one.refusal('a') == Refusal::removed);
  CHECK(one.refusal('b') == Refusal::removed);
  CHECK(one.enrol(second, 'c') == Refusal::revoked);
}

TEST_CASE("a new invitation reuses a removed name, in whatever order the documents arrive") {
  Member one;
  one.write(one.directory.set_scope(scope_with({"t:"}, "tills")));
  one.enrol(one.invite("s1"), 'a');
  one.write(one.directory.move("s1", "tills"));
  one.remove("s1");
  one.enrol(one.invite("s1"), 'b');
  Member other;
  for (const auto& [name, record] : one.records | std::views::reverse)
    other.directory.put(record.first, record.second);
  for (const auto* member : {&one, &other}) {
    CHECK(member->refusal('a') == Refusal::removed);
    CHECK(member->grant('b')->scope.name == "shops");
  }
}

TEST_CASE("a full cluster admits a satellite only after a removal") {
  Member office;
  auto shared = office.invite();
  shared.until_ms = 0;
  office.write(to_document(shared));
  for (std::size_t number = 0; number < satellite::limits::satellites_max; ++number) {
    const auto name = std::to_string(number);
    auto host = *office.directory.admit(shared, name, name, false, office.around());
    host.secret = key('s');
    office.write(to_document(host));
  }
  CHECK(office.enrol(shared, 'a') == Refusal::too_many);
  office.remove("17");
  CHECK(office.enrol(shared, 'a') == Refusal::none);
}

TEST_CASE("documents that are cut off are ignored") {
  Office office;
  SatelliteDirectory directory;
  for (const auto& [name, record] : office.records) {
    for (std::size_t size = 0; size < record.first.value.size(); ++size)
      directory.put({name, record.first.value.substr(0, size)}, record.second);
    directory.put({name, record.first.value.substr(0, 20)}, record.second);
  }
  CHECK(directory.scopes().empty());
  CHECK(directory.invitations().empty());
  CHECK(directory.hosts().empty());
}

TEST_CASE("a member reports a link once, and its end only if that lasts") {
  Office office;
  office.connect();
  CHECK(office.pass(1h) == 1);
  office.disconnect();
  CHECK(office.where().is_expected);
  CHECK(office.pass(30s) == 0);
  CHECK_FALSE(office.where().is_expected);
  office.connect();
  const auto contact_ms = office.now_ms;
  CHECK(office.pass(1h) == 0);
  office.disconnect();
  CHECK(office.pass(1h) == 1);
  CHECK(office.published().contact_ms == contact_ms);
}

TEST_CASE("a link that keeps failing causes a report every two minutes at most") {
  Office office;
  std::size_t reports = 0;
  for (int round = 0; round < 180; ++round) {
    office.connect();
    reports += office.pass(10s);
    office.disconnect();
    reports += office.pass(50s);
  }
  CHECK(reports <= 30 + 90);
  office.pass(2min);
  CHECK(office.published().state == SatelliteState::away);
}

TEST_CASE("a satellite of another member is not away, as long as that member is alive") {
  Office office;
  office.hear_from_there();
  SUBCASE("it has never been here") {}
  SUBCASE("it has been here for a moment since") {
    office.pass(10s);
    office.connect();
    office.disconnect();
  }
  CHECK(office.pass(1h) == 0);
  CHECK(office.where().report.state == SatelliteState::in_sync);
  CHECK(office.where().member == "there");
  office.presence.set_live_members({{here, "here"}});
  CHECK(office.where().report.state == SatelliteState::away);
  CHECK_FALSE(office.where().report.release.empty());
  CHECK(office.where().member.empty());
}

TEST_CASE("only a link that is alive replaces the report of another member") {
  Office office;
  office.connect();
  office.pass(10s);
  office.hear_from_there();
  CHECK(office.pass(1min) == 0);
  office.connect();
  CHECK(office.pass(1min) == 1);
  CHECK(office.published().member == here);
}

TEST_CASE("after a start, a member expects its satellites for a while, and then reports them") {
  Office office;
  office.write(to_document({here, SatelliteState::in_sync, "0.5.0"}, office.host('a')));
  CHECK(office.where().report.state == SatelliteState::away);
  CHECK(office.where().is_expected);
  CHECK(office.pass(return_after_start) == 0);
  CHECK(office.pass(1h) == 1);
  CHECK_FALSE(office.where().is_expected);
}

TEST_CASE("with forget-after, a host stays while it is linked, and its name is free afterwards") {
  Office office;
  office.forget_after(1h);
  office.connect();
  CHECK(office.pass(10h) <= 1 + 2 * 11);
  office.disconnect();
  office.pass(1h - 1s);
  CHECK(office.refusal('a') == Refusal::none);
  office.pass(1h + 2s);
  CHECK(office.directory.hosts().empty());
  CHECK(office.directory.size() == 2);  // The scope and the invitation.
  CHECK(office.enrol(office.invite(), 'b') == Refusal::none);
  office.pass(2h + 1s);
  CHECK(office.directory.hosts().empty());
}

TEST_CASE("with forget-after, an outage of the office does not count as a host's absence") {
  Office office;
  office.forget_after(1h);
  office.connect();
  office.pass(10min);
  office.now_ms += 24 * 60 * 60 * 1000;
  SatellitePresence restarted{office.directory, here, office.instant};
  restarted.set_live_members({{here, "here"}});
  office.pass(1h, restarted);
  REQUIRE(office.directory.hosts().size() == 1);
  office.pass(1h, restarted);
  CHECK(office.directory.hosts().empty());
}

TEST_CASE("with forget-after, only a member that satellites use forgets those of a dead one") {
  Office office;
  office.forget_after(1h);
  office.hear_from_there();
  office.presence.set_live_members({{here, "here"}});
  office.pass(3h);
  REQUIRE(office.directory.hosts().size() == 1);
  office.enrol(office.invite("s2"), 'b');
  office.presence.on_link_up(Office::link, key('b'), "0.5.0", office.now());
  office.pass(1h);
  CHECK_FALSE(office.directory.hosts().contains(key('a')));
  CHECK(office.directory.hosts().contains(key('b')));
}

TEST_CASE("with forget-after, a host that returns at the last moment stays") {
  Office office;
  office.forget_after(1h);
  office.pass(80min);
  REQUIRE(office.host('a').expiry_ms != 0);
  office.connect();
  office.pass(3h);
  CHECK(office.refusal('a') == Refusal::none);
}

TEST_CASE("a forgotten host keeps its move only if the same invitation admits it again") {
  Member office;
  office.write(office.directory.set_scope(scope_with({"wages:"}, "wide")));
  const auto first = office.invite();
  office.enrol(first, 'a');
  office.write(office.directory.move("s1", "wide"));
  office.enrol(office.invite(), 'a');  // Its settings have a new invitation.
  CHECK(office.grant('a')->scope.name == "wide");
  office.directory.erase("host/" + key('a'));
  office.enrol(first, 'a');
  CHECK(office.grant('a')->scope.name == "wide");
  office.directory.erase("host/" + key('a'));
  office.enrol(office.invite(), 'a');
  CHECK(office.grant('a')->scope.name == "shops");
}

TEST_CASE("a change of forget-after also applies to a host that is away") {
  Office office;
  office.forget_after(1h);
  office.pass(61min);
  CHECK(office.host('a').expiry_ms != 0);
  office.forget_after(0h);
  office.pass(3h);
  CHECK(office.host('a').expiry_ms == 0);
}

TEST_CASE("with forget-after, a receipt expires only after its host") {
  Office office;
  office.forget_after(1h);
  const auto receipt_expiry_ms = [&] { return office.records.at("upload/s1").first.expiry_ms; };
  office.connect();
  // A member that was cut off may have left such an expiry.
  office.write(SatelliteDocument{"upload/s1", "receipt", office.now_ms + 60'000});
  office.pass(10s);
  CHECK(receipt_expiry_ms() == 0);

  office.disconnect();
  office.pass(80min);
  REQUIRE(office.host('a').expiry_ms != 0);
  CHECK(receipt_expiry_ms() > office.host('a').expiry_ms);
  CHECK(office.records.at("upload/s1").first.is_amendment);  // A write could undo an upload.

  office.connect();
  office.pass(10s);
  CHECK(receipt_expiry_ms() == 0);

  office.remove("s1");
  office.pass(10s);
  CHECK(receipt_expiry_ms() > office.host('a').expiry_ms);
}

TEST_CASE("with forget-after, a member that no host of a scope can reach forgets none") {
  Office office;
  office.write(office.directory.set_scope(scope_with({"price:"}, "kiosks")));
  auto kiosks = office.directory.scopes().at("kiosks");
  kiosks.forget_after_ms = 600'000;
  office.write(office.directory.set_scope(kiosks));
  const auto shared = office.invite("", "kiosks");
  office.enrol(shared, 'b', "k1");
  office.enrol(shared, 'c', "k2");
  office.pass(1h);
  REQUIRE(office.directory.hosts().contains(key('b')));
  REQUIRE(office.directory.hosts().contains(key('c')));

  office.presence.on_link_up(Office::link, key('b'), "0.5.0", office.now());
  office.pass(10min);
  CHECK(office.directory.hosts().contains(key('b')));
  CHECK_FALSE(office.directory.hosts().contains(key('c')));
}

TEST_CASE("with forget-after, a member forgets its hosts after their scope has gone to another") {
  Office office;
  auto kiosks = scope_with({"price:"}, "kiosks");
  kiosks.forget_after_ms = 600'000;
  office.write(office.directory.set_scope(kiosks));
  const auto shared = office.invite("", "kiosks");
  office.enrol(shared, 'b', "k1");
  office.enrol(shared, 'c', "k2");
  office.write(to_document({there, SatelliteState::in_sync, "0.5.0"}, office.host('b')));
  office.write(to_document({here, SatelliteState::away, "0.5.0"}, office.host('c')));
  office.presence.set_live_members({{here, "here"}, {there, "there"}});
  office.pass(20min);
  CHECK(office.directory.hosts().contains(key('b')));
  CHECK_FALSE(office.directory.hosts().contains(key('c')));
}

}
