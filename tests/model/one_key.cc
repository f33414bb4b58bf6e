#include "model/one_key.h"

#include <algorithm>
#include <array>
#include <bit>
#include <chrono>
#include <deque>

#include "model/one_key_host.h"
#include "stability/settling.h"

namespace starling::model::one_key {
namespace {

using crdt::Type;
using replica::Collection;
using replica::Transaction;

constexpr core::BytesView the_field = "f";

Commands bits_of(core::BytesView text) {
  return static_cast<Commands>(std::stoul(core::Bytes{text}));
}

// The commands in an element or share, also those that a replacement has taken.
Commands bits_of(core::BytesView key, const core::Record& record) {
  if (!core::is_element(key) || record.value.empty()) return 0;
  const auto split = core::split_element(key);
  const auto payload = crdt::split_value(split, record.value).payload;
  return split.is_share ? bits_of(crdt::Share::decode(payload)->added.total().sum.decimal.text())
                        : bits_of(payload);
}

bool has_gain_under_retired_ttl(const Host& host) {
  const auto& records = host.store.records;
  return std::ranges::any_of(records, [&](const auto& one) {
    const auto& [key, record] = one;
    if (!core::is_share(key) || record.head.is_reset()) return false;
    const auto share = core::split_element(key);
    const auto id = share.first_generation();
    const auto ttl =
        records.find(share.kind == core::Kind::field ? core::encode_field_ttl(share.element, id)
                                                     : core::encode_key_ttl(share.base, id));
    return ttl != records.end() && ttl->second.head.is_retired();
  });
}

View view_of(Item item, Collection& key, Transaction& transaction) {
  const auto state = key.state();
  View view{0, state.expiry_ms};
  if (item == Item::number && state.type == Type::string) {
    view.writes = bits_of(key.gain().value_or(crdt::Decimal{}).text());
    const auto& string = transaction.hold(Host::key, ports::Want::values)->record;
    if (!string.value.empty() && string.head.is_live(transaction.now_ms()))
      view.writes += bits_of(string.value);
  } else if (item == Item::field && state.type == Type::hash) {
    if (const auto field = key.find(Type::hash, the_field))
      view = {bits_of(field->value), field->expiry_ms};
  } else if (item == Item::hash && state.type == Type::hash) {
    std::uint64_t fields = 0;
    key.each(Type::hash, {}, 0, [&](const replica::Element& field) {
      view.writes += bits_of(field.value);
      return ++fields > 0;
    });
    if (fields != state.size) view.writes = ~Commands{0};
  }
  if (view.end_ms == 0) view.end_ms = never;
  return view.writes == 0 ? View{} : view;
}

void run_command(Item item, const Command& command, Commands bit, Collection& key) {
  const auto text = std::to_string(bit);
  const auto name = item == Item::field ? core::Bytes{the_field} : std::to_string(command.field);
  const auto expiry_ms = command.end_ms == never ? 0 : command.end_ms;
  if (command.act == Act::set) {
    if (item == Item::number) return key.replace({{.expiry_ms = expiry_ms}, text});
    return void(key.put(Type::hash, {.name = name, .value = text, .expiry_ms = expiry_ms}));
  }
  if (command.act == Act::erase && item != Item::field) return key.replace({{.tombstone = true}});
  if (command.act == Act::erase || command.act == Act::remove)
    return void(key.erase(Type::hash, name));
  if (command.act != Act::expire) {
    const auto amount = crdt::Decimal::from_integer(bit);
    if (item == Item::hash) key.put(Type::hash, {name, text});
    if (item == Item::number) key.add(amount);
    if (item == Item::field) key.add_to_field(name, amount);
  }
  if (command.end_ms == 0) return;
  item == Item::field ? key.amend_field(name, expiry_ms) : key.amend(expiry_ms);
}

class World {
 public:
  explicit World(const Play& play) : play_{play} {
    for (std::size_t at = 0; at < hosts; ++at) hosts_.emplace_back(at, now_, play.max_ttl_seconds);
  }

  std::string run(std::span<const Step> steps) {
    for (const auto& step : steps) apply(step);
    if (broken_.empty()) repair();
    if (broken_.empty()) let_all_end();
    return broken_;
  }

 private:
  struct Rumour {
    ports::KeyedRecord record;
    std::size_t command;
    core::Stamp made;  // It stays when a withheld value is replaced.
    std::array<bool, hosts> has_reached{};
  };
  using Views = std::array<View, 3>;  // By item.

  std::uint64_t now_ms() const { return static_cast<std::uint64_t>(now_.wall.ms); }
  void pass(std::uint64_t ms) { now_ = testing::after(now_, std::chrono::milliseconds{ms}); }
  void tick() { pass(tick_ms - now_ms() % tick_ms); }
  void require(bool holds, const std::string& otherwise) {
    if (!holds && broken_.empty()) broken_ = otherwise;
  }
  static Views read(Host& host) {
    Views views;
    const auto read_all = [&](Collection& key, Transaction& transaction) {
      for (std::uint8_t at = 0; at < views.size(); ++at)
        views[at] = view_of(Item{at}, key, transaction);
    };
    host.call(read_all, false);
    return views;
  }
  static View read(Host& host, Item item) { return read(host)[static_cast<std::size_t>(item)]; }

  void apply(const Step& step) {
    pass(2);
    if (step.act == Act::tick) return tick();
    if (step.act == Act::acknowledge) return acknowledge(step.ticks);
    hear(step.host, step.hears);
    if (step.act < Act::tick) return command(step);
    if (step.act == Act::hear) return;
    auto& host = hosts_[step.host];
    const auto before = read(host);
    host.move_horizon(horizon_, step.act == Act::restart ? step.ticks : SIZE_MAX);
    if (step.act == Act::restart) host.restart();
    require(read(host) == before, "a step of the horizon changes what is read");
  }

  void hear(std::size_t host, std::uint64_t which) {
    for (std::size_t at = 0; at < rumours_.size(); ++at) {
      if ((which >> at % 64 & 1) == 0) continue;
      deliver(rumours_[at], host, false);
    }
  }

  // Returns whether the host has the record.
  bool deliver(Rumour& rumour, std::size_t host, bool is_repair) {
    const auto writer = log_[rumour.command].host;
    if (writer != host) hosts_[writer].on_sent(rumour.made.hlc);
    return rumour.has_reached[host] |= hosts_[host].take({rumour.record}, is_repair);
  }

  // As the rumour log does.
  void replace_withheld(std::size_t host) {
    for (const auto& [value, successor] : hosts_[host].take_withheld()) {
      const auto rumour =
          std::ranges::find(rumours_, core::Stamp{value, {host + 1}}, &Rumour::made);
      if (!play_.sends_withheld) rumour->record.record = successor;
    }
  }

  void acknowledge(std::size_t left_out) {
    const bool is_all = left_out == 0 || left_out > log_.size();
    const auto reached =
        core::Hlc::from_ms((is_all ? now_ms() : log_[log_.size() - left_out].at_ms) - 1);
    if (reached <= complete_) return;
    complete_ = reached;
    for (std::size_t host = 0; host < hosts; ++host) {
      for (auto& rumour : rumours_) {
        if (rumour.made.hlc > reached || rumour.has_reached[host]) continue;
        require(deliver(rumour, host, true), "a repair refuses a record");
      }
      hosts_[host].on_complete(reached);
    }
    horizon_ = std::max(horizon_, settling_.on_reached(reached, core::Hlc::from_ms(now_ms()), 0));
  }

  void command(const Step& step) {
    auto& host = hosts_[step.host];
    const auto item = play_.item.value_or(step.item);
    const auto before = read(host, item);
    const bool is_of_hash = step.act == Act::overwrite || step.act == Act::remove;
    const bool has_other_type =
        read(host, item == Item::number ? Item::hash : Item::number).writes != 0;
    if (log_.size() == commands_max || (item == Item::hash ? step.act == Act::set : is_of_hash) ||
        (has_other_type && (item != Item::number || step.act != Act::set)) ||
        (step.act > Act::set && before.writes == 0) ||
        (step.act == Act::expire && step.ticks == 0 && before.end_ms == never)) {
      return;
    }
    const Commands bit = 1U << log_.size();
    auto made = describe(step, item, before);
    auto written = host.call([&](auto& key, auto&) { run_command(item, made, bit, key); }, false);
    if (written.empty() && step.act != Act::remove)  // That may name an absent field.
      return require(made.end_ms != 0 && is_concurrent_, "a command is refused without reason");
    replace_withheld(step.host);
    for (const auto& record : written) {
      rumours_.push_back({record, log_.size(), record.record.head.made()});
      rumours_.back().has_reached[step.host] = true;
    }
    require(!has_gain_under_retired_ttl(host), "the TTL of an increment is about to be purged");
    const auto after = read(host, item);
    made.told_ms = after.end_ms;
    require(step.act > Act::set || (after.writes & bit) != 0, "a host does not read its own write");
    require(made.end_ms == 0 || !play_.item || after.end_ms == made.end_ms,
            "a host does not report the TTL that it has set");
    if (redis_.end_ms <= now_ms()) redis_ = {};
    require(!is_like_redis() || before == redis_, "not as Redis");
    redis_ = {made.read, made.read == 0     ? 0
                         : made.end_ms != 0 ? made.end_ms
                         : made.creates     ? never
                                            : before.end_ms};
    require(!is_like_redis() || after == redis_, "not as Redis");
    log_.push_back(made);
  }
  bool is_like_redis() const { return play_.item && !is_concurrent_; }

  // What the laws must know of the command that is about to run.
  Command describe(const Step& step, Item item, const View& view) {
    const Commands bit = 1U << log_.size();
    Command made{.act = step.act,
                 .host = step.host,
                 .at_ms = now_ms(),
                 .field = log_.size(),
                 .read = view.writes & (bit - 1)};
    for (const auto write : numbers_in(made.read)) made.origins |= log_[write].origins;
    if (step.act == Act::overwrite) made.field = 0;
    if (step.act == Act::remove) made.field = log_[std::countr_zero(view.writes)].field;
    for (const auto write : numbers_in(made.read)) {
      if (log_[write].field == made.field) made.read &= ~(1U << write);
    }
    if (step.act <= Act::overwrite) {
      if (view.writes == 0) describe_creation(made);
      made.read |= bit;
    } else if (step.act == Act::set || step.act == Act::erase) {
      for (const auto& [key, record] : hosts_[step.host].store.records) {
        if (core::is_share(key)) made.took |= bits_of(key, record);
      }
      made.creates = step.act == Act::set;
      made.origins = made.read = made.creates ? bit : 0;
    }
    if (step.act == Act::expire || step.act == Act::set) made.end_ms = never;
    if (step.ticks > 0 && step.act != Act::remove && step.act != Act::erase) {
      made.end_ms = (now_ms() / tick_ms + step.ticks) * tick_ms;
    }
    describe_knowledge(item, made);
    return made;
  }

  // Creations within one second count as one. So do those under a TTL that still runs.
  void describe_creation(Command& made) const {
    made.creates = true;
    made.origins = 1U << log_.size();
    for (const auto& other : log_) {
      if (other.creates && other.act != Act::set && other.at_ms / 1000 == now_ms() / 1000)
        made.origins |= other.origins;
    }
    for (const auto& [record, command, stamp, has_reached] : rumours_) {
      if (!has_reached[made.host] || record.record.head.expiry_ms <= now_ms()) continue;
      made.reuses = true;
      made.origins |= log_[command].origins;
    }
  }

  void describe_knowledge(Item item, Command& made) {
    const Commands earlier = (1U << log_.size()) - 1;
    Commands strings = 0;
    for (const auto at : numbers_in(earlier)) strings |= Commands{log_[at].act == Act::set} << at;
    Commands unheard = 0;
    Commands unheard_ttls = 0;
    for (const auto& [record, command, stamp, has_reached] : rumours_) {
      if (has_reached[made.host]) continue;
      is_concurrent_ = true;
      unheard |= 1U << command;
      // The copy of a string's TTL, and what has replaced that string, are changes of the TTL.
      if (core::is_ttl_record(record.key)) {
        if (log_[command].end_ms == 0) unheard_ttls |= log_[command].origins & strings;
      } else if (item != Item::hash && !core::is_share(record.key) &&
                 (made.origins & strings) != 0) {
        unheard_ttls = earlier;
      }
    }
    made.heard = earlier & ~unheard & ~unheard_ttls;
    for (const auto write : numbers_in(made.read)) {
      const auto origins = write == log_.size() ? made.origins : log_[write].origins;
      if ((origins & strings & unheard) == 0) made.sure |= 1U << write;
    }
  }

  void repair() {
    pass(2);
    for (std::size_t at = 0; at < hosts; ++at) {
      hosts_[at].move_horizon(horizon_);
      hear(at, all_rumours);
    }
    for (std::size_t at = 0; at < 2 * hosts - 1; ++at)
      hosts_[(at + 1) % hosts].take(hosts_[at % hosts].tree(), true);
    for (const auto& host : hosts_)
      require(host.tree() == hosts_[0].tree(), "repair leaves hosts unequal");
  }

  // The first host lets the horizon pass everything at each tick. The last one counts anew.
  void let_all_end() {
    const Laws laws{play_.item.value_or(Item::hash), play_.item ? log_ : std::vector<Command>{}};
    auto last_ms = now_ms() + 1000 * play_.max_ttl_seconds;
    for (const auto& one : log_) last_ms = std::max(last_ms, one.end_ms == never ? 0 : one.end_ms);
    auto& purging = hosts_.front();
    Views views;
    View view;
    for (last_ms += 3 * tick_ms; now_ms() <= last_ms; tick()) {  // Purges are a second apart.
      views = read(hosts_[1]);
      require(read(purging) == views && read(hosts_[2]) == views,
              "hosts with equal records differ");
      purging.on_complete(core::Hlc::from_ms(now_ms()));
      purging.move_horizon(core::Hlc::from_ms(now_ms()));
      require(read(purging) == views, "a step of the horizon changes what is read");
      if (const auto entry = hosts_[2].store.records.find(core::metadata_key(Host::key));
          entry != hosts_[2].store.records.end() && now_ms() % 1500 < tick_ms) {
        entry->second.value.clear();
        pass(1);
        hosts_[2].restart();
      }
      if (!play_.item) continue;
      view = views[static_cast<std::size_t>(*play_.item)];
      require(!is_like_redis() || view == (redis_.end_ms > now_ms() ? redis_ : View{}),
              "not as Redis");
      require(false, laws.broken_by(view, now_ms()));
    }
    purging.move_horizon(core::Hlc::from_ms(now_ms() - tick_ms));
    for (const auto& host : hosts_) {
      for (const auto& lost : host.store.conflicts) view.writes |= bits_of(lost.key, lost.record);
    }
    require(false, laws.broken_in_the_end(view.writes));
    const std::size_t documents = play_.max_ttl_seconds > 0 ? 1 : 0;
    require(documents == 0 || views == Views{}, "a key outlives the max_ttl");
    require(views != Views{} || purging.store.records.size() == documents, "records stay for ever");
  }

  const Play play_;
  core::Now now_ = testing::noon_now;
  std::deque<Host> hosts_;
  std::vector<Command> log_;
  std::vector<Rumour> rumours_;
  stability::Settling settling_;
  core::Hlc complete_;
  core::Hlc horizon_;
  bool is_concurrent_ = false;
  View redis_;  // What one server would hold.
  std::string broken_;
};

}

std::string text_of(const Step& step) {
  constexpr std::array acts{"add",  "overwrite", "set",         "remove", "erase",  "expire",
                            "tick", "hear",      "acknowledge", "learn",  "restart"};
  constexpr std::array items{"hash", "number", "field"};
  return std::string{"{"} + acts[static_cast<std::size_t>(step.act)] + ", " +
         std::to_string(step.host) + ", " + std::to_string(step.ticks) + ", " +
         (step.hears == all_rumours ? "all_rumours" : std::to_string(step.hears)) + ", " +
         items[static_cast<std::size_t>(step.item)] + "}";
}

std::string broken_law(const Play& play, std::span<const Step> steps) {
  return World{play}.run(steps);
}

}
