#pragma once
// Helpers for collection commands: writing elements to a reply, copying them within a memory limit,
// and storing results.

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "resp/dispatch/command.h"

namespace starling::resp {

using crdt::Type;
using replica::Element;

// Writes a list of elements whose length is not known in advance.
class ElementWriter {
 public:
  enum class Shape : std::uint8_t {
    names,
    values,
    set,  // A set of names.
    // The following have each name with its value or score.
    map,
    pairs,   // As `nested` in RESP3, as `flat` in RESP2.
    flat,    // One array for all.
    nested,  // One array for each element.
    texts,   // As `flat`, but a score is a string in RESP3, too.
  };

  ElementWriter(Reply& reply, Type type, Shape shape);

  // False: the reply is too large.
  bool add(const Element& element);
  // Exactly once, and before anything else is written to the reply.
  void finish();

 private:
  Reply& reply_;
  const Type type_;
  const Shape shape_;
  const std::size_t begin_;
  std::size_t count_ = 0;
};
using Shape = ElementWriter::Shape;

// An element that owns its bytes.
struct ElementCopy {
  core::Bytes name;
  core::Bytes value{};
  double score = 0;
  std::uint64_t expiry_ms = 0;

  Element view() const { return {name, value, score, expiry_ms}; }
};

// Copies of elements. Records must not change during iteration, so commands copy the elements first
// and modify them afterwards.
class Gathered {
 public:
  explicit Gathered(DataCall& call) : call_{call} {}

  // False: the copies take too much memory, and the call is stopped.
  bool add(const Element& element);
  void add_all(node::Collection& collection, Type type);
  // False: the handler must return, because the call is stopped or will run again.
  bool is_complete() const { return !call_.is_stopped && !call_.records.has_cache_misses(); }

  std::vector<ElementCopy> elements;

 private:
  DataCall& call_;
  std::size_t bytes_ = 0;
};

// Charges the cost of changing this element to DataCall::budget. Returns false if the run's budget
// is used up. The first element of a run always fits.
bool charge_change(DataCall& call, Type type, const Element& element);
// The same for an element that a search only reads.
bool charge_read(DataCall& call, const Element& element);
// An item of the progress that the previous part has left. Empty in the first part.
core::BytesView progress_of(const DataCall& call, std::size_t index);
// Asks for a further part. False: the run will be dropped, so the handler need not change anything.
bool continue_with(DataCall& call, std::vector<core::Bytes> progress);

// Aborts the call because it hit a limit. The handler must not have written a reply yet.
void stop_call(DataCall& call, core::BytesView error);
// False: one call cannot change this many elements, and is stopped.
bool may_change(DataCall& call, std::size_t elements);

void reply_elements(DataCall& call, Type type, Shape shape, std::span<const ElementCopy> elements);
// Replaces the key, which is encoded, as a whole. False: the call is stopped.
bool replace_key(DataCall& call, core::BytesView key, Type type,
                 std::span<const ElementCopy> elements);
// Like replace_key(), but also replies with the number of elements.
void store_result(DataCall& call, core::BytesView key, Type type,
                  std::span<const ElementCopy> elements);
// False: the call is stopped.
bool erase_elements(DataCall& call, node::Collection& collection, Type type,
                    std::span<const ElementCopy> elements);

// ---- handlers for several types; the key is the first argument ----------------------------------
void reply_all(DataCall& call, Type type, Shape shape);
void reply_size(DataCall& call, Type type);
// Erases the elements that the further arguments name, and replies how many there were.
void erase_named(DataCall& call, Type type);

// ---- sorted sets --------------------------------------------------------------------------------
// The options of ZADD and GEOADD.
struct ScoreRules {
  bool only_new = false;        // NX
  bool only_present = false;    // XX
  bool only_greater = false;    // GT
  bool only_less = false;       // LT
  bool counts_changed = false;  // CH

  bool allow(std::optional<double> present, double wanted) const;
};
// Puts the members into the key that is the first argument, and replies as ZADD does.
void put_scored(DataCall& call, const ScoreRules& rules, std::span<const Element> members);

}
