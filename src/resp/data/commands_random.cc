// Commands that choose elements at random. All runs of one request draw the same numbers.

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <set>
#include <span>
#include <vector>

#include "core/limits.h"
#include "core/prng.h"
#include "resp/data/arguments.h"
#include "resp/data/elements.h"
#include "resp/data/pops.h"
#include "resp/dispatch/commands.h"
#include "resp/limits.h"

namespace starling::resp::commands {
namespace {

// Chooses from one collection, which is not empty.
class Sampler {
 public:
  Sampler(DataCall& call, node::Collection& collection, Type type)
      : collection_{collection},
        type_{type},
        size_{collection.state().size},
        dice_{call.seed()},
        chosen_{call} {}

  // Chooses `count` different elements, or all. False: the handler must return.
  bool choose(std::uint64_t count) {
    if (count >= size_) {
      chosen_.add_all(collection_, type_);
      return chosen_.is_complete();
    }
    std::set<std::uint64_t> ranks;  // Floyd's algorithm.
    for (auto last = size_ - count; last < size_; ++last) {
      if (!ranks.insert(dice_.below(last + 1)).second) ranks.insert(last);
    }
    fetch(std::vector(ranks.begin(), ranks.end()));
    return chosen_.is_complete();
  }

  // Draws `count` times from all elements. Returns indexes into chosen(); none if the handler must
  // return.
  std::vector<std::uint64_t> draw(std::uint64_t count) {
    std::vector<std::uint64_t> drawn(count);
    for (auto& rank : drawn) rank = dice_.below(size_);
    auto ranks = drawn;
    std::ranges::sort(ranks);
    ranks.erase(std::ranges::unique(ranks).begin(), ranks.end());
    fetch(ranks);
    if (!chosen_.is_complete() || chosen().size() != ranks.size()) return {};
    for (auto& rank : drawn) {
      rank = static_cast<std::uint64_t>(std::ranges::lower_bound(ranks, rank) - ranks.begin());
    }
    return drawn;
  }

  std::span<const ElementCopy> chosen() const { return chosen_.elements; }

 private:
  // Copies one element for each of the ranks, which are sorted and different.
  void fetch(std::span<const std::uint64_t> ranks) {
    if (size_ > 2 * core::limits::chunk_rows * ranks.size()) return fetch_by_jumps(ranks);
    std::uint64_t rank = 0;
    collection_.each(type_, {}, 0, [&](const Element& element) {
      if (rank++ == ranks[chosen().size()] && !chosen_.add(element)) return false;
      return chosen().size() < ranks.size();
    });
  }

  // A jump is not exact. It may hit an element that is chosen already, or go beyond the last one.
  void fetch_by_jumps(std::span<const std::uint64_t> ranks) {
    std::set<core::Bytes, std::less<>> names;
    bool fits = true;
    const auto choose_next_new = [&](const Element& element) {
      if (!names.emplace(element.name).second) return true;
      fits = chosen_.add(element);
      return false;
    };
    for (const auto rank : ranks) {
      const auto before = chosen().size();
      collection_.each(type_, {}, rank, choose_next_new);
      if (chosen().size() == before && chosen_.is_complete()) {
        collection_.each(type_, {}, 0, choose_next_new);
      }
      if (!fits) return;
    }
  }

  node::Collection& collection_;
  const Type type_;
  const std::uint64_t size_;
  core::Prng dice_;
  Gathered chosen_;
};

// Replies one element, or null.
void reply_random_element(DataCall& call, Type type, bool removes) {
  auto* collection = call.open(1, type);
  if (collection == nullptr || collection->state().size == 0) return call.reply.null();
  Sampler sampler{call, *collection, type};
  if (!sampler.choose(1)) return;
  if (sampler.chosen().empty()) return call.reply.null();
  const auto& name = sampler.chosen().front().name;
  if (removes) collection->erase(type, name);
  call.reply.bulk(name);
}

// `count` negative: this many, and they may repeat.
void reply_random_elements(DataCall& call, Type type, Shape shape, std::int64_t count) {
  auto* collection = call.open(1, type);
  if (collection == nullptr) return;
  const auto size = collection->state().size;
  const auto wanted = static_cast<std::uint64_t>(std::abs(count));
  if (size == 0 || wanted == 0) return call.reply.array(0);
  if (count > 0 && wanted >= size) return reply_all(call, type, shape);
  if (wanted > limits::call_lookups_max) return stop_call(call, texts::looks_up_too_many);
  Sampler sampler{call, *collection, type};
  if (count > 0) {
    if (sampler.choose(wanted)) reply_elements(call, type, shape, sampler.chosen());
    return;
  }
  const auto drawn = sampler.draw(wanted);
  if (call.is_stopped) return;
  ElementWriter writer{call.reply, type, shape};
  for (const auto index : drawn) {
    if (!writer.add(sampler.chosen()[index].view())) break;
  }
  writer.finish();
}

// `pairs_option`: the word that asks for values or scores, too; empty for a set.
void reply_random(DataCall& call, Type type, std::string_view pairs_option) {
  if (call.arguments() == 2) return reply_random_element(call, type, false);
  if (call.arguments() > 3 && pairs_option.empty()) return call.reply.error(texts::syntax);
  const auto count = integer_at(call, 2);
  if (!count) return;
  if (*count == INT64_MIN) {
    return call.reply.error(
        "ERR value is out of range, value must between -9223372036854775807 and "
        "9223372036854775807");
  }
  if (call.arguments() == 3) return reply_random_elements(call, type, Shape::names, *count);
  if (call.arguments() > 4 || !is_word_at(call, 3, pairs_option)) {
    return call.reply.error(texts::syntax);
  }
  if (std::abs(*count) > INT64_MAX / 2) return call.reply.error("ERR value is out of range");
  reply_random_elements(call, type, Shape::pairs, *count);
}

}

void hrandfield(DataCall& call) { reply_random(call, Type::hash, "withvalues"); }
void srandmember(DataCall& call) { reply_random(call, Type::set, {}); }
void zrandmember(DataCall& call) { reply_random(call, Type::zset, "withscores"); }

void spop(DataCall& call) {
  if (!reserve_space_for_job(call)) return;
  if (call.arguments() == 2) return reply_random_element(call, Type::set, true);
  if (call.arguments() > 3) return call.reply.error(texts::syntax);
  const auto count = count_at(call, 2, 0, texts::not_positive);
  auto* members = count ? call.open(1, Type::set) : nullptr;
  if (members == nullptr) return;
  const auto wanted = std::min(*count, members->state().size);
  if (wanted == 0) return call.reply.set(0);
  Sampler sampler{call, *members, Type::set};
  if (may_change(call, wanted) && sampler.choose(wanted) &&
      erase_elements(call, *members, Type::set, sampler.chosen())) {
    reply_elements(call, Type::set, Shape::set, sampler.chosen());
  }
}

Rows random_rows() {
  return {
      {"hrandfield", -2, flags_looks, one_key, "hash", "6.2.0",
       "Returns random fields. Option: WITHVALUES.", hrandfield},
      {"srandmember", -2, flags_looks, one_key, "set", "1.0.0", "Returns random members.",
       srandmember},
      {"zrandmember", -2, flags_looks, one_key, "sorted-set", "6.2.0",
       "Returns random members. Option: WITHSCORES.", zrandmember},
      {"spop", -2, flags_takes | flag_fast, one_key, "set", "1.0.0",
       "Removes and returns random members.", spop},
  };
}

}
