// A model of skipped versions, with the real logs of gossip/: a writer, a host that forwards, and
// one behind it. The writer overwrites strings, changes their TTLs, and replaces a set. Links fall
// behind, recover and break, and large values make the logs free memory.

#include "gossip/coalescing.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <deque>
#include <format>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "core/key.h"
#include "core/prng.h"
#include "gossip/forward_log.h"
#include "gossip/rumours.h"
#include "support/guards.h"

namespace starling::model::coalescing_test {
namespace {

using core::Guard;

constexpr core::NodeId writer{1};
constexpr core::NodeId office{2};
constexpr core::NodeId shop{3};
constexpr std::uint64_t full_hour_ms = 3'600'000;
const auto set_key = core::encode_key("set");

core::Bytes member(std::uint64_t number) {
  return core::encode_element(set_key, core::Kind::member, std::to_string(number));
}

struct Receiver {
  std::map<core::Bytes, core::RecordHead> heads;
  std::set<core::Hlc> met;
  core::Hlc newest;

  bool holds(const core::Bytes& key, const core::RecordHead& head) {
    return heads[key] >= head || (core::is_element(key) && heads[set_key].stamp > head.stamp);
  }
  // Returns the broken promise, if any.
  std::string take(const gossip::Rumours& message) {
    if (message.follows > newest) return "a gap";
    newest = std::max(newest, gossip::newest_of(message));
    for (const auto& [key, record] : *message.records) {
      if (record.is_bare && heads[key].stamp < record.head.stamp) return "a TTL without its value";
      heads[key] = std::max(heads[key], record.head);
      met.insert(record.head.made().hlc);
    }
    return heads[member(0)].stamp < heads[set_key].stamp
               ? "the set lacks a member of all its versions"
               : "";
  }
};

class Line {
 public:
  explicit Line(std::uint64_t seed) : prng_{seed}, value_bytes_{seed % 16 == 0 ? 100'000U : 200U} {
    log_.set_peers(std::vector{office});
    log_.on_link_up(office);
  }

  std::string run() {
    const auto send_chance = 2 + prng_.below(30);
    for (int step = 0; step < 500 && broken_.empty(); ++step) {
      write();
      if (prng_.chance(1, 2)) log_.on_sync_begun();
      if (prng_.chance(send_chance, 100)) send(prng_.chance(9, 10));
      if (prng_.chance(send_chance, 100)) deliver();
      if (prng_.chance(send_chance, 200)) forward(prng_.chance(9, 10));
      if (prng_.chance(1, 100)) break_link();
    }
    now_ms_ += 1'000;
    while (send(true) || deliver() || forward(true)) {
    }
    check_end();
    return broken_;
  }
  std::uint64_t skipped() const { return log_.counts().skipped; }

 private:
  core::Stamp stamp() { return {core::Hlc::from_ms(now_ms_ += 1 + prng_.below(20)), writer}; }
  void add(const core::Bytes& key, const core::RecordHead& head, std::size_t bytes) {
    written_.emplace_back(key, head);
    newest_[key] = head;
    log_.add({key, {head, core::Bytes(bytes, 'v')}});
  }
  void write() {
    const auto dice = prng_.below(10);
    const auto key = core::encode_key("k" + std::to_string(prng_.below(3)));
    if (dice < 2 && newest_.contains(key))
      return add(
          key,
          {.stamp = newest_[key].stamp, .kind = core::ChangeKind::ttl_change, .amended = stamp()},
          value_bytes_);
    if (dice < 7) return add(key, {.stamp = stamp()}, value_bytes_);
    if (dice < 9) return add(member(0), {.stamp = stamp()}, 700);
    const auto floor = stamp();
    for (const auto number : {std::uint64_t{0}, 1 + prng_.below(1'000)})
      add(member(number), {.stamp = stamp()}, 700);
    add(set_key,
        {.stamp = floor,
         .tombstone = true,
         .kind = core::ChangeKind::replacement,
         .amended = stamp()},
        0);
  }

  std::optional<core::Hlc> segment_end(bool is_behind) const {
    return is_behind ? std::optional{gossip::last_cut_end(core::Hlc::from_ms(now_ms_))}
                     : std::nullopt;
  }
  bool send(bool is_behind) {
    auto message = log_.take(office, core::Hlc::from_ms(now_ms_ + 1), {}, segment_end(is_behind));
    if (message) on_their_way_.push_back(*message);
    return message.has_value();
  }
  void break_link() {
    on_their_way_.clear();
    log_.on_link_up(office);
  }
  bool deliver() {
    if (on_their_way_.empty()) return false;
    auto message = on_their_way_.front();
    on_their_way_.pop_front();
    note(message.first_sequence == std::exchange(next_sequence_, message.through() + 1)
             ? ""
             : "sequences are missing");
    note(office_.take(message));
    note(log_.on_ack(office, {message.through()}) ? "" : "a wrong acknowledgement");
    for (const auto& [key, head] : written_) {
      if (log_.held_by(head.made().hlc) == 1 && !office_.holds(key, head))
        note("WAIT returns too early");
    }
    message.route = gossip::Route::tree;
    message.origin = writer;
    forwarded_.add(message, {shop});
    return true;
  }
  bool forward(bool is_behind) {
    const auto message = forwarded_.take(shop, {}, segment_end(is_behind));
    if (!message) return false;
    note(shop_.take(*message));
    forwarded_.on_ack(shop, message->first_sequence, {});
    return true;
  }

  void check_end() {
    std::map<core::Bytes, core::Hlc> at_full_hour;
    for (const auto& [key, head] : written_) {
      if (!shop_.holds(key, head)) note("a write has not arrived");
      if (head.made().hlc.ms() <= full_hour_ms && !core::is_element(key))
        at_full_hour[key] = head.made().hlc;
    }
    for (const auto& [key, made] : at_full_hour)
      note(shop_.met.contains(made) ? "" : "the full hour is missing");
    note(log_.held_by(written_.back().second.made().hlc) == 1 ? "" : "WAIT does not return");
    note(log_.bytes() + forwarded_.bytes() == 0 ? "" : "a log is not empty");
  }
  void note(const std::string& broken) {
    if (broken_.empty()) broken_ = broken;
  }

  core::Prng prng_;
  std::size_t value_bytes_;
  std::uint64_t now_ms_ = full_hour_ms - 3'000;
  std::vector<std::pair<core::Bytes, core::RecordHead>> written_;
  std::map<core::Bytes, core::RecordHead> newest_;
  gossip::RumourLog log_;
  std::deque<gossip::Rumours> on_their_way_;
  std::uint64_t next_sequence_ = 1;
  gossip::ForwardLog forwarded_;
  Receiver office_;
  Receiver shop_;
  std::string broken_;
};

std::string first_broken() {
  std::uint64_t skipped = 0;
  for (std::uint64_t seed = 1; seed <= 500; ++seed) {
    Line line{seed};
    if (const auto broken = line.run(); !broken.empty())
      return std::format("{} (seed {})", broken, seed);
    skipped += line.skipped();
  }
  return skipped > 50'000 ? "" : "few versions were skipped";
}

TEST_CASE("links that skip versions lose no write, and keep WAIT, replacements and full hours") {
  CHECK(first_broken() == "");
}

TEST_CASE("without one rule of skipping, they do not") {
  for (const auto& [guard, broken] : {std::pair{Guard::successor_has_value, "a TTL without"},
                                      {Guard::successor_before_base, "the set lacks"},
                                      {Guard::held_after_successors, "WAIT returns"}}) {
    core::left_out = guard;
    const auto found = first_broken();
    CHECK_MESSAGE(found.starts_with(broken), found);
    core::left_out = Guard::none;
  }
}

}
}
