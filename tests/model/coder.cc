// The state of a cluster as bytes and as text.

#include <format>

#include "model/cluster.h"

namespace starling::model {

class Coder {
 public:
  explicit Coder(std::string& bytes) : bytes_{bytes}, is_reading_{!bytes.empty()} {}

  void number(auto& value) {
    using Value = std::remove_reference_t<decltype(value)>;
    if constexpr (sizeof(Value) == 1) {
      byte(value);
    } else {
      static_assert(sizeof(Value) == 2);
      auto low = static_cast<std::uint8_t>(value & 0xFF);
      auto high = static_cast<std::uint8_t>(value >> 8);
      byte(low);
      byte(high);
      value = static_cast<Value>(low | high << 8);
    }
  }
  void hlc(core::Hlc& hlc) {
    auto timestamp = timestamp_of(hlc);
    number(timestamp);
    if (is_reading_) hlc = hlc_of(timestamp);
  }
  void membership_history(stability::MembershipHistory& membership_history) {
    const auto intervals = membership_history.intervals();
    const auto size = count(intervals.size());
    for (std::size_t i = 0; i < size; ++i) {
      auto interval = is_reading_ ? stability::MembershipInterval{} : intervals[i];
      auto id = static_cast<std::uint8_t>(interval.id.value);
      number(id);
      hlc(interval.since);
      hlc(interval.until);
      hlc(interval.lost);
      number(interval.reason);
      hlc(interval.received);
      hlc(interval.newest);
      interval.id = {id};
      if (is_reading_) membership_history.add(interval);
    }
  }
  std::size_t count(std::size_t value) {
    auto narrow = static_cast<std::uint8_t>(value);
    byte(narrow);
    return narrow;
  }

  void host(Host& host) {
    number(host.id);
    number(host.belongs_to_cluster);
    number(host.is_joiner);
    number(host.was_current);
    number(host.clock);
    number(host.is_wrong);
    number(host.is_confirmed_far);
    number(host.first_cut);
    number(host.held);
    number(host.durable);
    number(host.rescued);
    number(host.seen);
    number(host.stored);
    number(host.stored_durably);
    number(host.is_cut_off);
    auto lease = host.lease.value_or(still);
    number(lease);
    if (is_reading_ && lease != still) host.lease = lease;
    number(host.former);
    number(host.removed);
    number(host.unmarked);
    if (is_reading_) {
      read_stability(host);
    } else {
      write_stability(host.stability);
    }
  }
  void message(Message& message) {
    number(message.kind);
    number(message.from);
    number(message.to);
    number(message.cut);
    number(message.version);
    number(message.is_giver_current);
    number(message.is_full);
    number(message.is_leased);
    number(message.horizon);
    number(message.since);
    membership_history(message.membership_history);
    number(message.acknowledged);
    for (auto& cut : message.frontier) number(cut);
    for (auto& cut : message.acknowledgements) number(cut);
  }
  void cluster(Cluster& cluster) {
    cluster.versions_.resize(count(cluster.versions_.size()));
    for (auto& version : cluster.versions_) {
      number(version.timestamp);
      number(version.origin);
      number(version.is_tombstone);
      number(version.amends);
      number(version.amends_origin);
      number(version.expires);
      number(version.knew);
    }
    cluster.hosts_.resize(count(cluster.hosts_.size()));
    for (auto& host : cluster.hosts_) this->host(host);
    cluster.message_count_ =
        static_cast<int>(count(static_cast<std::size_t>(cluster.message_count_)));
    for (int i = 0; i < cluster.message_count_; ++i) {
      message(cluster.messages_[static_cast<std::size_t>(i)]);
    }
    number(cluster.copy_.exists);
    if (cluster.copy_.exists) {
      number(cluster.copy_.host);
      number(cluster.copy_.held);
      number(cluster.copy_.seen);
      hlc(cluster.copy_.acknowledged);
      number(cluster.copy_.id);
      membership_history(cluster.copy_.membership_history);
    }
    for (auto& used : cluster.used_) number(used);
    number(cluster.window_);
    number(cluster.window_begin_);
    number(cluster.next_id_);
    number(cluster.acknowledged_);
    number(cluster.effective_);
    number(cluster.lost_);
    number(cluster.excused_);
    number(cluster.copied_id_);
    number(cluster.copied_);
    number(cluster.brought_late_);
    number(cluster.away_);
    number(cluster.returned_);
  }

 private:
  void byte(auto& value) {
    if (is_reading_) {
      value = static_cast<std::remove_reference_t<decltype(value)>>(bytes_.at(at_++));
    } else {
      bytes_.push_back(static_cast<char>(value));
    }
  }
  void write_stability(const stability::Stability& stability) {
    auto membership_history = stability.membership_history();
    this->membership_history(membership_history);
    for (auto value : {stability.horizon(), stability.completeness(), stability.acknowledged()}) {
      hlc(value);
    }
    for (const auto cut : stability.frontier()) count(static_cast<std::size_t>(number_of(cut)));
    for (const auto cut : stability.acknowledgements()) {
      count(static_cast<std::size_t>(number_of(cut)));
    }
    // The cut that a wait has chosen is left out, so that it begins again. Walks have it.
    const auto wait = stability.least_progress();
    if (count(wait.spreads_until != core::Cut{}) != 0)
      count(static_cast<std::size_t>(number_of(wait.spread)));
  }
  void read_stability(Host& host) {
    stability::MembershipHistory membership_history;
    this->membership_history(membership_history);
    core::Hlc horizon;
    core::Hlc completeness;
    core::Hlc acknowledged;
    for (auto* value : {&horizon, &completeness, &acknowledged}) hlc(*value);
    host.stability = stability::Stability{{host.id}, horizon, completeness};
    host.stability.recall_acknowledged(acknowledged);
    const auto ids = membership_history.members();
    const auto hash = membership_history.hash();
    host.stability.set_membership_history(std::move(membership_history));
    for (const auto id : ids) {
      const auto cut = cut_of(static_cast<int>(count(0)));
      if (id.value == host.id) {
        host.stability.on_own_cut(cut);
      } else {
        host.stability.on_equal(id, cut, {});
      }
    }
    for (const auto id : ids) {
      host.stability.on_acknowledged(id, hash, cut_of(static_cast<int>(count(0))));
    }
    if (count(0) != 0)
      host.stability.resume({.spread = cut_of(static_cast<int>(count(0))), .spreads_until = {1}});
  }

  std::string& bytes_;
  bool is_reading_;
  std::size_t at_ = 0;
};

std::string Cluster::code() const {
  std::string bytes;
  bytes.reserve(256);
  // Encoding does not modify the cluster. One description of the bytes serves both directions.
  Coder{bytes}.cluster(const_cast<Cluster&>(*this));
  return bytes;
}

Cluster Cluster::from_code(const std::string& code) {
  Cluster cluster{0, 0};
  auto bytes = code;
  Coder{bytes}.cluster(cluster);
  for (auto& host : cluster.hosts_) cluster.note_own_cut(host);
  return cluster;
}

namespace {

std::string text_of(const stability::MembershipHistory& membership_history) {
  std::string text;
  for (const auto& interval : membership_history.intervals()) {
    text += std::format(" {}", interval.id.value);
    if (interval.since != core::Hlc{}) text += std::format(">{}", timestamp_of(interval.since));
    if (interval.lost != core::Hlc{}) text += std::format("!{}", timestamp_of(interval.lost));
    if (!interval.is_member()) text += std::format("<={}", timestamp_of(interval.until));
    if (interval.newest != core::Hlc{})
      text += std::format("(received {}, newest {})", timestamp_of(interval.received),
                          timestamp_of(interval.newest));
  }
  return text;
}

std::string digits(Mask mask) {
  std::string text;
  for (int i = 0; i < 16; ++i) {
    if (is_in(mask, i)) text += std::format("{}", i);
  }
  return text.empty() ? "-" : text;
}

constexpr const char* names[] = {
    "write",         "erase",         "expire",          "persist",
    "tick",          "sync",          "power_loss",      "notice_loss",
    "rumour",        "heartbeat",     "short_heartbeat", "meet",
    "give",          "offer",         "keep_heartbeat",  "keep_record",
    "keep_left",     "deliver",       "move_horizon",    "purge",
    "forget",        "keep_standing", "let_in",          "copy",
    "restore",       "wipe",          "tick_all",        "talk",
    "repair",        "write_ahead",   "set_right",       "ahead_together",
    "listen",        "clone",         "come_back",       "find_copy",
    "clone_checked", "split",         "inherit",         "remove",
    "purge_early",   "rest",          "let_leave",       "be_refused"};

}

std::string Cluster::show(Action action) const {
  return std::format("{} {} {}", names[static_cast<std::size_t>(action.kind)], action.a, action.b);
}

std::string Cluster::show() const {
  std::string text = "  versions:";
  for (std::size_t i = 0; i < versions_.size(); ++i) {
    const auto& version = versions_[i];
    text += std::format(" {}={}@{}.{}/{}", i, version.is_tombstone ? "T" : "V",
                        version.timestamp / timestamps_per_cut,
                        version.timestamp % timestamps_per_cut, version.origin);
    if (version.amends != 0) {
      text += std::format("(amends {}.{}/{})", version.amends / timestamps_per_cut,
                          version.amends % timestamps_per_cut, version.amends_origin);
    }
    if (version.expires != 0) text += std::format("x{}", version.expires);
  }
  text += "\n";
  for (std::size_t i = 0; i < hosts_.size(); ++i) {
    const auto& host = hosts_[i];
    std::string frontier;
    std::string acknowledged;
    for (const auto cut : host.stability.frontier()) frontier += std::format("{}", number_of(cut));
    for (const auto cut : host.stability.acknowledgements()) {
      acknowledged += std::format("{}", number_of(cut));
    }
    text += std::format(
        "  host {}: id {} clock {}.{} holds {} durable {} rescued {} of [{}] H {} c {} F {} "
        "acks {}{}{}{}\n",
        i, host.id, host.clock / timestamps_per_cut, host.clock % timestamps_per_cut,
        digits(host.held), digits(host.durable), digits(host.rescued),
        text_of(host.membership_history()), horizon_of(host),
        timestamp_of(host.stability.completeness()), frontier, acknowledged,
        host.belongs_to_cluster ? "" : " (stranger)", host.is_wrong ? " (clock ahead)" : "",
        host.is_cut_off ? " (cut off)" : "");
  }
  return text;
}

}
