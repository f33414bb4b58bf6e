#pragma once
// One message of every kind, with every field set to a value other than its default. Their
// encodings are frozen, and the tests of hostile input mutate them.

#include <string>
#include <vector>

#include "core/key.h"
#include "crdt/stream.h"
#include "merkle/hash.h"
#include "node/api/messages.h"
#include "wire/codec.h"

namespace starling::golden {

inline constexpr core::ClusterId cluster{0xC1C2C3C4C5C6C7C8};

inline core::Range range(const char* begin, const char* end) {
  return {core::encode_key(begin), core::encode_key(end)};
}

inline std::vector<ports::KeyedRecord> records() {
  return {{core::encode_key("cart:8123"),
           {.head = {.stamp = {{0x0192'0000'0001'0002}, {0x1111222233334444}},
                     .value_hash = merkle::value_hash("three apples"),
                     .expiry_ms = 1'800'000'000'000},
            .value = "three apples",
            .context = {{{0x0192'0000'0000'0001}, {0x5555666677778888}}}}},
          {core::encode_key("cfg"),
           {.head = {.stamp = {{0x0192'0000'0002'0000}, {0x5555666677778888}},
                     .value_hash = 7,
                     .kind = core::ChangeKind::ttl_change,
                     .expiry_ms = 1'700'000'000'000,
                     .amended = {{0x0192'0000'0002'0001}, {0x1111222233334444}}},
            .value = {},
            .is_bare = true}},
          {core::encode_key(std::string("z\0ip", 4)),
           {.head = {.stamp = {{0x0192'0000'0003'0000}, {0x5555666677778888}}, .tombstone = true},
            .value = {}}}};
}

inline membership::MemberUpdate update() {
  return {.id = {0x0102030405060708},
          .state = membership::MemberState::suspect,
          .incarnation = 42,
          .address = "10.0.0.2:7381",
          .name = "edge-b",
          .accuser = {0x1112131415161718},
          .sync_later_ms = 990};
}

inline membership::RosterContents roster() {
  return {{{{{1}, {61}, stability::MembershipInterval::still, {62}},
            "edge-a",
            "10.0.0.1:7381",
            core::Bytes(32, 'k'),
            {8},
            {{67, {68}}}}},
          {{{2}, {63}, {64}, {69}}},
          {},
          {},
          {},
          {},
          false};
}

inline std::vector<reconcile::Division> divisions(std::uint64_t high) {
  return {{.range = range("a", "m"),
           .level = 2,
           .boundaries = {0xB1, 0xB2},
           .fingerprints = {high | 0xF1, high | 0xF2, high | 0xF3}},
          {.range = core::range_of_prefix({}),
           .level = 0,
           .boundaries = {},
           .fingerprints = {high | 0xF4}}};
}

inline std::vector<merkle::KeyHead> heads() {
  std::vector<merkle::KeyHead> heads;
  for (const auto& [key, record] : records()) heads.push_back({key, record.head});
  return heads;
}

inline diff::Page page() {
  const diff::State state{crdt::Type::hash, 47, 48, 49, "value", {{50}, {51}}};
  const diff::Entry entry{
      records()[0].key,      diff::Kind::ttl, diff::Winner::b, {52}, state, {}, 53,
      {{"field", {}, state}}};
  const diff::Group group{3, "user:", {1, 2, 3, 4, 5, 6, 7}, {54}};
  return {{entry},
          55,
          56,
          diff::Summary{"part of it", "edge-b", "edge-c", {group}, 57, 58, 59, true, true}};
}

inline node::KeyFinding finding() {
  return {.holding = node::Holding::corrupt,
          .head = records()[0].record.head,
          .value_bytes = 63,
          .is_rescued = true,
          .is_frozen = true,
          .is_current = false,
          .elements = 70,
          .elements_hash = 71};
}

struct NamedDatagram {
  std::string file;  // Below tests/golden/, without version and ending.
  node::Datagram message;
};
struct NamedFrame {
  std::string file;
  node::Frame message;
};

inline wire::Hello hello() {
  return {.node = {9},
          .name = "edge-a",
          .address = "edge-a.example:7381",
          .digest_version = 1,
          .run = 0xB1B2B3B4B5B6B7B8,
          .voucher = "voucher",
          .wants_voucher = true,
          .refusal = node::LinkRefusal::forgotten,
          .pass = "pass",
          .link = 10,
          .continues = 11,
          .received = 12,
          .versions = {.oldest = 14, .newer = 1},
          .release = "0.1.0",
          .token_proof = "proof",
          .is_probe = true};
}

inline wire::Welcome welcome() {
  return {.refusal = "refusal",
          .secret = "secret",
          .roster = "roster",
          .voucher = "voucher",
          .token_proof = "proof",
          .report = "report"};
}

inline std::vector<NamedDatagram> datagrams() {
  const node::Datagram head{.sender = {0xA1A2A3A4A5A6A7A8},
                            .incarnation = 3,
                            .hlc = {0x0192'0000'0000'0001},
                            .membership = {},
                            .heartbeat = {}};
  auto heartbeat = head;
  heartbeat.heartbeat = gossip::Heartbeat{.cut = {1'700'000'001},
                                          .root = {5, {6, 7}},
                                          .horizon = {8},
                                          .roster_hash = 9,
                                          .acknowledgement = {10},
                                          .digest_version = 1,
                                          .frozen = true,
                                          .catching_up = true,
                                          .keys_hash = 15,
                                          .unready = true};
  heartbeat.clock = {.wall_behind_ms = 90,
                     .wall_ahead_ms = 91,
                     .lead_ms = 92,
                     .vouched_ms = 93,
                     .epoch_ms = 94,
                     .has_date = true,
                     .has_source = true,
                     .is_confirmed = true};
  heartbeat.is_unanswered = true;
  auto ping = head;
  ping.membership = {membership::Ping{11, {12}}, {update()}};
  auto acknowledgement = heartbeat;
  acknowledgement.membership.question = membership::Ack{13};
  return {{"gossip/heartbeat", heartbeat},
          {"membership/ping", ping},
          {"membership/ack", acknowledgement}};
}

inline std::vector<NamedFrame> frames() {
  const reconcile::SessionId session{0x5E55105E55105E55};
  const reconcile::Basis basis{{1'700'000'001}, 0x5A175A175A175A17};
  const std::uint64_t high = 0xFEED'0000'0000'0000;
  std::vector<NamedFrame> named;
  const auto add = [&](const char* file, node::StreamBody body) {
    named.push_back({file, {{0x0192'0000'0000'0002}, std::move(body)}});
  };
  const auto say = [&](const char* file, reconcile::Message message) {
    add(file, std::move(message));
  };
  add("membership/introduction", membership::Introduction{.self = update(),
                                                          .horizon = {16},
                                                          .reach = {17},
                                                          .roster = roster(),
                                                          .seen = {65},
                                                          .wants_answer = true});
  add("membership/introduction_with_tokens",
      membership::Introduction{
          .self = update(),
          .roster = {.tokens = {{118, "key", "answer key", membership::TokenState::revoked}},
                     .is_upgraded = false}});
  add("membership/introduction_upgraded",
      membership::Introduction{.self = update(),
                               .roster = {.forgotten = {{.id = {2},
                                                         .until = {64},
                                                         .received = {119},
                                                         .newest = {120},
                                                         .newest_at_removal = {118},
                                                         .returns_after = {121}}},
                                          .return_keys = {{{2}, "key", "edge-b", {122}}}}});
  add("membership/introduction_with_images",
      membership::Introduction{
          .self = update(),
          .roster = {.entries = {{.interval = {{3}},
                                  .image = {{2}, "key", membership::Image::Kind::reused},
                                  .host = 123}},
                     .return_keys = {{.id = {4}, .image = {{5}, "other key"}}}}});
  add("gossip/rumours", gossip::Rumours{18, records(), true});
  add("gossip/full_heartbeat", gossip::FullHeartbeat{.heartbeat = {.cut = {1'700'000'001},
                                                                   .root = {5, {6, 7}},
                                                                   .horizon = {8},
                                                                   .roster_hash = 9,
                                                                   .acknowledgement = {10},
                                                                   .digest_version = 1,
                                                                   .frozen = true},
                                                     .frontier = {{{12}, {"\x05"}}, {{11}}},
                                                     .acknowledgements = {{{14}, {"\x02"}}, {{13}}},
                                                     .wants_answer = true,
                                                     .needed_until = {80}});
  add("gossip/unleased_heartbeat",
      gossip::FullHeartbeat{
          .heartbeat = {.cut = {1'700'000'001}, .unleased = true, .last_write = {16}},
          .compared = {{{12}, {"\x05"}}, {{11}}}});
  add("gossip/forwarded_rumours",
      gossip::Rumours{81, records(), false, gossip::Route::detour, {82}, {87}});
  add("gossip/coalesced_rumours",
      gossip::Rumours{.records = records(), .coalesced = {{{91}, {92}, 93}}});
  auto entry = records().front();
  entry.key =
      core::encode_element(entry.key, core::Kind::entry, crdt::entry_name(entry.record.head.stamp));
  add("gossip/stream_entry", gossip::Rumours{.records = {entry}});
  add("gossip/rumour_echo", gossip::RumourEcho{94, true});
  add("gossip/covered", gossip::Covered{95, {96}, {97}, {{{12}, {"\x05"}}, {{11}}}, true, true});
  add("gossip/delta",
      gossip::Delta{{118}, {119}, {120}, {{{12}, {"\x05"}}, {{11}}}, 121, {122}, true, records()});
  add("gossip/delta_ack", gossip::DeltaAck{{119}, true});
  add("node/survey_of_frontiers", node::Survey{.requester = {98}, .wants_frontiers = true});
  add("node/survey_reply_of_frontiers",
      node::SurveyReply{.requester = {98}, .frontiers = {{2, 99}}});
  add("reconcile/pull_reply_withholding",
      reconcile::Message{reconcile::PullReply{.session = {1}, .withholds = true}});
  add("gossip/forwarded_ack", gossip::RumourAck{83, 0, true});
  add("gossip/wishes", gossip::TreeUpdate{{{84}, {85}}, {{86}}, {{{84}, 87}}});
  add("gossip/new_horizon", gossip::NewHorizon{{87}, 88});
  auto claim = update();
  claim.condition = membership::condition::behind;
  claim.site = "berlin";
  claim.release = "0.1.0";
  const membership::PartHashes parts(membership::part_count, 89);
  add("membership/claims", membership::Claims{{claim}, parts});
  add("membership/introduction_by_parts",
      membership::Introduction{
          .self = claim, .roster = roster(), .parts = parts, .parts_sent = 90, .is_current = true});
  add("node/link_use", node::LinkUse{true, 1, {98}, true, {{102}}});
  add("node/link_use_with_gateway",
      node::LinkUse{.uplink = node::Uplink::ready, .hubs = {{104}}, .gateway = {105}});
  add("node/metering_update", node::MeteringUpdate{node::Metering::always});
  add("node/handover_request", node::HandoverRequest{node::HandoverRequest::Purpose::leave,
                                                     103,
                                                     {1'700'000'003},
                                                     {104, {105, 106}},
                                                     107,
                                                     {{{108}, {109}}}});
  add("node/handover_reply", node::HandoverReply{103, node::HandoverReply::Availability::stopping,
                                                 node::HandoverReply::Result::holds_all});
  add("node/dial_test", node::DialTest{true, true});
  add("node/survey",
      node::Survey{{91}, 92, {.cut = {1'700'000'002}, .root = {93, {94, 95}}}, {96}});
  add("node/survey_reply", node::SurveyReply{{97}, 98, {"\x03"}, {"\x04"}});
  add("node/survey_of_key", node::Survey{.requester = {101},
                                         .number = 102,
                                         .topic = node::Survey::Topic::key,
                                         .key = core::encode_key("k"),
                                         .slot = 3});
  add("node/survey_reply_with_answers",
      node::SurveyReply{.requester = {103},
                        .number = 104,
                        .versions = {{{.is_frozen = true, .elements = 105}, {"\x05"}}},
                        .metrics = {{106, 107, 108, 109, 110, 111, 112, node::Pairing::other_site,
                                     113, true, 114, 115, 116, 117}}});
  add("node/forwarded_publication",
      node::Publication{"news", "text", false, 99, gossip::Route::tree, {100}});
  add("gossip/rumour_ack", gossip::RumourAck{19, 20});
  auto datagram = datagrams().front().message;
  datagram.sender = {};
  add("node/datagram", datagram);
  add("gossip/bounds_request", gossip::BoundsRequest{{core::Stamp{{72}, {73}}}});
  add("gossip/bounds_reply", gossip::BoundsReply{{core::Stamp{{74}, {73}}}, {1'700'000'005}});
  add("gossip/heartbeat_request", gossip::HeartbeatRequest{});
  say("reconcile/probe", reconcile::Probe{.session = session,
                                          .basis = basis,
                                          .root = {19, {20, 21}},
                                          .horizon = {22},
                                          .roster_hash = 23,
                                          .digest_version = 1,
                                          .is_current = true});
  say("reconcile/probe_reply", reconcile::ProbeReply{.session = session,
                                                     .verdict = reconcile::Verdict::differ,
                                                     .newest_cut = {1'700'000'002},
                                                     .count = 24,
                                                     .leaves = 25,
                                                     .opening_division = divisions(0),
                                                     .horizon = {26},
                                                     .roster_hash = 27,
                                                     .is_current = true,
                                                     .takes_deletes_only = true});
  const reconcile::Cells cells{{{{80}, {81}, {82}}, {{83}, {84}, {85}}}, {{{86}, {87}, {88}}}};
  say("reconcile/probe_with_tallies",
      reconcile::Probe{
          .session = session, .basis = basis, .tallies = {89, 90, 255}, .sketch_cells = 91});
  say("reconcile/probe_reply_with_cells",
      reconcile::ProbeReply{.session = session,
                            .verdict = reconcile::Verdict::differ,
                            .sketch = reconcile::SketchOpening{92, 93, 1, true, cells}});
  say("reconcile/more_cells", reconcile::MoreCells{session, basis.cut, 94, 2, {95, 96}, {97, 98}});
  say("reconcile/cells_reply", reconcile::CellsReply{session, 99, true, cells});
  say("reconcile/seek", reconcile::Seek{session, 100, {101, 102, 103}, 3, {104}, 105});
  say("reconcile/seek_reply", reconcile::SeekReply{session, 106, false, records()});
  say("reconcile/descend", reconcile::Descend{.session = session,
                                              .basis = basis,
                                              .request = 26,
                                              .divisions = divisions(high),
                                              .to_list = {range("n", "o"), range("p", "q")}});
  say("reconcile/descend_reply",
      reconcile::DescendReply{
          .session = session,
          .request = 27,
          .gone = false,
          .divisions = divisions(high),
          .lists = {{range("n", "o"), {{28, {29}, 30}, {31, {32}, 33}}}, {range("p", "q"), {}}}});
  say("reconcile/pull", reconcile::Pull{.session = session,
                                        .request = 34,
                                        .deletes_only = true,
                                        .wanted = {{range("n", "o"), {35, 36, 37}}},
                                        .bytes_max = 52});
  say("reconcile/pull_reply",
      reconcile::PullReply{
          .session = session, .request = 38, .is_complete = false, .records = records()});
  say("reconcile/push", reconcile::Push{session, 40, records()});
  say("reconcile/push_reply", reconcile::PushReply{session, 41, 42});
  say("reconcile/abort", reconcile::Abort{session});
  say("reconcile/offer", reconcile::Offer{session, 47, heads()});
  say("reconcile/offer_reply", reconcile::OfferReply{session, 48, {0, 2, 49}, {3}});
  const auto compare = [&](const char* name, diff::Body body) {
    add(name, diff::Message{43, {44}, {45}, {{46}, true, false}, std::move(body)});
  };
  compare("diff/divide", diff::Divide{47, {{range("n", "o"), 2}}, 48});
  compare("diff/divided", diff::Divided{divisions(0)});
  compare("diff/match", diff::Match{{range("n", "o")}, {{{1}, {2}, {3}}}, {4, 5}, 49, true});
  compare("diff/matched",
          diff::Matched{50, "uz", {{records()[0].key, records()[0].record, 51}}, {52}});
  compare("diff/look", diff::Look{{{records()[0].key, {53}}}});
  compare("diff/looked", diff::Looked{{{core::encode_record(records()[0].record), {54}}}});
  compare("diff/run", diff::Run{55, 56, {57}, {3, {{"cache:", true}}, 58, true}});
  compare("diff/page", page());
  compare("diff/cancel", diff::Cancel{59});
  compare("diff/declined", diff::Declined{diff::Declined::Reason::no_link});
  add("node/publication", node::Publication{"news", "63", true});
  add("node/publication_ack", node::PublicationAck{64});
  add("node/interest", node::Interest{true});
  return named;
}

}
