#pragma once
// The rows that a satellite has yet to upload, by name. They are kept only in memory.
//
//   add ──▶ next round ──the round has ended──▶ round ──on_sent──▶
//               ▲                                 │ on_refused
//               └──────────retry_refused──── refused
//
// A round has each row once, and gains none. So rows that change all the time cannot keep the
// others back, and whatever is read for a row of the round is at least as new as its change.

#include <cstddef>
#include <functional>
#include <map>
#include <optional>
#include <set>

#include "core/bytes.h"
#include "core/stamp.h"
#include "satellite/rows.h"

namespace starling::satellite {

class ChangedRows {
 public:
  // A key's own row is sent with any of its elements.
  struct Key {
    std::set<core::Bytes, std::less<>> sub_keys{};
    bool is_replaced = false;  // A SET or DEL has ended elements that are not named here.
  };
  using Keys = std::map<core::Bytes, Key, std::less<>>;

  // `made`: the stamp of the change.
  void add(RowName row, core::Hlc made) { next_.add(row, made); }
  void add_replaced(core::BytesView key, core::Hlc made) {
    next_.add({key}, made).is_replaced = true;
  }
  // The caller should note further changes in another way.
  bool is_full() const;
  // The differences of one more page might fill it.
  bool is_nearly_full() const;

  bool has_some_to_send() const { return !round_.keys.empty() || !next_.keys.empty(); }
  // Begins the next round if the last one has ended.
  const Keys& round();
  // The members have the key's own row, and this many of its first sub-keys in the round.
  void on_sent(const core::Bytes& key, std::size_t sub_keys);
  // The key must be in the round.
  void on_refused(const core::Bytes& key);
  void retry_refused();

  // The elements of this key that are still here.
  std::size_t elements_of(const core::Bytes& key) const;
  // A key counts once for each round that has it.
  std::size_t keys() const;
  // No change that is still here was made earlier. None: there is no change.
  std::optional<core::Hlc> oldest() const;
  // The same without the refused keys.
  std::optional<core::Hlc> oldest_to_send() const;
  // Null: there is none.
  const core::Bytes* first_refused() const;

 private:
  struct Round {
    Keys keys{};
    std::size_t bytes = 0;
    std::optional<core::Hlc> oldest{};

    Key& add(RowName row, core::Hlc made);
    void add_all(const Keys::value_type& key, core::Hlc made);
  };

  std::size_t bytes() const { return round_.bytes + next_.bytes + refused_.bytes; }

  Round round_;
  Round next_;
  Round refused_;
};

}
