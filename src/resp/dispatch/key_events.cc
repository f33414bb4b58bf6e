#include "resp/dispatch/key_events.h"

#include <algorithm>

#include "core/assert.h"
#include "core/key.h"

namespace starling::resp {
namespace {

constexpr std::string_view all_classes = "g$lshzxetd";  // What 'A' stands for.
constexpr std::string_view known_letters = "KEAg$lshzxetdmn";

struct EventsOfType {
  char event_class;
  std::string_view written;
  std::string_view removed;
  std::string_view incremented;
};

EventsOfType events_of(crdt::Type type) {
  if (type == crdt::Type::hash) return {'h', "hset", "hdel", "hincrby"};
  if (type == crdt::Type::set) return {'s', "sadd", "srem", {}};
  if (type == crdt::Type::zset) return {'z', "zadd", "zrem", "zincr"};
  if (type == crdt::Type::list) return {'l', "rpush", "lrem", {}};
  if (type == crdt::Type::stream) return {'t', "xadd", "xdel", {}};
  return {'$', {}, {}, "incrby"};
}

}

bool KeyEvents::choose(core::BytesView classes) {
  if (classes.find_first_not_of(known_letters) != core::BytesView::npos) return false;
  chosen_.clear();
  for (const char letter : classes) {
    for (const char one : letter == 'A' ? all_classes : std::string_view{&letter, 1}) {
      if (!chosen_.contains(one)) chosen_ += one;
    }
  }
  return true;
}

std::string KeyEvents::chosen() const {
  auto letters = chosen_;
  const auto is_there = [&](char letter) { return letters.contains(letter); };
  if (std::ranges::all_of(all_classes, is_there)) {
    std::erase_if(letters, [](char letter) { return all_classes.contains(letter); });
    letters.insert(letters.begin(), 'A');
  }
  return letters;
}

bool KeyEvents::is_chosen(char kind, char event_class) const {
  return chosen_.contains(kind) && chosen_.contains(event_class);
}

void KeyEvents::publish(core::BytesView key, core::BytesView event, char event_class) {
  const auto name = core::decode_key(key);
  STARLING_ASSERT(name.has_value());
  const auto database = std::to_string(core::space_of(key)) + "__:";
  subscriptions_.publish_event("__keyspace@" + database + *name, event,
                               !is_chosen('K', event_class));
  subscriptions_.publish_event("__keyevent@" + database + core::Bytes{event}, *name,
                               !is_chosen('E', event_class));
}

void KeyEvents::publish_change(const node::KeysChanged::Change& change) {
  using How = node::KeysChanged::How;
  const auto& [key, how, expiry_ms, type] = change;
  const auto of_type = events_of(type);
  switch (how) {
    case How::created:
    case How::written:
      // As in Redis, only those who ask for it get this one.
      if (how == How::created && chosen_.contains('n')) publish(key, "new", 'n');
      publish(key, "set", '$');
      if (expiry_ms != 0) publish(key, "expire", 'g');
      return;
    case How::deleted:
      return publish(key, "del", 'g');
    case How::expired:
      return publish(key, "expired", 'x');
    case How::expiry_set:
      return publish(key, "expire", 'g');
    case How::expiry_removed:
      return publish(key, "persist", 'g');
    case How::element_written:
      return publish(key, of_type.written, of_type.event_class);
    case How::element_removed:
      return publish(key, of_type.removed, of_type.event_class);
    case How::incremented:
      return publish(key, of_type.incremented, of_type.event_class);
    case How::field_expired:
      return publish(key, "hexpired", of_type.event_class);
    case How::field_expiry_set:
      return publish(key, "hexpire", of_type.event_class);
    case How::field_expiry_removed:
      return publish(key, "hpersist", of_type.event_class);
  }
}

void KeyEvents::on_changed(const node::KeysChanged& changed) {
  if (changed.has_more) subscriptions_.miss_events();
  for (const auto& change : changed.changes) publish_change(change);
}

}
