#pragma once
// The plays that the searches run. Each play allows a few kinds of faults only, so that short
// histories reach far.

#include <array>
#include <string_view>
#include <vector>

#include "model/search.h"

namespace starling::model {

struct Play {
  std::string_view name;
  Bounds bounds;
};

// Three members hold a value, and have a horizon at cut 1. Only host 2 has acknowledged cut 2. Host
// 3 is no member yet, and its next writes lie between these cuts.
inline const std::vector<Action> one_member_is_ahead = [] {
  using enum Action::Kind;
  return std::vector<Action>{{write, 0},
                             {sync, 0},
                             {repair, 0, 1},
                             {repair, 0, 2},
                             {sync, 1},
                             {sync, 2},
                             {tick_all},
                             {talk},
                             {talk},
                             {tick, 0},
                             {tick, 1},
                             {tick, 2},
                             {heartbeat, 0, 2},
                             {heartbeat, 1, 2},
                             {short_heartbeat, 2, 0},
                             {short_heartbeat, 2, 1}};
}();

// All members have acknowledged the cut of a delete that host 3 brings. Host 1 takes it, and host
// 0, which has not heard of host 3, moves the horizon.
inline const std::vector<Action> horizon_passes_a_joiner = [] {
  using enum Action::Kind;
  auto way = one_member_is_ahead;
  way.insert(way.end(), {{write, 3},
                         {erase, 3},
                         {sync, 3},
                         {heartbeat, 0, 1},
                         {heartbeat, 1, 0},
                         {repair, 1, 3},
                         {sync, 1},
                         {move_horizon, 0}});
  return way;
}();

// Four members hold a value. Then two sites lose each other, and each forgets the other one.
inline const std::vector<Action> sites_forget_each_other = [] {
  using enum Action::Kind;
  return std::vector<Action>{{write, 0},      {sync, 0},      {repair, 0, 1}, {repair, 0, 2},
                             {repair, 0, 3},  {sync, 1},      {sync, 2},      {sync, 3},
                             {split, 0b1100}, {forget, 0, 3}, {forget, 0, 4}, {forget, 2, 1},
                             {forget, 2, 2},  {meet, 0, 1},   {meet, 2, 3}};
}();

// Hosts 0 and 2 are made from one image with a value. Each lets another host in.
inline const std::vector<Action> sites_of_one_image = [] {
  using enum Action::Kind;
  return std::vector<Action>{{write, 0},      {sync, 0},      {clone, 0, 2}, {come_back, 0},
                             {split, 0b1100}, {repair, 0, 1}, {repair, 2, 3}};
}();

// Host 0 begins a cluster from its backup, which has a value. The two other members go on.
inline const std::vector<Action> cluster_from_a_backup = [] {
  using enum Action::Kind;
  return std::vector<Action>{{write, 0},     {sync, 0},      {repair, 0, 1}, {repair, 0, 2},
                             {sync, 1},      {sync, 2},      {copy, 0},      {split, 0b110},
                             {restore, 0},   {forget, 0, 1}, {forget, 0, 2}, {forget, 0, 3},
                             {forget, 1, 1}, {meet, 1, 2}};
}();

// The very first stamp would count as seen, because `newest` is never zero.
inline const std::vector<Action> time_has_begun{{Action::Kind::tick_all}};

// Hosts 2 and 3 are the tills of a shop that is cut off. Host 2 writes a value, and host 3 deletes
// it. Both are removed, and the horizon passes the delete.
inline const std::vector<Action> shop_is_removed = [] {
  using enum Action::Kind;
  return std::vector<Action>{{tick_all}, {remove, 0, 3}, {remove, 0, 4}, {meet, 0, 1},
                             {write, 2}, {sync, 2},      {repair, 2, 3}, {erase, 3},
                             {sync, 3},  {tick_all},     {talk},         {talk}};
}();

// As above, but the members have stored the value by a rumour, and nobody has deleted it.
inline const std::vector<Action> shop_has_sent_a_value = [] {
  using enum Action::Kind;
  return std::vector<Action>{{tick_all},     {write, 2}, {sync, 2},      {repair, 2, 3}, {sync, 3},
                             {rumour, 1, 0}, {sync, 1},  {remove, 0, 3}, {remove, 0, 4}};
}();

// Hosts 1 and 2 are removed. Both hold a value that host 2 wrote afterwards.
inline const std::vector<Action> tills_share_an_unsent_value = [] {
  using enum Action::Kind;
  return std::vector<Action>{{tick_all}, {remove, 0, 2}, {remove, 0, 3},
                             {write, 2}, {sync, 2},      {repair, 1, 2},
                             {sync, 1},  {tick_all},     {move_horizon, 0}};
}();

// As above, and host 1 has then forgotten the writer.
inline const std::vector<Action> till_forgets_the_writer = [] {
  auto way = tills_share_an_unsent_value;
  way.push_back({Action::Kind::forget, 1, 3});
  return way;
}();

inline const std::array<Play, 45> plays{{
    {"power fails", {.power_losses = 1, .messages = 2}},
    {"deleted and written again", {.erasures = 2, .cuts = 4, .power_losses = 1, .messages = 1}},
    {"forgotten members come back", {.power_losses = 1, .forgets = 2, .messages = 2}},
    {"a member is forgotten", {.forgets = 1, .is_durable = true}},
    {"a new host joins", {.hosts = 4, .forgets = 1, .messages = 1}},
    {"hosts with a past join", {.hosts = 4, .forgets = 2, .messages = 1}},
    {"backups and empty disks", {.forgets = 1, .restores = 1, .wipes = 1}},
    {"a first start", {.members = 1, .forgets = 1}},
    {"hosts that were let in start apart",
     {.members = 1,
      .cuts = 4,
      .power_losses = 1,
      .messages = 1,
      .before = {{Action::Kind::let_in, 0, 1}, {Action::Kind::let_in, 0, 2}}}},
    {"a sponsor is forgotten",
     {.hosts = 4, .members = 2, .writes = 1, .cuts = 4, .forgets = 2, .messages = 1}},
    {"data is lost and noticed", {.hosts = 2, .members = 2, .losses = 1}},
    {"data is lost in a cluster of three", {.losses = 1, .forgets = 1, .messages = 1}},
    {"everything",
     {.hosts = 4,
      .cuts = 4,
      .power_losses = 1,
      .losses = 1,
      .forgets = 1,
      .restores = 1,
      .wipes = 1,
      .messages = 1}},
    {"TTLs change", {.amendments = 2, .cuts = 4, .messages = 1}},
    {"TTLs change, power fails", {.amendments = 2, .power_losses = 1}},
    {"TTLs change, a forgotten member comes back",
     {.amendments = 2, .cuts = 4, .forgets = 1, .messages = 1}},
    {"TTLs change, data is lost", {.amendments = 2, .losses = 1, .restores = 1}},
    {"a clock is far ahead", {.power_losses = 1, .clocks_ahead = 1, .messages = 1}},
    {"a clock is far ahead, a member is forgotten", {.hosts = 4, .forgets = 1, .clocks_ahead = 1}},
    {"all clocks are ahead", {.power_losses = 1, .together = 1, .messages = 1}},
    {"all clocks are ahead, TTLs change", {.amendments = 2, .cuts = 4, .together = 1}},
    {"all clocks are ahead, a member is forgotten",
     {.hosts = 4, .forgets = 1, .clocks_ahead = 1, .together = 1}},
    {"the host check notices a copy",
     {.hosts = 4, .power_losses = 1, .checked_clones = 1, .messages = 1}},
    {"a copy of a disk runs", {.hosts = 4, .clones = 1}},
    {"a copy of a disk runs, a member is forgotten",
     {.hosts = 4, .cuts = 4, .forgets = 1, .clones = 1, .messages = 1}},
    {"a host with writes of its own joins",
     {.hosts = 4, .writes = 3, .cuts = 4, .is_durable = true, .before = one_member_is_ahead}},
    {"a host with writes of its own joins, power fails, TTLs change",
     {.hosts = 4,
      .writes = 3,
      .amendments = 1,
      .cuts = 4,
      .power_losses = 1,
      .messages = 1,
      .before = one_member_is_ahead}},
    {"the horizon passes a joiner's delete",
     {.hosts = 4, .cuts = 4, .power_losses = 4, .messages = 2, .before = horizon_passes_a_joiner}},
    {"the horizon passes a joiner's delete, a member is forgotten",
     {.hosts = 4, .writes = 3, .cuts = 4, .forgets = 1, .before = horizon_passes_a_joiner}},
    {"a host joins and another is forgotten during a purge",
     {.hosts = 4,
      .writes = 3,
      .cuts = 4,
      .forgets = 1,
      .messages = 1,
      .is_durable = true,
      .before = one_member_is_ahead}},
    {"four members", {.hosts = 4, .members = 4, .forgets = 2}},
    {"two sites forget each other",
     {.hosts = 4, .members = 4, .writes = 3, .before = sites_forget_each_other}},
    {"two sites come from one image",
     {.hosts = 4, .members = 1, .writes = 3, .before = sites_of_one_image}},
    {"members join a backup", {.writes = 3, .before = cluster_from_a_backup}},
    {"an absent member returns",
     {.writes = 3,
      .cuts = 5,
      .power_losses = 1,
      .forgets = 1,
      .removes_absent = true,
      .messages = 2,
      .before = time_has_begun}},
    {"hosts start from copies, and earlier ids are removed",
     {.hosts = 4,
      .cuts = 5,
      .forgets = 2,
      .removes_absent = true,
      .checked_clones = 2,
      .is_durable = true,
      .before = time_has_begun}},
    {"two absent members return",
     {.cuts = 5,
      .forgets = 2,
      .removes_absent = true,
      .messages = 1,
      .is_durable = true,
      .before = time_has_begun}},
    {"TTLs change, absent members return",
     {.amendments = 2,
      .cuts = 5,
      .forgets = 2,
      .removes_absent = true,
      .is_durable = true,
      .before = time_has_begun}},
    {"a host joins, absent members return",
     {.hosts = 4,
      .cuts = 5,
      .forgets = 2,
      .removes_absent = true,
      .is_durable = true,
      .before = time_has_begun}},
    {"two tills return with a delete",
     {.hosts = 4,
      .members = 4,
      .cuts = 5,
      .power_losses = 1,
      .forgets = 2,
      .removes_absent = true,
      .messages = 1,
      .before = shop_is_removed}},
    {"two tills return with a value that a member has stored",
     {.hosts = 4,
      .members = 4,
      .cuts = 5,
      .forgets = 3,
      .removes_absent = true,
      .is_durable = true,
      .before = shop_has_sent_a_value}},
    {"two tills return with an unsent value",
     {.cuts = 6,
      .power_losses = 1,
      .forgets = 3,
      .removes_absent = true,
      .messages = 1,
      .before = tills_share_an_unsent_value}},
    {"two tills return with an unsent value, a host joins",
     {.hosts = 4,
      .cuts = 6,
      .forgets = 2,
      .removes_absent = true,
      .is_durable = true,
      .before = tills_share_an_unsent_value}},
    {"hosts rest, and power fails", {.cuts = 4, .power_losses = 2, .rests = 3, .messages = 1}},
    {"a till returns that has forgotten the writer of an unsent value",
     {.cuts = 6,
      .forgets = 3,
      .removes_absent = true,
      .messages = 1,
      .is_durable = true,
      .before = till_forgets_the_writer}},
}};

}
