#include "node/replication/rest.h"

#include <algorithm>

namespace starling::node {
namespace {

// Long enough for the frontiers to pass the last write, even over two metered links.
constexpr std::uint64_t cuts_after_news = 60;
// Peers notice news at slightly different times. This saves the last one from having to ask.
constexpr std::uint64_t cuts_for_peers = 30;
// A wait that shows no progress for this long is held up by an absent member, perhaps for weeks.
constexpr std::uint64_t timeout_cuts = 15 * 60;

void count_down(std::uint64_t& cuts) {
  if (cuts > 0) --cuts;
}

}

void Rest::on_cut(Facts facts) {
  count_down(wanting_cuts_);
  count_down(waking_cuts_);
  count_down(patient_cuts_);
  facts.ours.cut = {};
  facts.ours.catching_up = false;  // Each new link sets it for a moment.
  const bool has_news = !last_ || facts.ours != last_->ours;
  if (has_news) wanting_cuts_ = cuts_after_news;
  if (has_news || !last_->is_waiting || facts.least_frontier != last_->least_frontier)
    patient_cuts_ = timeout_cuts;
  if (facts.is_waiting && patient_cuts_ > 0)
    wanting_cuts_ = std::max<std::uint64_t>(wanting_cuts_, 1);
  if (wants_leased_roots()) wake();
  last_ = facts;
}

void Rest::wake() { waking_cuts_ = cuts_for_peers; }

}
