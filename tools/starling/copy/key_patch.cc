#include "tools/starling/copy/key_patch.h"

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <map>
#include <set>
#include <utility>

#include "tools/starling/format/entries.h"
#include "tools/starling/format/signature.h"

namespace starling::cli {
namespace {

constexpr std::size_t sorted_name_bytes_max = 128;
// Each position at which an item is found costs one pass over both lists.
constexpr int positions_of_item_max = 3;
// A node walks to the index of each LSET. This bounds their number times the length of the list.
constexpr std::int64_t list_walk_max = 1'000'000;

// Visits elements in an order that depends only on their names, and each name once.
class NameOrder {
 public:
  NameOrder(ElementSpool& elements, std::uint64_t expired_up_to) : elements_{elements} {
    for (std::int64_t index = 0; index < elements.size(); ++index) {
      auto [name, value, ttl] = elements.at(index);
      if (ttl && *ttl <= expired_up_to) continue;
      if (name.size() > sorted_name_bytes_max)
        name = name.substr(0, sorted_name_bytes_max) + hash_text(name);
      sorter_.add({std::move(name), packed(static_cast<std::uint64_t>(index))});
    }
    sorter_.sort();
  }

  const std::string* front() const { return sorter_.front(); }
  Element pop() { return elements_.at(static_cast<std::int64_t>(unpacked(sorter_.pop().value))); }
  const Outcome<void>& status() const { return sorter_.status(); }

 private:
  ElementSpool& elements_;
  Sorter sorter_;
};

class ElementPatcher {
 public:
  ElementPatcher(WholeKey& held, WholeKey& wanted, Deadlines deadlines, const TakeStep& take)
      : key_{wanted.key},
        type_{wanted.type},
        held_{held.elements},
        wanted_{wanted.elements},
        deadlines_{deadlines},
        take_{take} {}

  Outcome<bool> run() {
    const bool is_patched = type_ == &list_type     ? patch_list()
                            : type_ == &stream_type ? patch_stream()
                                                    : patch_by_name();
    if (!is_sound()) return std::unexpected(status_.error());
    return is_patched;
  }

 private:
  // The wanted items from `begin` up to `end` are held at their index plus `shift`.
  struct Overlap {
    std::int64_t shift = 0;
    std::int64_t begin = 0;
    std::int64_t end = 0;
    std::int64_t equal = 0;  // The others in that range must be replaced.
  };
  // For each consumer group, the id of the last kept entry before it, or "0".
  using GroupPositions = std::map<std::string, std::string>;

  bool patch_by_name() {
    NameOrder held{held_, 0};
    NameOrder wanted{wanted_, deadlines_.now()};
    bool has_common_name = false;
    while (held.front() != nullptr || wanted.front() != nullptr) {
      const int order = held.front() == nullptr     ? 1
                        : wanted.front() == nullptr ? -1
                                                    : held.front()->compare(*wanted.front());
      has_common_name |= order == 0;
      if (order < 0) {
        surplus_.add({held.pop().name});
      } else if (const auto element = wanted.pop(); order > 0 || !are_equal(held.pop(), element)) {
        missing_.add(element);
      }
    }
    note(held.status());
    note(wanted.status());
    if (!has_common_name) return false;
    add_missing();
    emit_names(type_ == &hash_type ? "HDEL" : type_ == &set_type ? "SREM" : "ZREM", surplus_);
    return true;
  }

  bool are_equal(const Element& a, const Element& b) const {
    // Servers print a score with different digits.
    if (type_ == &zset_type)
      return std::strtod(a.value.c_str(), nullptr) == std::strtod(b.value.c_str(), nullptr);
    return a.value == b.value && deadlines_.are_equal(a.ttl, b.ttl);
  }

  bool patch_list() {
    const auto [shift, begin, end, equal] = best_overlap();
    if (equal == 0) return false;
    for (auto index = begin; equal < end - begin && index < end; ++index) {
      const auto item = wanted_.at(index).value;
      if (item != held_.at(index + shift).value)
        emit_command({"LSET", key_, std::to_string(index + shift), item});
    }
    trim_list(begin + shift, held_.size() - (end + shift));
    ElementSpool front;
    for (auto index = begin; index-- > 0;) front.add({wanted_.at(index).value});
    emit_names("LPUSH", front);
    for (auto index = end; index < wanted_.size(); ++index) missing_.add(wanted_.at(index));
    add_missing();
    return true;
  }

  // Tries to align the lists at their ends, at the first item of each, and at the middle one.
  Overlap best_overlap() {
    auto best = overlap_at(0);
    if (best.equal == std::min(held_.size(), wanted_.size())) return best;
    std::set<std::int64_t> shifts{held_.size() - wanted_.size()};
    for (const auto index : {std::int64_t{0}, wanted_.size() / 2}) {
      for (const auto position : positions_of(wanted_.at(index), held_))
        shifts.insert(position - index);
    }
    for (const auto position : positions_of(held_.at(0), wanted_)) shifts.insert(-position);
    shifts.erase(0);
    for (const auto shift : shifts) {
      if (const auto overlap = overlap_at(shift); overlap.equal > best.equal) best = overlap;
    }
    return best;
  }

  static std::vector<std::int64_t> positions_of(const Element& item, ElementSpool& list) {
    std::vector<std::int64_t> positions;
    for (std::int64_t at = 0; at < list.size() && std::ssize(positions) < positions_of_item_max;
         ++at) {
      if (list.at(at).value == item.value) positions.push_back(at);
    }
    return positions;
  }

  Overlap overlap_at(std::int64_t shift) {
    Overlap best;
    Overlap current;
    const auto end = std::min(wanted_.size(), held_.size() - shift);
    for (auto index = std::max<std::int64_t>(0, -shift); index < end; ++index) {
      if (wanted_.at(index).value != held_.at(index + shift).value) continue;
      const auto replaced = index - current.begin - current.equal;
      if (current.equal == 0 || replaced > list_walk_max / held_.size()) current = {shift, index};
      current.end = index + 1;
      if (++current.equal > best.equal) best = current;
    }
    return best;
  }

  void trim_list(std::int64_t front, std::int64_t back) {
    constexpr std::int64_t step = part_elements_max;
    while (front + back > 0) {
      const auto left = std::min(front, step);
      const auto right = std::min(back, step - left);
      emit_command({"LTRIM", key_, std::to_string(left), std::to_string(-1 - right)},
                   static_cast<std::size_t>(left + right));
      front -= left;
      back -= right;
    }
  }

  // Entries can only be appended, so this keeps the longest prefix of the wanted ones that is held.
  bool patch_stream() {
    GroupPositions held_groups;
    GroupPositions wanted_groups;
    std::string last_kept = "0";
    std::int64_t next = 0;
    const auto next_entry = [&]() -> std::optional<Element> {
      for (; next < wanted_.size(); ++next) {
        auto element = wanted_.at(next);
        if (is_entry(element)) return element;
        if (is_group(element)) wanted_groups[element.name] = element.value == "0" ? "0" : last_kept;
      }
      return std::nullopt;
    };
    auto entry = next_entry();
    for (std::int64_t index = 0; index < held_.size(); ++index) {
      const auto element = held_.at(index);
      if (is_group(element)) held_groups[element.name] = last_kept;
      if (!is_entry(element)) continue;
      if (entry && entry->value == element.value) {
        last_kept = element.name;
        ++next;
        entry = next_entry();
      } else {
        surplus_.add({element.name});
      }
    }
    if (last_kept == "0" && surplus_.size() > 0) return false;
    patch_groups(held_groups, wanted_groups);
    for (; next < wanted_.size(); ++next) missing_.add(wanted_.at(next));
    add_missing();
    emit_names("XDEL", surplus_);
    return true;
  }

  void patch_groups(const GroupPositions& held, const GroupPositions& wanted) {
    for (const auto& group : held) {
      if (std::ranges::contains(wanted, group)) continue;
      emit_command({"XGROUP", "DESTROY", key_, group.first.substr(group_prefix.size())});
    }
    for (const auto& group : wanted) {
      if (std::ranges::contains(held, group)) continue;
      emit_command(stream_command(key_, {group.first, group.second}));
    }
  }

  void add_missing() {
    note(missing_.split({key_, type_}, [&](KeyPart part) {
      const auto count = part.elements.size();
      emit({commands_of(deadlines_.to_ttls(std::move(part)), deadlines_.form), count});
      return status_;
    }));
  }

  // Emits `command` with the names of `elements` as its arguments.
  void emit_names(const std::string& command, ElementSpool& elements) {
    note(elements.split({key_, type_}, [&](KeyPart part) {
      std::vector<std::string> words{command, key_};
      for (auto& element : part.elements) words.push_back(std::move(element.name));
      emit_command(std::move(words), part.elements.size());
      return status_;
    }));
  }

  void emit_command(std::vector<std::string> words, std::size_t elements = 1) {
    emit({{std::move(words)}, elements});
  }

  void emit(PatchStep step) {
    if (is_sound()) note(take_(std::move(step)));
  }

  bool is_sound() {
    for (const auto* const spool : {&held_, &wanted_, &missing_, &surplus_}) note(spool->status());
    return status_.has_value();
  }

  void note(const Outcome<void>& outcome) {
    if (status_) status_ = outcome;
  }

  const std::string& key_;
  const CollectionType* const type_;
  ElementSpool& held_;
  ElementSpool& wanted_;
  const Deadlines deadlines_;
  const TakeStep& take_;
  ElementSpool missing_;
  ElementSpool surplus_;
  Outcome<void> status_;  // The first error. No step follows it.
};

}

std::uint64_t Deadlines::now() const {
  using namespace std::chrono;
  const auto time = form == TtlForm::absolute ? system_clock::now().time_since_epoch()
                                              : steady_clock::now().time_since_epoch();
  return static_cast<std::uint64_t>(duration_cast<milliseconds>(time).count());
}

Deadlines::Time Deadlines::from_ttl(Time ttl) const {
  if (!ttl || form == TtlForm::absolute) return ttl;
  return *ttl + now();
}

Deadlines::Time Deadlines::to_ttl(Time deadline) const {
  if (!deadline || form == TtlForm::absolute) return deadline;
  const auto time = now();
  return std::max(*deadline, time + 1) - time;  // SET refuses a TTL of 0.
}

KeyPart Deadlines::to_ttls(KeyPart part) const {
  part.ttl = to_ttl(part.ttl);
  for (auto& element : part.elements) element.ttl = to_ttl(element.ttl);
  return part;
}

void Deadlines::add(KeyPart part, WholeKey& whole) const {
  whole.key = std::move(part.key);
  whole.type = part.type;
  whole.ttl = from_ttl(part.ttl);
  for (auto& element : part.elements) {
    element.ttl = from_ttl(element.ttl);
    whole.elements.add(element);
  }
}

bool Deadlines::are_equal(Time a, Time b) const {
  if (!a || !b || form == TtlForm::absolute) return a == b;
  const auto [earlier, later] = std::minmax(*a, *b);
  // A short TTL that the server keeps extending must not run out on the node.
  return later - earlier <= std::min(deadline_tolerance_ms, to_ttl(earlier).value_or(0) / 10);
}

Outcome<bool> patch_elements(WholeKey& held, WholeKey& wanted, Deadlines deadlines,
                             const TakeStep& take) {
  return ElementPatcher{held, wanted, deadlines, take}.run();
}

}
