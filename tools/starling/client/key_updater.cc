#include "tools/starling/client/key_updater.h"

#include <algorithm>
#include <iterator>
#include <memory>
#include <ranges>
#include <span>
#include <utility>

#include "tools/starling/client/element_reader.h"

namespace starling::cli {
namespace {

// The first page of each is in memory.
constexpr std::size_t compared_collections_max = 32;
// Enough to replace all elements of a key that has one part.
constexpr std::size_t patch_elements_max = 3 * part_elements_max;
constexpr std::size_t patch_bytes_max = 3 * part_bytes_max;

// Each command in ARGV follows the number of its words.
constexpr const char* run_commands =
    "local at = 1 "
    "while at <= #ARGV do "
    "local last = at + tonumber(ARGV[at]) "
    "redis.call(unpack(ARGV, at + 1, last)) "
    "at = last + 1 "
    "end "
    "return 1";
// The key may have expired since the comparison. A patch must not recreate a part of it.
constexpr const char* if_it_still_exists =
    "if redis.call('EXISTS', KEYS[1]) == 0 then return false end ";

class KeyUpdater {
 public:
  KeyUpdater(Client& client, Deadlines deadlines,
             const std::function<Outcome<void>()>& between_parts)
      : client_{client}, deadlines_{deadlines}, between_parts_{between_parts} {}

  Outcome<void> run(std::deque<KeyUpdate>& keys) {
    Commands questions;
    for (const auto& key : keys)
      questions.push_back({key.wanted.type == nullptr ? "STRLEN" : "TYPE", key.wanted.key});
    const auto replies = STARLING_TRY(client_.ask_all(questions));
    std::vector<KeyUpdate*> strings;
    std::vector<KeyUpdate*> collections;
    for (auto reply = replies.begin(); auto& key : keys) {
      if (key.wanted.type != nullptr) {
        if (reply->text == key.wanted.type->name) collections.push_back(&key);
      } else if (std::cmp_equal(reply->integer, key.wanted.value.size())) {
        strings.push_back(&key);  // So the node's values need no more memory than the wanted ones.
      }
      ++reply;
    }
    STARLING_TRY(compare_strings(strings));
    for (const auto some : collections | std::views::chunk(compared_collections_max))
      STARLING_TRY(compare_collections(some));
    STARLING_TRY(send_patches());
    return verify(keys);
  }

 private:
  using Commands = std::vector<std::vector<std::string>>;
  using Keys = std::span<KeyUpdate* const>;
  using State = KeyUpdate::State;
  struct Patch {
    KeyUpdate* key = nullptr;
    Commands commands{};
    std::size_t elements = 0;
    std::size_t bytes = 0;
  };

  bool is_absolute() const { return deadlines_.form == TtlForm::absolute; }
  std::vector<std::string> ttl_question(const KeyUpdate& key) const {
    return {is_absolute() ? "PEXPIRETIME" : "PTTL", key.wanted.key};
  }

  Outcome<void> compare_strings(Keys keys) {
    Commands questions;
    for (const auto* const key : keys) {
      questions.push_back(ttl_question(*key));
      questions.push_back({"GET", key->wanted.key});
    }
    const auto replies = STARLING_TRY(client_.ask_all(questions));
    for (auto reply = replies.begin(); auto* const key : keys) {
      const auto& ttl = *reply++;
      const auto& value = *reply++;
      if (value.kind != Reply::Kind::text || value.text != key->wanted.value) continue;
      key->state = State::unchanged;
      STARLING_TRY(patch_ttl(*key, deadlines_.from_ttl(ttl_in(ttl))));
    }
    return {};
  }

  Outcome<void> compare_collections(Keys keys) {
    std::unique_ptr<WholeKey> held;
    auto next = keys.begin();
    const auto end_key = [&]() -> Outcome<void> {
      const auto whole = std::move(held);
      if (!whole) return {};
      while ((*next)->wanted.key != whole->key) ++next;
      return patch_collection(**next, *whole);
    };
    const auto on_part = [&](KeyPart part) -> Outcome<void> {
      STARLING_TRY(part.is_first ? end_key() : between_parts_());
      if (!held) held = std::make_unique<WholeKey>();
      deadlines_.add(std::move(part), *held);
      return {};
    };
    const auto on_miss = [&](const std::string& key, const std::string&) -> Outcome<void> {
      if (held && held->key == key) held.reset();
      return {};
    };
    std::vector<KeyPart> names;
    for (const auto* const key : keys) names.push_back({key->wanted.key, key->wanted.type});
    STARLING_TRY(
        ElementReader{client_, deadlines_.form}.read(std::move(names), {on_part, on_miss}));
    return end_key();
  }

  Outcome<void> patch_collection(KeyUpdate& key, WholeKey& held) {
    key.state = State::unchanged;
    const auto is_patched =
        STARLING_TRY(patch_elements(held, key.wanted, deadlines_, [&](PatchStep step) {
          return add_step(key, std::move(step));
        }));
    if (!is_patched) key.state = State::needs_rewrite;
    return patch_ttl(key, held.ttl);
  }

  // This is the last step, because a deadline that has just passed deletes the key.
  Outcome<void> patch_ttl(KeyUpdate& key, Deadlines::Time held) {
    if (deadlines_.are_equal(held, key.wanted.ttl)) return {};
    PatchStep step;
    if (const auto ttl = deadlines_.to_ttl(key.wanted.ttl)) {
      step.commands.push_back(
          {is_absolute() ? "PEXPIREAT" : "PEXPIRE", key.wanted.key, std::to_string(*ttl)});
    } else {
      step.commands.push_back({"PERSIST", key.wanted.key});
    }
    return add_step(key, std::move(step));
  }

  Outcome<void> add_step(KeyUpdate& key, PatchStep step) {
    std::size_t bytes = 0;
    for (const auto& words : step.commands) {
      for (const auto& word : std::span{words}.subspan(1)) bytes += word.size();
    }
    const bool fits = !patches_.empty() && patches_.back().key == &key &&
                      patches_.back().elements + step.elements <= patch_elements_max &&
                      patches_.back().bytes + bytes <= patch_bytes_max;
    if (!fits && unsent_bytes_ >= part_bytes_max) {
      STARLING_TRY(send_patches());
      STARLING_TRY(between_parts_());
    }
    if (key.state == State::needs_rewrite) return {};
    if (!fits) patches_.push_back({&key});
    auto& patch = patches_.back();
    std::ranges::move(step.commands, std::back_inserter(patch.commands));
    patch.elements += step.elements;
    patch.bytes += bytes;
    unsent_bytes_ += bytes + step.elements * sizeof(std::string);
    key.bytes += bytes;
    key.state = State::patched;
    return {};
  }

  Outcome<void> send_patches() {
    auto patches = std::exchange(patches_, {});
    unsent_bytes_ = 0;
    Commands scripts;
    for (auto& patch : patches)
      scripts.push_back(
          transaction_of(patch.key->wanted.key, if_it_still_exists, std::move(patch.commands)));
    const auto replies = STARLING_TRY(client_.ask_all(scripts));
    for (std::size_t at = 0; at < patches.size(); ++at) {
      if (replies[at].kind != Reply::Kind::integer) patches[at].key->state = State::needs_rewrite;
    }
    return {};
  }

  // An accepted patch can still fail: a database's maximum TTL limits EXPIRE and PERSIST, a removal
  // can uncover a value of another type, and another client can shift the indexes of a list.
  Outcome<void> verify(std::deque<KeyUpdate>& keys) {
    Commands questions;
    for (const auto& key : keys) {
      if (key.state != State::patched) continue;
      const auto* const type = key.wanted.type;
      questions.push_back({std::string{type == nullptr ? "STRLEN" : type->counts}, key.wanted.key});
      questions.push_back(ttl_question(key));
    }
    const auto replies = STARLING_TRY(client_.ask_all(questions));
    for (auto reply = replies.begin(); auto& key : keys) {
      if (key.state != State::patched) continue;
      const auto& size = *reply++;
      const auto deadline = deadlines_.from_ttl(ttl_in(*reply++));
      const bool ends_early =
          deadline && *deadline + deadline_tolerance_ms < key.wanted.ttl.value_or(UINT64_MAX);
      const bool has_shifted =
          key.wanted.type == &list_type && size.integer != key.wanted.elements.size();
      if (size.kind == Reply::Kind::error || ends_early || has_shifted)
        key.state = State::needs_rewrite;
    }
    return {};
  }

  Client& client_;
  const Deadlines deadlines_;
  const std::function<Outcome<void>()>& between_parts_;
  std::vector<Patch> patches_;  // Not sent yet. Each is one transaction.
  std::size_t unsent_bytes_ = 0;
};

}

Outcome<void> update_keys(Client& client, std::deque<KeyUpdate>& keys, Deadlines deadlines,
                          const std::function<Outcome<void>()>& between_parts) {
  return KeyUpdater{client, deadlines, between_parts}.run(keys);
}

std::vector<std::string> transaction_of(const std::string& key, const std::string& beginning,
                                        std::vector<std::vector<std::string>> commands) {
  std::vector<std::string> words{"EVAL", beginning + run_commands, "1", key};
  for (auto& command : commands) {
    words.push_back(std::to_string(command.size()));
    std::ranges::move(command, std::back_inserter(words));
  }
  return words;
}

}
