#include <doctest/doctest.h>

#include <algorithm>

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

core::Bytes key(char letter) { return core::Bytes(32, letter); }

// One member's directory, and the records from which it was built.
struct Member {
  Member() { write(*directory.set_scope(scope_with({"price:", "to:{name}:"}))); }

  void write(const SatelliteDocument& document) {
    records.emplace_back(document, core::Hlc::from_ms(++now_ms));
    directory.add(document.key, document.value, records.back().second);
  }

  void learn_from(const Member& other) {
    for (const auto& [one, written] : other.records) directory.add(one.key, one.value, written);
  }

  InvitationDocument invite(std::string_view name = "", std::string_view scope = "shops") {
    auto invitation = *directory.invite(scope, name);
    invitation.id = now_ms;
    invitation.key = invitation.answer_key = invitation.seed = key('i');
    invitation.until_ms = now_ms + 1000;
    invitation.era = era;
    write(to_document(invitation));
    return invitation;
  }

  Refusal enrol(const InvitationDocument& invitation, char letter, std::string_view name = "s1") {
    auto host = directory.admit(invitation, key(letter), name, era, now_ms);
    if (!host) return host.error();
    host->secret = key('s');
    write(to_document(*host));
    return Refusal::none;
  }

  auto grant(char letter) const { return directory.grant_of(*directory.host_with(key(letter))); }
  Refusal refusal(char letter) const { return grant(letter).error_or(Refusal::none); }

  SatelliteDirectory directory;
  std::vector<std::pair<SatelliteDocument, core::Hlc>> records;
  std::uint64_t now_ms = 1000;
};

// A member with the satellite s1, which publishes its reports once a second.
struct Office : Member {
  Office() { enrol(invite("s1"), 'a'); }

  const SatelliteDirectory::Entry& entry() const { return directory.entries().at("s1"); }
  void link(SatelliteState state) { presence.on_link(*entry().owner(), {state, "0.5.0", 5}, now); }
  SatellitePresence::Whereabouts where() const { return presence.whereabouts(entry(), now); }

  // Returns the number of reports.
  std::size_t pass(std::chrono::seconds time) {
    const auto before = records.size();
    for (const auto end = now + time; now < end; now += 1s) {
      for (const auto& report : presence.take_due_reports(now)) write(report);
    }
    return records.size() - before;
  }

  core::Instant now{};
  SatellitePresence presence{directory, here, now};
};

}

TEST_CASE("{name} needs a separator that no name contains") {
  for (const auto* prefix : {"to:{name}", "to:{name}-", "to:{name}x:", "{name}{name}:"})
    CHECK_FALSE(check(scope_with({prefix})));
  for (const auto* prefix : {"to:{name}:", "{name}_", "s{name}.{name}/", "{tag}", ""})
    CHECK(check(scope_with({prefix})));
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
  CHECK(overlap("{name}:", "to:{name}:"));  // A host could call itself "to".
  CHECK(overlap("{name}:", "x{name}:"));
  CHECK_FALSE(overlap("to:{name}:", "to:_all:"));
  CHECK_FALSE(overlap("to:{name}:", "to:all/"));
  CHECK_FALSE(overlap("to:{name}:a", "to:{name}:b"));
  CHECK_FALSE(overlap("to:{name}:", "from:{name}:"));
}

TEST_CASE("a scope keeps its limits with the longest name") {
  CHECK(check(scope_with({std::string(448, 'p') + "{name}:"})));
  CHECK_FALSE(check(scope_with({std::string(449, 'p') + "{name}:"})));
  CHECK_FALSE(check(scope_with({})));
  CHECK_FALSE(check(scope_with({"p"}, "Shops")));
  Member office;
  for (std::size_t number = 1; number < satellite::limits::scopes_max; ++number)
    office.write(*office.directory.set_scope(scope_with({"p"}, std::to_string(number))));
  CHECK_FALSE(office.directory.set_scope(scope_with({"p"}, "more")));
  CHECK(office.directory.set_scope(scope_with({"p"})));
}

TEST_CASE("neither a change nor a move takes a local database away") {
  Member office;
  auto scope = scope_with({"p"}, "tills");
  scope.local_databases.set(1);
  office.write(*office.directory.set_scope(scope));
  office.enrol(office.invite("t1", "tills"), 'a');
  CHECK_FALSE(office.directory.set_scope(scope_with({"p"}, "tills")));
  CHECK_FALSE(office.directory.move("t1", "shops"));
}

TEST_CASE("a grant has the satellite's name, and a version that rises with each change and move") {
  Member office;
  office.write(*office.directory.set_scope(scope_with({"old:"}, "older")));
  office.enrol(office.invite("s17"), 'a');
  const auto first = office.grant('a')->scope;
  CHECK(first.read == std::vector<core::Bytes>{"price:", "to:s17:"});
  office.write(*office.directory.set_scope(scope_with({"new:"})));
  const auto second = office.grant('a')->scope;
  CHECK(second.version > first.version);
  office.write(*office.directory.move("s17", "older"));
  CHECK(office.grant('a')->scope.name == "older");
  CHECK(office.grant('a')->scope.version > second.version);
}

TEST_CASE("a named invitation is spent by its first key, which may repeat its enrolment") {
  Member office;
  const auto invitation = office.invite("s17");
  CHECK(office.enrol(invitation, 'a') == Refusal::none);
  CHECK(office.enrol(invitation, 'b') == Refusal::spent);
  office.now_ms += 5000;
  const auto again = office.directory.admit(invitation, key('a'), "x", era, office.now_ms);
  CHECK(again->name == "s17");
  CHECK(again->secret == key('s'));
  CHECK_FALSE(office.directory.invite("shops", "s17"));
}

TEST_CASE("an invitation ends with its time, a revocation, an expulsion or a restore") {
  Member office;
  const auto invitation = office.invite();
  const auto refusal = [&](ClusterEra present, std::uint64_t now_ms) {
    return office.directory.admit(invitation, key('a'), "s1", present, now_ms)
        .error_or(Refusal::none);
  };
  CHECK(refusal(era, invitation.until_ms - 1) == Refusal::none);
  CHECK(refusal(era, invitation.until_ms) == Refusal::expired);
  CHECK(refusal({era.cluster, 2, 12}, 0) == Refusal::revoked);
  CHECK(refusal({{8}, era.expulsions, era.digest}, 0) == Refusal::revoked);
  CHECK(refusal({era.cluster, 0, 10}, 0) == Refusal::unknown);  // This member lags.
  office.write(*office.directory.revoke(invitation.id));
  CHECK(refusal(era, 0) == Refusal::revoked);
}

TEST_CASE("a shared invitation cannot claim a name that is used, was used, or is reserved") {
  Member office;
  const auto shared = office.invite();
  CHECK(office.enrol(shared, 'a') == Refusal::none);
  CHECK(office.enrol(shared, 'b') == Refusal::name_taken);
  office.write(*office.directory.remove("s1"));
  CHECK(office.enrol(shared, 'b') == Refusal::name_taken);
  CHECK(office.enrol(shared, 'a', "other") == Refusal::removed);
  office.invite("s2");
  CHECK(office.enrol(shared, 'b', "s2") == Refusal::name_taken);
  CHECK(office.directory.shared_invitations_of("s1") == std::set{shared.id});
}

TEST_CASE("without {name} in the scope, a name that is taken gets a suffix") {
  Member office;
  office.write(*office.directory.set_scope(scope_with({"price:"})));
  const auto shared = office.invite();
  const std::string longest(satellite::limits::name_bytes_max, 'n');
  office.enrol(shared, 'a', longest);
  office.enrol(shared, 'b', longest);
  CHECK(office.grant('a')->name == longest);
  CHECK(office.grant('b')->name == longest.substr(9) + "-62626262");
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
    CHECK(member->directory.is_contested(member->directory.entries().at("s1")));
  }
  one.write(*one.directory.remove("s1"));
  CHECK(one.refusal('a') == Refusal::removed);
  CHECK_FALSE(one.directory.is_contested(one.directory.entries().at("s1")));
}

TEST_CASE("no concurrent move, invitation or enrolment undoes a removal") {
  Member one;
  const auto invitation = one.invite("s1");
  auto other = one;
  one.enrol(invitation, 'a');
  one.write(*one.directory.remove("s1"));
  other.now_ms += 100;
  const auto second = other.invite("s1");
  other.enrol(invitation, 'b');
  other.write(*other.directory.move("s1", "shops"));
  one.learn_from(other);
  CHECK(one.refusal('a') == Refusal::removed);
  CHECK(one.refusal('b') == Refusal::removed);
  CHECK(one.enrol(second, 'c') == Refusal::revoked);
}

TEST_CASE("a new invitation reuses a removed name, in whatever order the documents arrive") {
  Member one;
  one.write(*one.directory.set_scope(scope_with({"t:"}, "tills")));
  one.enrol(one.invite("s1"), 'a');
  one.write(*one.directory.move("s1", "tills"));
  one.write(*one.directory.remove("s1"));
  one.enrol(one.invite("s1"), 'b');
  Member other;
  std::ranges::reverse(one.records);
  other.learn_from(one);
  for (const auto* member : {&one, &other}) {
    CHECK(member->refusal('a') == Refusal::removed);
    CHECK(member->grant('b')->scope.name == "shops");
  }
}

TEST_CASE("a full cluster admits a satellite only after a removal") {
  Member office;
  auto shared = office.invite();
  shared.until_ms = 0;
  for (std::size_t number = 0; number < satellite::limits::satellites_max; ++number) {
    const auto name = std::to_string(number);
    auto host = *office.directory.admit(shared, name + key('k').substr(name.size()), name, era, 1);
    host.secret = key('s');
    office.write(to_document(host));
  }
  CHECK(office.enrol(shared, 'a') == Refusal::too_many);
  office.write(*office.directory.remove("17"));
  CHECK(office.enrol(shared, 'a') == Refusal::none);
}

TEST_CASE("documents that are cut off are ignored") {
  Office office;
  SatelliteDirectory directory;
  for (const auto& [one, written] : office.records) {
    for (std::size_t size = 0; size < one.value.size(); ++size)
      directory.add(one.key, one.value.substr(0, size), written);
  }
  CHECK(directory.scopes().empty());
  CHECK(directory.host_with(key('a')) == nullptr);
}

TEST_CASE("a member reports a link once, and its end only if that lasts") {
  Office office;
  office.link(SatelliteState::in_sync);
  CHECK(office.pass(1h) == 1);
  office.link(SatelliteState::away);
  CHECK(office.where().is_expected);
  CHECK(office.pass(30s) == 0);
  CHECK_FALSE(office.where().is_expected);
  office.link(SatelliteState::in_sync);
  CHECK(office.pass(1h) == 0);
  office.link(SatelliteState::away);
  CHECK(office.pass(1h) == 1);
  CHECK(office.entry().reports.at(0).at(here).contact_ms == 5);
}

TEST_CASE("a link that keeps failing causes few reports") {
  Office office;
  std::size_t reports = 0;
  for (int round = 0; round < 180; ++round) {
    office.link(SatelliteState::in_sync);
    reports += office.pass(60s);
    office.link(SatelliteState::away);
    reports += office.pass(60s);
  }
  CHECK(reports <= 2 * (6 + 6 * 4));
  CHECK(office.entry().reports.at(0).at(here).state == SatelliteState::away);
}

TEST_CASE("a satellite of another member is not away, as long as that member is alive") {
  Office office;
  office.write(report_about(*office.entry().owner(), there, {SatelliteState::in_sync, "0.6.0"}));
  office.presence.set_live_members({there});
  CHECK(office.where().report.state == SatelliteState::in_sync);
  CHECK(office.where().member == there);
  office.presence.set_live_members({});
  CHECK(office.where().report.state == SatelliteState::away);
  CHECK(office.where().report.release == "0.6.0");
  CHECK_FALSE(office.where().member);
}

TEST_CASE("after a start, a member expects its satellites for a while, and then reports them") {
  Office office;
  office.write(report_about(*office.entry().owner(), here, {SatelliteState::in_sync, "0.5.0"}));
  CHECK(office.where().report.state == SatelliteState::away);
  CHECK(office.where().is_expected);
  CHECK(office.pass(return_after_start) == 0);
  CHECK(office.pass(1h) == 1);
  CHECK_FALSE(office.where().is_expected);
}

}
