#pragma once
// Finds the ranges in which a peer differs from us, and the peer's items in them. This is the
// initiator's half, which tracks the outstanding requests; the peer keeps no state.
//
//   opening division ──▶ pieces ──Descend──▶ reply: divisions ──▶ smaller pieces ──▶ …
//               ▲                        lists ─────▶ Leaf
//               └──────put_back()── the cut of the question was dropped
//
// Each piece continues at a lower level than its parent, so the walk terminates whatever the peer
// replies. The deepest pieces are requested first, which keeps the work list short.

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "core/range.h"
#include "core/result.h"
#include "merkle/index.h"
#include "reconcile/common/division.h"
#include "reconcile/common/messages.h"

namespace starling::reconcile {

// A range listed by the peer, to be compared with our own records as of the same cut.
struct Leaf {
  ItemList theirs;
  core::Cut cut;
  std::uint64_t round = 0;  // The number of round trips that led here.
  bool is_outline = false;  // The peer has left the items out.
};

class Descent {
 public:
  // `index` must outlive the descent.
  explicit Descent(const merkle::Index& index) : index_{index} {}

  // Takes the peer's opening division; an empty one means: list everything. The index must keep the
  // cut of `basis`, here and below.
  core::Result<void> on_opening_division(const std::vector<Division>& opening_division,
                                         const Basis& basis, std::uint64_t round = 1);
  // An alternative start: walks these ranges, which consist of pieces of `level` and are known to
  // differ.
  void begin_at(std::vector<core::Range> ranges, int level, std::uint64_t round);
  // Call after the opening division, if only the differences in these ranges are needed. The ranges
  // are in key order and do not overlap.
  void restrict_to(const std::vector<core::Range>& ranges);

  // Returns the next question, or none. It asks for lists only if `may_list`. It names at most
  // `ranges_max` ranges, or those of one division, and asks for at most `lists_max` lists. While
  // that many wait, it divides nothing.
  std::optional<Descend> take_question(const Basis& basis, std::uint32_t request, bool may_list,
                                       std::size_t ranges_max = SIZE_MAX,
                                       std::size_t lists_max = SIZE_MAX);

  // The cut of an open question; none when there is no such question.
  std::optional<core::Cut> cut_of(std::uint32_t request) const;
  // The answer to this open question is compared with our tree at another cut.
  void set_cut(std::uint32_t request, core::Cut cut) { questions_.at(request).basis.cut = cut; }
  // An error changes nothing.
  core::Result<std::vector<Leaf>> on_reply(const DescendReply& reply);
  // The question was not answered: its pieces are asked about again.
  void put_back(std::uint32_t request);
  // Asks again for the rest of a leaf that could not be compared at its cut.
  void list_again(core::Range range, std::uint64_t round);

  std::size_t in_flight() const { return questions_.size(); }
  bool has_pieces() const { return !to_cut_.empty() || !to_list_.empty(); }
  // Whether take_question() has something to ask, unless `lists_max` holds it back.
  bool has_question(bool may_list) const { return may_list ? has_pieces() : !to_cut_.empty(); }
  bool is_done() const { return !has_pieces() && questions_.empty(); }
  std::uint64_t rounds() const { return rounds_; }

 private:
  struct Waiting {
    Piece piece;
    std::uint64_t round;
  };
  struct Question {
    Basis basis;
    std::uint64_t round = 0;
    std::vector<Piece> cut;  // In key order, like the divisions that were sent.
    std::vector<core::Range> listed;
  };
  // The checked contents of a reply.
  struct Harvest {
    std::vector<Piece> pieces;
    std::vector<core::Range> unlisted;
  };

  void wait_for(std::vector<Piece> pieces, std::uint64_t round);
  core::Result<Harvest> check_reply(const Question& question, const DescendReply& reply) const;
  core::Result<std::vector<Piece>> pieces_of(const Question& question,
                                             const Division& theirs) const;
  core::Result<std::vector<core::Range>> unlisted_of(const Question& question,
                                                     const std::vector<ItemList>& lists) const;

  const merkle::Index& index_;
  std::vector<Waiting> to_cut_;
  std::vector<Waiting> to_list_;
  std::map<std::uint32_t, Question> questions_;
  std::uint64_t rounds_ = 1;  // The opening division is the first.
};

}
