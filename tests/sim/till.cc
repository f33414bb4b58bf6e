#include "sim/till.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <chrono>
#include <format>
#include <memory>
#include <ranges>
#include <utility>

#include "core/key.h"
#include "crdt/element.h"
#include "node/api/options.h"
#include "replica/write/stream.h"
#include "satellite/receipt.h"
#include "satellite/upload_state.h"

namespace starling::sim {
namespace {

using namespace std::chrono_literals;
using crdt::Type;
using satellite::RowsState;

constexpr std::size_t keys_per_prefix = 10;
// The first keys outlast the run, and only the till writes them. So it knows their values.
constexpr std::size_t lasting_keys = 4;
constexpr std::uint64_t ten_years_ms = 3'650 * 86'400'000ULL;
// The pauses after a refusal last up to five minutes.
constexpr core::Duration uploads_end_within = 7min;

core::Bytes stream_name(std::size_t stream) {
  return core::Bytes{uploads_prefix} + (stream == 0 ? "alarms" : "orders");
}

// Empty unless the record is an entry of a shared stream.
core::BytesView payload_of(core::BytesView key, const core::Record& record) {
  if (!core::is_element(key) || core::is_ttl_record(key) || record.head.tombstone) return {};
  const auto element = core::split_element(key);
  const auto name = core::decode_key(element.base).value();
  if (name != stream_name(0) && name != stream_name(1)) return {};
  if (!crdt::entry_of_name(core::unescape(element.escaped))) return {};
  return crdt::split_value(element, record.value).payload;
}

// A counter arrives as a string, which has another size.
KeyReading as_rows(KeyReading reading) {
  if (reading.type == Type::string) reading.size = 0;
  return reading;
}

void write_some(node::RecordAccess& records, const core::Bytes& key, bool may_expire,
                core::Prng dice) {
  const auto value = std::to_string(dice.below(1'000));
  const auto some_expiry = [&]() -> std::uint64_t {
    if (dice.chance(1, 2)) return 0;
    return records.now_ms() + (may_expire ? 1 + dice.below(20'000) : ten_years_ms);
  };
  const auto present = records.describe(key).type;
  const auto action = dice.below(12);
  if (action == 0) return void(records.erase(key));
  if (action == 1) return void(records.amend(key, some_expiry()));
  auto type = present;
  if (action == 2) records.erase(key);
  if (action == 2 || present == Type::none)
    type = std::array{Type::string, Type::hash, Type::set, Type::zset}[dice.below(4)];
  if (action == 3) return void(records.put(key, value, some_expiry()));

  auto& collection = records.collection(key);
  if (type == Type::string) return collection.add(crdt::Decimal::from_integer(1));
  for (auto left = 1 + dice.below(dice.chance(1, 6) ? 12 : 2); left > 0; --left) {
    // A long name is not part of its element's key.
    const auto letter = static_cast<char>('a' + dice.below(12));
    const core::Bytes name(letter == 'a' ? core::limits::short_name_bytes_max + 1 : 1, letter);
    if (dice.chance(1, 4)) {
      collection.erase(type, name);
    } else if (type == Type::zset) {
      collection.put(type, {.name = name, .score = static_cast<double>(dice.below(10))});
    } else {
      collection.put(type, {name, type == Type::hash ? core::BytesView{value} : ""});
    }
  }
}

std::uint64_t upload_number_on(Host& member, const std::string& name) {
  const auto records = member.everything().records;
  const auto key = satellite::Receipt::key_of(name);
  const auto found = std::ranges::find(records, key, &ports::Listed::key);
  return found == records.end() ? 0 : satellite::Receipt::decode(found->record.value).number;
}

}

void add_uploads(satellite::Scope& scope, const std::string& name) {
  scope.send = {stream_name(0), stream_name(1)};
  scope.write = {std::format("{}{}:", uploads_prefix, name)};
}

// The simulated satellites name themselves in the field "by".
Violations check_senders(Host& member) {
  for (const auto& one : member.everything().records) {
    const auto payload = payload_of(one.key, one.record);
    if (payload.empty()) continue;
    const auto fields = crdt::fields_of(payload);
    const auto names = fields | std::views::stride(2);
    const auto count = fields.size();
    bool is_true = count >= 6 && count % 2 == 0;
    is_true = is_true && fields[count - 4] == "_satellite" && fields[count - 2] == "_id";
    is_true = is_true && std::ranges::count(names, "_satellite") == 1;
    is_true = is_true && std::ranges::count(names, "_id") == 1;
    is_true = is_true && (fields[count - 3] == thief_name || fields[count - 3] == fields[1]);
    if (is_true) continue;
    return {{Invariant::satellite_stays_in_scope,
             std::format("host {} has an entry of {} fields without its true sender",
                         member.index(), count)}};
  }
  return {};
}

Till::Till(Options options, Satellite& satellite, std::vector<Host*> members, Timeline& timeline,
           core::Prng prng)
    : options_{options},
      satellite_{satellite},
      members_{std::move(members)},
      timeline_{timeline},
      prng_{prng} {
  for (std::size_t number = 0; number < keys_per_prefix; ++number) {
    keys_.push_back(core::encode_key(satellite.scope().write.front() + std::to_string(number)));
    if (number < lasting_keys) disk_.versions[keys_.back()][0] = KeyReading{};
  }
}

void Till::report(Invariant invariant, std::string detail, Excuse excuse) const {
  satellite_.reporter().violated({invariant, std::move(detail), excuse});
}

// ---- calls --------------------------------------------------------------------------------------

void Till::start() {
  act();
  watch();
}

void Till::let_members_write(bool may_write) {
  may_members_write_ = may_write;
  satellite_.lose_uploads(!may_write);
}

void Till::act() {
  if (is_stopped_ || calls_ >= options_.calls) return;
  // It slows down, so that some calls are left for the time when the members purge.
  const auto pause_ms = prng_.chance(1, 4) ? 2 : 100 + 1'500 * calls_ / options_.calls;
  timeline_.after(1ms * prng_.below(pause_ms), [this] { act(); });
  if (!host_.is_up()) return;
  const auto dice = prng_.below(30);
  if (dice < 10) return add_entry();
  if (dice < 27) return change_key();
  dice < 29 ? wait() : overwrite();
}

void Till::add_entry() {
  const std::size_t stream = prng_.chance(1, 4) ? 0 : 1;
  if (host_.node().access_to(0, stream_name(stream)) != satellite::Access::outbox) return;
  ++calls_;
  const bool is_durable = prng_.chance(1, 2);
  const auto last_run = std::make_shared<std::size_t>();
  const auto add = [=, this](node::RecordAccess& records) {
    *last_run = entries_.size();
    std::vector<core::Bytes> fields{"by", satellite_.name(), "n", std::to_string(*last_run)};
    auto& collection = records.collection(core::encode_key(stream_name(stream)));
    const auto id = replica::Stream{collection}.add(fields);
    fields.insert(fields.end(), {"_satellite", satellite_.name(), "_id", id.text()});
    entries_.push_back({stream, std::move(fields), satellite_.starts()});
    disk_.entries.insert(*last_run);
  };
  auto call = write_call(add, [=, this](const node::LocalReply& reply) {
    if (std::holds_alternative<node::Refused>(reply)) return;
    entries_[*last_run].fate = is_durable ? Entry::Fate::durable : Entry::Fate::acknowledged;
  });
  if (is_durable) call.ack = node::Ack::durable;
  host_.deliver(std::move(call));
}

void Till::change_key() {
  const auto index = prng_.below(keys_.size());
  const auto& key = keys_[index];
  if (host_.node().access_to(0, core::decode_key(key).value()) != satellite::Access::owned) return;
  ++calls_;
  const bool is_durable = prng_.chance(1, 2);
  struct Run {
    std::optional<KeyReading> unknown{};  // What it has found, if no call has written that.
    std::uint64_t version = 0;
  };
  const auto last = std::make_shared<Run>();
  const auto change = [=, this, dice = core::Prng{prng_.next()}](node::RecordAccess& records) {
    if (index >= lasting_keys) return write_some(records, key, true, dice);
    const auto before = as_rows(reading_of(records, key));
    *last = {is_known(key, before) ? std::nullopt : std::optional{before}, ++last_version_};
    write_some(records, key, false, dice);
    if (!disk_.versions.contains(key)) disk_.versions[key][0] = std::nullopt;
    disk_.versions[key][last->version] = as_rows(reading_of(records, key));
  };
  auto call = write_call(change, [=, this](const node::LocalReply& reply) {
    const auto* const answer = std::get_if<node::Answer>(&reply);
    if (answer == nullptr || index >= lasting_keys) return;
    if (last->unknown) report_undone(key, *last->unknown);
    if (!is_durable || answer->written == core::Hlc{}) return;
    std::erase_if(disk_.versions[key], [&](const auto& one) { return one.first < last->version; });
  });
  if (is_durable) call.ack = node::Ack::durable;
  host_.deliver(std::move(call));
}

bool Till::is_known(const core::Bytes& key, const KeyReading& reading) const {
  const auto versions = disk_.versions.find(key);
  return versions == disk_.versions.end() ||
         std::ranges::any_of(versions->second, [&](const auto& one) {
           return !one.second || one.second->has_content_of(reading);
         });
}

void Till::report_undone(const core::Bytes& key, const KeyReading& reading) {
  report(Invariant::no_uploaded_write_undone,
         std::format("it reads {} as {}", text_of_key(key), reading.text()),
         excuse_if(has_downloaded_ && options_.may_lose_writes, Exemption::upload_lost_with_disk));
}

void Till::wait() {
  std::vector<std::size_t> awaited;
  for (const auto number : disk_.entries) {
    const auto& entry = entries_[number];
    const bool is_here = entry.process == satellite_.starts() && entry.fate != Entry::Fate::ran;
    if (is_here && entry.fate != Entry::Fate::delivered) awaited.push_back(number);
  }
  const auto on_reply = [this, awaited](const node::LocalReply& reply) {
    const auto* const holders = std::get_if<node::Holders>(&reply);
    if (holders == nullptr || holders->peers == 0 || awaited.empty()) return;
    std::set<std::size_t> held;
    for (auto* const member : members_) held.merge(entries_on(*member));
    for (const auto number : awaited) {
      if (std::exchange(entries_[number].fate, Entry::Fate::delivered) == Entry::Fate::delivered)
        continue;
      if (held.contains(number)) continue;
      report(Invariant::no_entry_lost, std::format("WAIT returns before entry {} arrives", number),
             excuse_if(options_.may_lose_writes, Exemption::upload_lost_with_disk));
    }
  };
  host_.deliver(node::LocalWait{.reply_to = {{1}, on_reply}, .written = {}, .peers = 1});
}

// As an undo at the office does. The satellite must change the key back.
void Till::overwrite() {
  if (!may_members_write_) return;
  const auto& key = keys_[lasting_keys + prng_.below(keys_.size() - lasting_keys)];
  const core::Prng dice{prng_.next()};
  members_[prng_.below(members_.size())]->deliver(
      write_call([key, dice](auto& records) { write_some(records, key, true, dice); }));
}

std::optional<std::size_t> Till::number_of(core::BytesView payload) const {
  if (payload.empty()) return std::nullopt;
  const auto fields = crdt::fields_of(payload);
  if (fields.size() < 4 || fields[1] != satellite_.name()) return std::nullopt;
  if (fields.size() > 4 && fields[fields.size() - 3] != satellite_.name()) return std::nullopt;
  auto number = entries_.size();
  std::from_chars(fields[3].data(), fields[3].data() + fields[3].size(), number);
  return number;
}

std::set<std::size_t> Till::entries_on(Host& host) const {
  std::set<std::size_t> numbers;
  for (const auto& one : host.everything().records) {
    if (const auto number = number_of(payload_of(one.key, one.record))) numbers.insert(*number);
  }
  return numbers;
}

// ---- disks --------------------------------------------------------------------------------------

void Till::on_old_disk(Disk disk) {
  disk_ = std::move(disk);
  has_changed_disk_ = true;
  const auto rows = satellite::UploadState::decode(host_.meta(ports::Meta::uploads)).rows;
  if (rows.prefixes.empty()) disk_.versions.clear();  // It will download them.
  has_downloaded_ |= rows.prefixes.empty();
  may_stop_ = true;
  if (rows.prefixes.empty() || rows.ownership != RowsState::Ownership::owning) return;

  const auto number = node::decode_meta_number(host_.meta(ports::Meta::upload_number));
  const auto is_ahead = [&](Host* member) {
    return upload_number_on(*member, satellite_.name()) > number;
  };
  const auto stays_ahead = [&](Host* member) {
    return is_ahead(member) && member->batches_synced() == member->batches_written();
  };
  if (std::ranges::any_of(members_, is_ahead)) evidence_ = Evidence::on_some_members;
  if (!options_.may_lose_writes && std::ranges::all_of(satellite_.upstreams(), stays_ahead))
    evidence_ = Evidence::on_all_upstreams;
}

// The new disk must get all that the members have confirmed.
void Till::before_new_disk() {
  disk_.entries.clear();
  if (!is_settled()) disk_.versions.clear();
  evidence_ = Evidence::none;
  may_stop_ = false;
  has_changed_disk_ = has_downloaded_ = true;
}

bool Till::has_stopped() const {
  const auto state = satellite::UploadState::decode(host_.meta(ports::Meta::uploads));
  return state.rows.ownership == RowsState::Ownership::old_copy && may_stop_;
}

void Till::keep_data() {
  satellite_.reporter().tell("joins again, and keeps its data");
  satellite_.kill();
  auto state = satellite::UploadState::decode(host_.meta(ports::Meta::uploads));
  state.rows.ownership = RowsState::Ownership::claiming;
  host_.put_meta(ports::Meta::uploads, state.encode());
  evidence_ = Evidence::none;
  may_stop_ = false;
  satellite_.start();
}

bool Till::is_settled() const {
  const auto status = host_.status(node::Node::Members::none);
  if (!status || !status->uploads) return false;
  return status->uploads->is_confirmed && status->uploads->backlog.is_empty();
}

void Till::watch() {
  timeline_.after(900ms, [this] { watch(); });
  const auto status = host_.status(node::Node::Members::none);
  if (!status || !status->uploads) return;
  const auto& uploads = *status->uploads;
  if (uploads.problem == satellite::UploadStatus::Problem::old_copy) {
    evidence_ = Evidence::none;
    if (!std::exchange(may_stop_, true))
      report(Invariant::only_old_disks_stop, "it stops uploading its rows");
  }
  if (uploads.is_confirmed && evidence_ != Evidence::none) {
    const bool may_pass = std::exchange(evidence_, Evidence::none) == Evidence::on_some_members;
    report(Invariant::only_old_disks_stop, "an old disk goes on uploading its rows",
           excuse_if(may_pass, Exemption::old_disk_unnoticed));
  }
  if (uploads.missing_entries > 0 && !std::exchange(has_reported_missing_, true)) {
    const bool has_cause = satellite_.has_failed_over() || options_.may_lose_writes;
    report(Invariant::no_warning_without_cause, "it reports missing entries",
           excuse_if(has_cause, Exemption::entries_on_other_member));
  }
}

// ---- the end ------------------------------------------------------------------------------------

void Till::audit() {
  std::erase_if(members_, [](Host* member) { return !member->is_up(); });
  const auto end = timeline_.time() + uploads_end_within;
  auto missing = what_is_missing();
  while (missing && timeline_.time() < end) {
    if (has_stopped()) keep_data();
    timeline_.run_until(timeline_.time() + 3s);
    missing = what_is_missing();
  }
  if (missing) report(Invariant::members_get_all_uploads, *missing);
  for (const auto& [key, reading] : read_rows(host_)) {
    if (!is_known(key, reading)) report_undone(key, reading);
  }
  check_entries(*members_.front());
}

KeyReadings Till::read_rows(Host& host) {
  const auto readings = std::make_shared<std::optional<KeyReadings>>();
  read_keys(host, {keys_.begin(), keys_.end()}, [readings](auto found) { *readings = found; });
  for (int step = 0; step < 1'000 && !*readings; ++step)
    timeline_.run_until(timeline_.time() + 10ms);
  auto rows = readings->value_or(KeyReadings{});
  for (auto& reading : std::views::values(rows)) reading = as_rows(reading);
  return rows;
}

std::optional<std::string> Till::what_is_missing() {
  if (!is_settled()) {
    const auto status = host_.status(node::Node::Members::none);
    const auto uploads = status ? status->uploads : std::nullopt;
    if (!uploads) return "it has no uploads";
    return std::format("its backlog has {}, problem {}, {}confirmed, {} prefixes loading",
                       satellite::text_of(uploads->backlog), std::to_underlying(uploads->problem),
                       uploads->is_confirmed ? "" : "not ", uploads->loading.size());
  }
  auto ours = read_rows(host_);
  for (auto* const member : members_) {
    auto theirs = read_rows(*member);
    if (ours.size() + theirs.size() < 2 * keys_.size()) return "a read is refused";
    for (const auto& key : keys_) {
      if (ours[key].has_content_of(theirs[key])) continue;
      return std::format("it reads {} as {}, and host {} as {}", text_of_key(key), ours[key].text(),
                         member->index(), theirs[key].text());
    }
    const auto entries = read_entries(*member);
    if (entries.size() != read_entries(*members_.front()).size() ||
        std::ranges::to<std::set>(entries) != entries_on(*member))
      return std::format("host {} does not show all entries", member->index());
  }
  return std::nullopt;
}

// Stream by stream, in the order in which a client reads them.
std::vector<std::size_t> Till::read_entries(Host& member) {
  const auto numbers = std::make_shared<std::vector<std::size_t>>();
  const auto is_done = std::make_shared<bool>();
  node::LocalCall call;
  call.may_run_again = true;
  call.reply_to.answer = [is_done](const node::LocalReply&) { *is_done = true; };
  call.body = [this, numbers](node::RecordAccess& records) {
    numbers->clear();
    for (const std::size_t stream : {0U, 1U}) {
      const auto visit = [&](const replica::Stream::Entry& entry) {
        if (const auto number = number_of(entry.payload)) numbers->push_back(*number);
        return true;
      };
      replica::Stream{records.collection(core::encode_key(stream_name(stream)))}.each(
          {{}, crdt::StreamId::max()}, core::Direction::forwards, visit);
    }
    return core::Bytes{};
  };
  member.deliver(std::move(call));
  for (int step = 0; step < 1'000 && !*is_done; ++step)
    timeline_.run_until(timeline_.time() + 10ms);
  return *numbers;
}

void Till::check_entries(Host& member) {
  for (const auto& one : member.everything().records) {
    const auto payload = payload_of(one.key, one.record);
    const auto number = number_of(payload);
    if (!number) continue;
    if (*number >= entries_.size() ||
        !std::ranges::equal(crdt::fields_of(payload), entries_[*number].fields) ||
        core::key_for_users(one.key) != core::encode_key(stream_name(entries_[*number].stream)))
      return report(Invariant::records_genuine, std::format("entry {} has changed", *number));
  }

  const bool has_cause =
      satellite_.has_failed_over() || has_changed_disk_ || options_.may_lose_writes;
  std::set<std::size_t> found;
  std::array<std::size_t, 2> highest{};
  for (const auto number : read_entries(member)) {
    auto& before = highest[entries_[number].stream];
    if (!found.insert(number).second) {
      report(Invariant::entries_arrive_once_in_order, std::format("entry {} is repeated", number),
             excuse_if(has_cause, Exemption::entry_repeated));
    } else if (number < before) {
      report(Invariant::entries_arrive_once_in_order, std::format("entry {} is late", number),
             excuse_if(has_cause, Exemption::entry_overtaken));
    }
    before = std::max(before, number);
  }
  entries_checked_ += found.size();
  check_losses(found);
}

void Till::check_losses(const std::set<std::size_t>& found) {
  std::set<std::size_t> rescued;
  for (auto* const member : members_) {
    for (const auto& one : member->rescued().records) {
      if (const auto number = number_of(payload_of(one.key, one.record))) rescued.insert(*number);
    }
  }
  const auto kept = entries_on(host_);
  for (std::size_t number = 0; number < entries_.size(); ++number) {
    const auto fate = entries_[number].fate;
    if (found.contains(number) || (fate < Entry::Fate::durable && !kept.contains(number))) continue;
    Excuse excuse;
    if (kept.contains(number)) {
      excuse = excuse_if(options_.may_revert, Exemption::entry_behind_receipt);
    } else {
      const bool went_with_disk = !disk_.entries.contains(number) && fate != Entry::Fate::delivered;
      excuse =
          excuse_if(went_with_disk || options_.may_lose_writes, Exemption::upload_lost_with_disk);
    }
    if (!excuse && rescued.contains(number)) excuse = Exemption::rescue_list;
    report(Invariant::no_entry_lost,
           std::format("the members lack entry {}, which it {}{}", number,
                       kept.contains(number) ? "still has" : "no longer has",
                       rescued.contains(number) ? "; it is on a rescue list" : ""),
           excuse);
    if (!excuse) return;
  }
}

}
