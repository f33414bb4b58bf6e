#include "sim/queues.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdio>
#include <format>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "core/key.h"
#include "replica/write/list.h"
#include "replica/write/stream.h"
#include "sim/fleet.h"
#include "sim/metadata_check.h"
#include "sim/satellite_run.h"

namespace starling::sim {
namespace {

using namespace std::chrono_literals;

class QueueRun {
 public:
  explicit QueueRun(std::uint64_t seed)
      : prng_{seed},
        fleet_{{.hosts = seed % 16 == 0 ? 11 : 2 + seed % 4,
                .seed = seed,
                .loss_per_1000 = prng_.below(3) * 20,
                .offices = seed % 3 == 0 ? 1U : 0U,
                .has_history = seed % 5 == 0,
                .misses_per_1000 = prng_.below(3) * 100}},
        applications_(fleet_.size()),
        changes_hosts_{seed % 7 >= 4} {}

  void add_satellites(std::size_t count, std::uint64_t seed, bool story) {
    SatelliteRun::Options options{.satellites = count,
                                  .seed = seed,
                                  .knobs = fleet_.knobs(),
                                  .shared_prefixes = {"0", "1", "2", "3", "catalogue:"},
                                  .own_prefixes = {"4", "5"},
                                  .is_ordinary = !changes_hosts_,
                                  .writes_catalogue = true};
    for (std::size_t host = 0; host < fleet_.size(); ++host)
      options.members.push_back(&fleet_.host(host));
    const auto tell = [this, story, began = fleet_.now()](const std::string& text) {
      if (story)
        std::puts(std::format("{:9.3f} s  {}", seconds_of(fleet_.now() - began), text).c_str());
    };
    const auto report = [this, tell](const Violation& violation) {
      const auto text = std::format("{}: {}", name_of(violation.invariant), violation.detail);
      tell("VIOLATED " + text);
      outcome_.broken.insert(text);
    };
    const auto skip = [this](core::Duration time) {
      for (std::size_t host = 0; host < fleet_.size(); ++host) fleet_.host(host).skip(time);
      satellites_->on_skip(time);
    };
    satellites_.emplace(std::move(options), fleet_.timeline(), Reporter{report, tell, story}, skip);
  }

  QueueOutcome play() {
    fleet_.found(fleet_.size());
    fleet_.run_for(10s);
    for (int round = 0; round < 10; ++round) {
      suffer_some_fault();
      if (changes_hosts_) change_some_host();
    }
    fleet_.network().heal();
    is_writing_ = false;
    if (satellites_) satellites_->close_catalogue();
    for (int round = 0; round < 3; ++round) {
      check(fleet_.run_until([this] { return fleet_.is_equal(); }, 5min).has_value(),
            "hosts agree");
      for (const auto id : std::exchange(lost_ids_, {}))
        fleet_.deliver(0, node::LocalForget{fleet_.reply_to(0), core::to_text(id)});
      fleet_.run_for(40s);
      work(12);
    }
    fleet_.run_for(10s);
    audit();
    if (satellites_) satellites_->audit();
    return outcome_;
  }

 private:
  using End = replica::List::End;
  // Nobody removes from the log. The first host trims the orders. All trim and delete the third.
  enum Key : std::size_t { log, orders, capped, jobs, edited, keys };
  // The value of an entry or item: its writer, and a number that grows.
  using Tag = std::pair<std::size_t, std::size_t>;
  struct Reader {
    crdt::StreamId cursor{};
    std::set<Tag> read{};
    std::uint64_t waiting = 0;
  };
  struct Application {
    bool is_busy = false;
    std::size_t disks_lost = 0;
    std::array<Reader, jobs> readers{};
    std::vector<Tag> list{};
  };
  // What one run of a call has seen.
  struct Seen {
    std::array<std::vector<std::pair<crdt::StreamId, Tag>>, jobs> entries{};
    std::array<std::uint64_t, jobs> waiting{};
    std::vector<Tag> popped{};
    std::vector<Tag> list{};
  };

  static core::Bytes text_of(const Tag& tag) {
    return std::format("{:03}{:0197}", tag.first, tag.second);
  }
  static Tag tag_of(core::BytesView text) {
    return {std::stoul(std::string{text.substr(0, 3)}), std::stoul(std::string{text.substr(3)})};
  }
  static node::Collection& open(node::RecordAccess& records, std::size_t key) {
    return records.collection(core::encode_key(std::to_string(key)));
  }
  std::size_t writer_of(std::size_t host) const {
    return host + fleet_.size() * applications_[host].disks_lost;
  }
  void check(bool holds, const char* promise) {
    if (!holds) outcome_.broken.emplace(promise);
  }

  // A host crashes while it is cut off, so that only a repair can bring its backlog.
  void suffer_some_fault() {
    auto& network = fleet_.network();
    const auto host = prng_.below(fleet_.size());
    const bool is_narrow = prng_.chance(1, 3);
    if (is_narrow) network.narrow(host);
    if (prng_.chance(2, 3)) fleet_.split(1 + prng_.below(fleet_.size() - 1));
    if (prng_.chance(1, 6)) fleet_.host(host).pause(2s);
    work(prng_.below(20));
    if (prng_.chance(2, 3)) {
      prng_.chance(1, 2) ? fleet_.lose_power(host) : fleet_.kill(host);
      applications_[host].is_busy = false;
      work(prng_.below(5));
      fleet_.start(host);
    }
    fleet_.split(0);
    work(prng_.below(30));
    if (is_narrow) network.widen(host);
    if (prng_.chance(1, 8)) fleet_.run_for(80s);  // Time to purge.
  }

  void change_some_host() {
    const auto host = prng_.below(fleet_.size());
    const auto offset_ms = static_cast<std::int64_t>(prng_.below(401)) - 200;
    fleet_.host(host).step_clock(offset_ms - std::exchange(offsets_ms_[host], offset_ms));
    fleet_.host(host).slow_down(prng_.chance(1, 3));
    if (host != 0 && prng_.chance(1, 3)) replace_disk(host);
  }

  // The others may have got any part of its last writes.
  void replace_disk(std::size_t host) {
    fleet_.kill(host);
    lost_ids_.push_back(fleet_.host(host).id());
    for (auto& tags : confirmed_)
      std::erase_if(tags, [&](const Tag& tag) { return tag.first == writer_of(host); });
    applications_[host] = {.disks_lost = applications_[host].disks_lost + 1};
    fleet_.run_for(1min);
    fleet_.host(host).put_image(nullptr);
    fleet_.invite(host);
    const auto is_ready = [&] { return fleet_.host(host).status()->refuses_writes.empty(); };
    check(fleet_.run_until(is_ready, 1min).has_value(), "a new host gets ready");
  }

  void work(std::uint64_t steps) {
    for (; steps > 0; --steps) {
      for (std::size_t host = 0; host < fleet_.size(); ++host) {
        if (fleet_.host(host).is_up() && !applications_[host].is_busy) call(host);
      }
      fleet_.run_for(1ms * prng_.below(prng_.chance(1, 4) ? 5 : 600));
    }
  }

  void call(std::size_t host) {
    const Tag tag{writer_of(host), ++calls_};
    const std::size_t key = is_writing_ ? prng_.below(keys) : std::size_t{keys};
    const auto seen = std::make_shared<Seen>();  // By the body and the answer.
    node::LocalCall call;
    call.is_write = call.may_run_again = true;
    call.ack = node::Ack::durable;
    call.body = [=, this, dice = prng_.next()](node::RecordAccess& records) {
      if (key != keys) write(records, key, tag, core::Prng{dice});
      *seen = read(records, host);
      if (!records.has_cache_misses())
        maybe_popped_.insert(seen->popped.begin(), seen->popped.end());
      return core::Bytes{};
    };
    call.reply_to.answer = [=, this](const node::LocalReply& reply) {
      applications_[host].is_busy = false;
      if (std::holds_alternative<node::Refused>(reply)) return check(false, "no call is refused");
      if (key != keys) confirmed_[key].insert(tag);
      judge(applications_[host], *seen);
    };
    applications_[host].is_busy = true;
    fleet_.deliver(host, std::move(call));
  }

  static void trim(replica::Stream stream, crdt::StreamId last, std::uint64_t kept) {
    std::vector<core::Bytes> names;
    stream.each({{}, last}, core::Direction::forwards, [&](const replica::Stream::Entry& entry) {
      if (names.size() + kept < stream.state().shown) names.emplace_back(entry.name);
      return true;
    });
    for (const auto& name : names) stream.trim(name);
  }

  static void write(node::RecordAccess& records, std::size_t key, const Tag& tag, core::Prng dice) {
    auto& collection = open(records, key);
    if (key == jobs) return void(replica::List{collection}.push(End::left, text_of(tag)));
    if (key == edited) return edit(replica::List{collection}, tag, dice);
    if (key == capped && dice.chance(1, 12)) collection.replace({{.tombstone = true}});
    replica::Stream{collection}.add(std::array<core::Bytes, 2>{"f", text_of(tag)});
    if (key == capped) trim(replica::Stream{collection}, crdt::StreamId::max(), 5);
  }

  static void edit(replica::List list, const Tag& tag, core::Prng dice) {
    const auto end = dice.chance(1, 2) ? End::left : End::right;
    core::Bytes position;
    list.each(end, dice.below(12), [&](const replica::Element& item) {
      position = item.name;
      return false;
    });
    if (position.empty()) return void(list.push(end, text_of(tag)));
    if (dice.chance(1, 2)) return list.erase(position);
    if (dice.chance(1, 3)) return list.set(position, text_of(tag));
    list.insert(position, end, text_of(tag));
  }

  Seen read(node::RecordAccess& records, std::size_t host) const {
    Seen seen;
    const auto& readers = applications_[host].readers;
    for (const auto key : {log, orders, capped}) {
      replica::Stream stream{open(records, key)};
      stream.each(replica::IdRange::after(readers[key].cursor), core::Direction::forwards,
                  [&](const replica::Stream::Entry& entry) {
                    seen.entries[key].emplace_back(entry.id,
                                                   tag_of(crdt::fields_of(entry.payload)[1]));
                    return true;
                  });
      seen.waiting[key] = stream.state().waiting;
    }
    replica::List{open(records, edited)}.each(End::left, 0, [&](const replica::Element& item) {
      seen.list.push_back(tag_of(item.value));
      return true;
    });
    if (host != 0) return seen;
    trim(replica::Stream{open(records, orders)}, readers[orders].cursor, 0);
    while (seen.popped.size() < 16) {
      const auto job = replica::List{open(records, jobs)}.pop(End::right);
      if (!job) break;
      seen.popped.push_back(tag_of(*job));
    }
    return seen;
  }

  void judge(Application& application, const Seen& seen) {
    for (const auto key : {log, orders, capped}) {
      auto& [cursor, tags, waiting] = application.readers[key];
      for (const auto& [id, tag] : seen.entries[key]) {
        check(tags.insert(tag).second, "no entry is read twice");
        const auto later = tags.upper_bound(tag);
        check(later == tags.end() || later->first != tag.first,
              "entries come in their writer's order");
        cursor = id;
      }
      waiting = seen.waiting[key];
      outcome_.waits_seen += waiting > 0 ? 1 : 0;
      outcome_.entries_read += seen.entries[key].size();
    }
    for (const auto& job : seen.popped) check(popped_.insert(job).second, "no job is popped twice");
    outcome_.jobs_popped = popped_.size();
    application.list = seen.list;
  }

  void audit() {
    const auto& first = applications_[0];
    check(std::ranges::includes(maybe_popped_, confirmed_[jobs]), "each job is popped");
    check(std::ranges::includes(first.readers[orders].read, confirmed_[orders]),
          "a trim takes only what was shown");
    for (std::size_t host = 0; host < fleet_.size(); ++host) {
      const auto& [is_busy, disks_lost, readers, list] = applications_[host];
      check(!is_busy, "each call is answered");
      check(std::ranges::includes(readers[log].read, confirmed_[log]), "no entry is skipped");
      check(readers[log].read == first.readers[log].read, "all hosts show the same entries");
      check(std::ranges::none_of(readers, &Reader::waiting), "no entry waits for ever");
      check(list == first.list, "a list has one order");
      Stored stored;
      for (const auto& one : fleet_.host(host).everything().records)
        stored.records[one.key] = one.record;
      for (const auto& one : fleet_.host(host).derived().records)
        stored.derived[one.key] = one.record;
      check(check_metadata(host, stored).empty(), "the metadata follow the records");
      check(check_swept(host, stored).empty(), "the indexes follow the records");
    }
  }

  core::Prng prng_;
  Fleet fleet_;
  std::vector<Application> applications_;  // They outlive the crashes of their hosts.
  const bool changes_hosts_;
  std::map<std::size_t, std::int64_t> offsets_ms_;  // Of the clocks, by host.
  std::vector<core::NodeId> lost_ids_;
  std::array<std::set<Tag>, keys> confirmed_;
  std::set<Tag> popped_;
  std::set<Tag> maybe_popped_;  // Also by calls whose answer was lost in a crash.
  std::size_t calls_ = 0;
  bool is_writing_ = true;
  std::optional<SatelliteRun> satellites_;
  QueueOutcome outcome_;
};

}

QueueOutcome play_queues(std::uint64_t seed, std::size_t satellites, bool story) {
  QueueRun run{seed};
  if (satellites > 0) run.add_satellites(satellites, seed, story);
  return run.play();
}

}
