#pragma once
// One of each message between a satellite and its upstream, with all fields set.

#include <map>
#include <string>
#include <vector>

#include "core/key.h"
#include "core/range.h"
#include "merkle/hash.h"
#include "support/records.h"
#include "wire/satellite_codec.h"

namespace starling::golden {

inline wire::SatelliteHello satellite_hello() {
  return {.digest_version = 3,
          .run = 0x1122334455667788,
          .release = "0.5.0",
          .invitation_proof = "proof",
          .wanted_name = "s17"};
}

inline std::map<std::string, wire::SatelliteAnswer> satellite_answers() {
  const satellite::Grant grant{
      .name = "s17",
      .scope = {.name = "shops",
                .version = core::Hlc::from_ms(1000),
                .database = 2,
                .read = {"price:", "to:s17:"},
                .local_databases = 0b1000'0000'0000'0010,
                .send = {"alarms", "orders"},
                .keep_ms = 5000,
                .bytes_per_day = 2'000'000,
                .write = {"stock:s17:"}},
      .conflict_rules = {{core::begin_of_user_keys("price:", 2),
                          {core::ConflictRule::Kind::prefer, {core::NodeId{7}, core::NodeId{8}}}}},
      .addresses = {"office.example:7381", "10.0.0.2:7381"}};
  const core::Bytes proof(32, 'p');
  return {{"refusal", {.proof = proof, .refusal = satellite::Refusal::removed}},
          {"grant",
           {.proof = proof,
            .grant = grant,
            .digest_key = core::Bytes(merkle::DigestKey::bytes, 'd'),
            .upstream_name = "office",
            .process = 99,
            .secret = core::Bytes(satellite::secret_bytes, 's')}}};
}

inline std::vector<satellite::KeyRows> key_rows() {
  return {{core::encode_key("stock:s17:a"), crdt::Type::string, 9000, "12"},
          {core::encode_key("stock:s17:b"), crdt::Type::hash, 0, "", 5, {{"red", "2"}}, {"blue"}}};
}

inline std::map<std::string, satellite::Request> satellite_requests() {
  const auto range = core::range_of_prefix("price:", 0);
  const core::Bytes fields[] = {"item", "4711"};
  return {{"divide", satellite::Divide{.salt = 5, .pieces = {{range, 2}}, .bytes_max = 16384}},
          {"match", satellite::Match{.ranges = {range},
                                     .cells = {{{1}, {2}, {3}}},
                                     .tallies = {4, 5},
                                     .bytes_max = 16384,
                                     .has_values = true}},
          {"fetch", satellite::Fetch{{core::encode_key("price:1"), core::encode_key("price:2")},
                                     {core::NodeId{7}}}},
          {"poll", satellite::Poll{.after = 300,
                                   .bounds = {{core::Hlc::from_ms(2000), core::NodeId{7}}},
                                   .wants_reply = true,
                                   .is_incomplete = true,
                                   .are_uploads_blocked = true}},
          {"hurry", satellite::Hurry{}},
          {"resume", satellite::Resume{}},
          {"upload",
           satellite::Upload{.streams = {{1, 17, {{{2000, 3}, crdt::entry_payload({}, fields)}}}},
                             .keys = key_rows(),
                             .number = 33,
                             .left = {.entries = 4, .keys = 6}}},
          {"check_rows",
           satellite::CheckRows{
               core::range_of_prefix("stock:s17:"), {21, 22}, core::Hlc::from_ms(2000), 3000}},
          {"leave", satellite::Leave{}}};
}

inline std::map<std::string, satellite::Reply> satellite_replies() {
  const ports::KeyedRecord value{core::encode_key("price:1"), testing::make_value(2000, "4.99")};
  const ports::KeyedRecord deleted{core::encode_key("price:2"), testing::make_tombstone(2001)};
  const auto now = core::Hlc::from_ms(3000);
  const satellite::Watermarks watermarks{{1}, {2}, {3}, {4}, 5, 6, 7};
  const reconcile::Division division{.range = core::range_of_prefix("price:", 0),
                                     .level = 1,
                                     .boundaries = {11},
                                     .fingerprints = {12, 13}};
  return {
      {"divided", {now, watermarks, satellite::Divided{{division}}}},
      {"matched", {now, {}, satellite::Matched{8, core::encode_key("price:3"), {value}, {9}}}},
      {"fetched",
       {now, watermarks,
        satellite::Fetched{
            3, {value}, {deleted}, {core::encode_key("price:3")}, {{core::NodeId{7}, {8}, {9}}}}}},
      {"changed",
       {now,
        {},
        satellite::Changed{301, {value, deleted}, 0b10, true, {{now, core::NodeId{7}}}, 0b1}}},
      {"declined", {now, {}, satellite::Declined{satellite::Declined::Reason::frozen}}},
      {"resumed",
       {now, {}, satellite::Resumed{{{}, {{2000, 3}, 17}}, true, core::Hlc::from_ms(2500), 32}}},
      {"checked",
       {now,
        {},
        satellite::Checked{core::encode_key("stock:s17:c"),
                           0b10,
                           {{core::encode_key("stock:s17:a"), 23}},
                           key_rows(),
                           "office"}}},
      {"uploaded",
       {now,
        {},
        satellite::Uploaded{.refused_streams = 0b10,
                            .problem = satellite::Uploaded::Problem::unusable_key,
                            .keys = {{0, true, 0}, {1, false, 4}},
                            .is_old_copy = true}}}};
}

}
