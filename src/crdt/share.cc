// The encoded form of a share:
//
//   summary   flags and the newest run
//             if there is a tail: the number of older runs, their total and gain with the base,
//             and the amount taken from the newest run
//             `heard` and `sent`, if either is set
//   tail      `added` without its newest run; the number of runs in `taken`, then `taken`
//             `replaced` in the same form, if it is set
//
// Numbers are varints, and each timestamp is relative to the one before it. An entry of `taken`
// that equals one in the tail of `added` is only an index. A run typically takes 12 bytes.

#include "crdt/share.h"

#include <algorithm>
#include <array>
#include <bit>
#include <span>
#include <utility>

#include "core/assert.h"

namespace starling::crdt {
namespace {

using Wide = Decimal::Bits;
using SignedWide = __int128;

// Maps 0, -1, 1, -2, ... to 0, 1, 2, 3, ...
Wide zigzag(SignedWide number) {
  return static_cast<Wide>(number) << 1 ^ static_cast<Wide>(number >> 127);
}
Wide unzigzag(Wide number) { return number >> 1 ^ -(number & 1); }

// Upper bounds, for buffers. A summary is smaller than six runs.
constexpr std::size_t run_bytes_max = 72;
constexpr std::size_t summary_bytes_max = 6 * run_bytes_max;

class ShareWriter {
 public:
  ShareWriter(char* out, core::Hlc reference) : out_{out}, previous_{reference} {}

  char* end() const { return out_; }

  void number(auto value) {
    for (; value >= 0x80; value >>= 7) *out_++ = static_cast<char>(value | 0x80);
    *out_++ = static_cast<char>(value);
  }

  void timestamp(core::Hlc hlc) {
    const auto later_ms = SignedWide{hlc.ms()} - std::exchange(previous_, hlc).ms();
    number(static_cast<std::uint64_t>(zigzag(later_ms)) << 1 | (hlc.logical() != 0));
    if (hlc.logical() != 0) number(hlc.logical());
  }

  void amount(const Amount& value) {
    if (value == Amount{}) return number(0);  // Saves the division.
    const auto [units, score] = value.bits();
    const auto whole = static_cast<SignedWide>(units) / Decimal::units_of_one;
    const auto fraction = static_cast<SignedWide>(units) - whole * Decimal::units_of_one;
    number(zigzag(whole) << 2 | (fraction != 0 ? 1U : 0U) | (score != 0 ? 2U : 0U));
    if (fraction != 0) number(zigzag(fraction));
    if (score != 0) number(std::byteswap(score));  // The low bytes of a round score are zero.
  }

  void total(const Total& value) {
    number(value.count);
    if (value.count == 0) return;
    timestamp(value.last);
    amount(value.sum);
  }

  void run(const Run& value) {
    total(value.total);
    if (value.total.count == 0) return;
    timestamp(value.id.began);
    *out_++ = static_cast<char>(value.id.nonce);
    *out_++ = static_cast<char>(value.id.nonce >> 8);
  }

 private:
  char* out_;
  core::Hlc previous_;
};

// The counterpart of ShareWriter. Past the end it reads zeros, and is_valid() turns false.
class ShareReader {
 public:
  ShareReader(core::BytesView bytes, core::Hlc reference)
      : next_{bytes.begin()}, end_{bytes.end()}, previous_{reference} {}

  bool is_valid() const { return is_valid_; }
  core::BytesView rest() const { return {next_, end_}; }

  std::uint64_t number(std::uint64_t max = UINT64_MAX) {
    const auto value = varint<std::uint64_t>();
    is_valid_ &= value <= max;
    return is_valid_ ? value : 0;
  }

  core::Hlc timestamp() {
    const auto head = number();
    const auto ms = previous_.ms() + static_cast<std::uint64_t>(unzigzag(head >> 1));
    const auto logical = (head & 1) != 0 ? number(UINT16_MAX) : 0;
    return previous_ = {core::Hlc::from_ms(ms).value | logical};
  }

  Amount amount() {
    const auto head = varint<Wide>();
    const auto fraction = (head & 1) != 0 ? unzigzag(number()) : 0;
    const auto score = (head & 2) != 0 ? std::byteswap(number()) : 0;
    return {Decimal::from_bits(unzigzag(head >> 2) * Decimal::units_of_one + fraction),
            std::bit_cast<double>(score)};
  }

  Total total() {
    const auto count = number();
    return count == 0 ? Total{} : Total{count, timestamp(), amount()};
  }

  Run run() {
    const auto counted = total();
    if (counted.count == 0) return {};
    const auto began = timestamp();
    const auto low = byte();
    return {{began, static_cast<std::uint16_t>(low | byte() << 8)}, counted};
  }

 private:
  unsigned byte() {
    if (next_ != end_) [[likely]]
      return static_cast<unsigned char>(*next_++);
    is_valid_ = false;
    return 0;
  }

  template <typename Number>
  Number varint() {
    const auto first = byte();
    if (first < 0x80) return first;
    Number value = first & 0x7F;
    for (std::size_t shift = 7; shift < 8 * sizeof value; shift += 7) {
      const auto next = byte();
      value |= Number{next & 0x7F} << shift;
      if (next < 0x80) return value;
    }
    is_valid_ = false;
    return 0;
  }

  const char* next_;
  const char* end_;
  core::Hlc previous_;
  bool is_valid_ = true;
};

struct ShareSummary {
  enum Flag : unsigned {
    with_gain = 1,
    with_heard = 2,
    with_tail = 4,
    with_replaced = 8,
    all_flags = 15
  };

  bool has_gain = false;
  bool has_replaced = false;
  Run newest{};
  std::size_t older_runs = 0;
  Total older{};  // These two include the base.
  Amount older_gain{};
  Amount taken_of_newest{};
  Total heard{};
  Total sent{};
  core::BytesView tail{};  // Empty if there is only the newest run, and nothing is taken.

  static ShareSummary of(const Share& share, core::BytesView tail);
  static std::optional<ShareSummary> decode(core::BytesView payload);
  core::Bytes encode() const;
  void note_heard(IsHeard is_heard);

  friend bool operator==(const ShareSummary&, const ShareSummary&) = default;
};

ShareSummary ShareSummary::of(const Share& share, core::BytesView tail) {
  const auto& [added, taken, heard, sent, replaced] = share;
  const auto& newest = added.runs.back();
  const Tally older{added.base, {added.runs.begin(), added.runs.end() - 1}};
  const bool is_newest_taken = !taken.runs.empty() && taken.runs.back().id == newest.id;
  return {.has_gain = share.has_gain(),
          .has_replaced = replaced.has_value(),
          .newest = newest,
          .older_runs = older.runs.size(),
          .older = older.total(),
          .older_gain = difference(older, taken),
          .taken_of_newest = is_newest_taken ? taken.runs.back().total.sum : Amount{},
          .heard = heard,
          .sent = sent,
          .tail = tail};
}

[[gnu::flatten]] std::optional<ShareSummary> ShareSummary::decode(core::BytesView payload) {
  ShareReader in{payload, {}};
  const auto flags = in.number(all_flags);
  const bool has_tail = (flags & with_tail) != 0;
  const bool has_heard = (flags & with_heard) != 0;
  const ShareSummary summary{.has_gain = (flags & with_gain) != 0,
                             .has_replaced = (flags & with_replaced) != 0,
                             .newest = in.run(),
                             .older_runs = has_tail ? in.number(Tally::runs_max - 1) : 0,
                             .older = has_tail ? in.total() : Total{},
                             .older_gain = has_tail ? in.amount() : Amount{},
                             .taken_of_newest = has_tail ? in.amount() : Amount{},
                             .heard = has_heard ? in.total() : Total{},
                             .sent = has_heard ? in.total() : Total{},
                             .tail = in.rest()};
  if (!in.is_valid() || summary.tail.empty() == has_tail) return std::nullopt;
  return summary;
}

[[gnu::flatten]] core::Bytes ShareSummary::encode() const {
  std::array<char, summary_bytes_max> buffer;
  ShareWriter out{buffer.data(), {}};
  const bool has_heard = heard.count > 0 || sent.count > 0;
  out.number((has_gain ? with_gain : 0U) | (has_heard ? with_heard : 0U) |
             (tail.empty() ? 0U : with_tail) | (has_replaced ? with_replaced : 0U));
  out.run(newest);
  if (!tail.empty()) {
    out.number(older_runs);
    out.total(older);
    out.amount(older_gain);
    out.amount(taken_of_newest);
  }
  if (has_heard) {
    out.total(heard);
    out.total(sent);
  }
  return core::concatenate(core::BytesView{buffer.data(), out.end()}, tail);
}

// Runs before an increment. Under steady increments the latest one is never heard yet, so `sent`
// holds an earlier total until that is.
void ShareSummary::note_heard(IsHeard is_heard) {
  auto all = older;
  all += newest.total;
  if (is_heard(all.last)) {
    heard = std::max(heard, all);
  } else if (sent == Total{} || is_heard(sent.last)) {
    heard = std::max(heard, sent);
    sent = std::max(sent, all);
  }
  if (sent <= heard) sent = {};
}

[[gnu::flatten]] core::Bytes encode_tail(const Share& share) {
  const auto& [added, taken, heard, sent, replaced] = share;
  const auto older = std::span{added.runs}.first(added.runs.size() - 1);
  if (older.empty() && added.base == Run{} && taken == Tally{}) return {};
  const auto replaced_runs = replaced ? replaced->runs.size() + 2 : 0;
  core::Bytes tail((older.size() + taken.runs.size() + 3 + replaced_runs) * run_bytes_max, '\0');
  ShareWriter out{tail.data(), added.runs.back().id.began};
  out.run(added.base);
  for (const auto& run : older) out.run(run);
  // Index 0: the entry follows. 1: it is the base of `added`. From 2: it is one of `older`.
  const auto write_taken = [&](const Run& run) {
    const auto same = std::ranges::lower_bound(older, run);
    if (run == added.base) return out.number(1);
    if (same != older.end() && *same == run)
      return out.number(2 + static_cast<std::size_t>(same - older.begin()));
    out.number(0);
    out.run(run);
  };
  const auto write_tally = [&](const Tally& tally) {
    out.number(tally.runs.size());
    write_taken(tally.base);
    std::ranges::for_each(tally.runs, write_taken);
  };
  write_tally(taken);
  if (replaced) write_tally(*replaced);
  tail.resize(static_cast<std::size_t>(out.end() - tail.data()));
  return tail;
}

// Fills the tallies, except for the newest run of `added`. Returns false for malformed bytes.
[[gnu::flatten]] bool decode_tail(const ShareSummary& summary, Share& share) {
  if (summary.tail.empty()) return true;
  auto& added = share.added;
  ShareReader in{summary.tail, summary.newest.id.began};
  added.base = in.run();
  added.runs.reserve(summary.older_runs + 1);
  while (added.runs.size() < summary.older_runs) added.runs.push_back(in.run());
  const auto read_taken = [&] {
    const auto index = in.number(1 + added.runs.size());
    return index == 0 ? in.run() : index == 1 ? added.base : added.runs[index - 2];
  };
  const auto read_tally = [&](Tally& tally) {
    tally.runs.resize(in.number(Tally::runs_max));
    tally.base = read_taken();
    std::ranges::generate(tally.runs, read_taken);
  };
  read_tally(share.taken);
  if (summary.has_replaced) read_tally(share.replaced.emplace());
  return in.is_valid() && in.rest().empty();
}

bool has_ascending_runs(const Tally& tally) {
  auto previous = tally.base.id;
  const auto ascends = [&](const Run& run) { return std::exchange(previous, run.id) < run.id; };
  return std::ranges::all_of(tally.runs, ascends);
}

const Tally& taken_by_commands(const Share& share) {
  return share.replaced ? *share.replaced : share.taken;
}

void set_replaced(Share& share, Tally replaced) {
  share.replaced = std::move(replaced);
  if (share.replaced == share.taken) share.replaced.reset();
}

bool is_proper_part(const Tally& part, const Tally& whole) {
  return has_ascending_runs(part) && whole.includes(part) && part != whole;
}

// The newest run may also be one that this node has forgotten. A score that is fully taken begins
// at zero again, because the taken sum would leave rounding errors.
bool continues_newest_run(const ShareSummary& summary, const Increment& increment) {
  const auto& id = summary.newest.id;
  return id.nonce == increment.run.nonce && id.began >= increment.run.began &&
         (summary.has_gain || increment.kind != core::Kind::scored);
}

}

void Share::take_all() {
  taken = added;
  replaced.reset();
}

void Share::take_up_to(const Tally& seen) {
  const auto part = meet(added, seen);
  taken = join(taken, part);
  if (replaced) set_replaced(*this, join(*replaced, part));
}

void Share::withdraw() {
  auto by_commands = taken_by_commands(*this);
  taken = added;
  set_replaced(*this, std::move(by_commands));
}

core::Bytes Share::encode() const {
  STARLING_ASSERT(!added.runs.empty());
  return ShareSummary::of(*this, encode_tail(*this)).encode();
}

std::optional<Share> Share::decode(core::BytesView payload) {
  const auto summary = ShareSummary::decode(payload);
  if (!summary) return std::nullopt;
  Share share{.heard = summary->heard, .sent = summary->sent};
  if (!decode_tail(*summary, share)) return std::nullopt;
  share.added.runs.push_back(summary->newest);
  const bool is_consistent = has_ascending_runs(share.added) && has_ascending_runs(share.taken) &&
                             share.added.includes(share.taken) &&
                             (!share.replaced || is_proper_part(*share.replaced, share.taken)) &&
                             ShareSummary::of(share, summary->tail) == summary;
  return is_consistent ? std::optional{std::move(share)} : std::nullopt;
}

Share join(const Share& a, const Share& b) {
  const auto heard = std::max(a.heard, b.heard);
  const auto sent = std::max(a.sent, b.sent);
  Share share{join(a.added, b.added), join(a.taken, b.taken), heard, sent > heard ? sent : Total{}};
  if (a.replaced || b.replaced)
    set_replaced(share, join(taken_by_commands(a), taken_by_commands(b)));
  return share;
}

std::optional<Share> withdrawn_between(const Share& before, const Share& after) {
  if (!after.replaced) return std::nullopt;
  Share lost{meet(before.added, after.taken), before.taken};
  lost.take_up_to(*after.replaced);
  const auto all = lost.added.total();
  const auto earlier = lost.taken.total();
  if (all.count <= earlier.count) return std::nullopt;
  // A share needs a run, and `lost` may have only a base.
  const RunId run{all.last};
  Share share{{.runs = {{run, {all.count, all.last, lost.gain()}}}}};
  if (earlier.count > 0) share.taken.runs = {{run, {earlier.count, earlier.last}}};
  return share;
}

void describe_share(core::RecordHead& head, core::BytesView payload,
                    const core::Generation& generation) {
  const bool has_gain = (ShareReader{payload, {}}.number() & ShareSummary::with_gain) != 0;
  head.kind = has_gain ? core::ChangeKind::increment : core::ChangeKind::reset;
  head.expiry_ms = has_gain ? generation.deadline_ms : 0;
}

// Every read of a counter comes here, so it stops after the fields that it needs.
[[gnu::flatten]] std::optional<Gain> gain_of(core::BytesView payload) {
  ShareReader in{payload, {}};
  const auto flags = in.number();
  if ((flags & ShareSummary::with_gain) == 0) return std::nullopt;
  const auto newest = in.run().total;
  if ((flags & ShareSummary::with_tail) == 0) return Gain{newest.sum, newest.last};
  in.number();
  const auto older = in.total();
  const auto older_gain = in.amount();
  return Gain{older_gain + (newest.sum - in.amount()), std::max(older.last, newest.last)};
}

core::Bytes incremented(core::BytesView payload, const Increment& increment,
                        std::optional<IsHeard> is_heard) {
  STARLING_ASSERT(increment.runs_kept > 0);
  const Run first{{increment.at, increment.run.nonce}, {1, increment.at, increment.amount}};
  auto summary = ShareSummary::decode(payload);
  if (!summary) return ShareSummary{.has_gain = true, .newest = first}.encode();
  if (is_heard) summary->note_heard(*is_heard);
  const bool continues = continues_newest_run(*summary, increment);
  if (continues) summary->newest.total += first.total;
  summary->has_gain = true;
  if (continues && summary->older_runs < increment.runs_kept) return summary->encode();

  Share share{.heard = summary->heard, .sent = summary->sent};
  decode_tail(*summary, share);  // It was checked before it was stored.
  share.added.runs.push_back(summary->newest);
  if (!continues) share.added.runs.push_back(first);
  share.added.fold(increment.runs_kept);
  return share.encode();
}

}
