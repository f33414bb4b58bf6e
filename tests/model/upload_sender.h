#pragma once
// The rules by which a satellite uploads its streams and its write prefix.
//
// The algorithm is a coroutine that pauses while a request or reply is in transit. Meanwhile
// clients may write, and the link may end. An upload can then still reach its member, late.
//
//              download              a member has a higher number
//   loading ──────────────▶ owning ───────────────────────────────▶ stopped
//                              ▲         next link                     │ join --keep-data
//                              └──────────────────────── claiming ◀────┘
//
// These states concern only the prefix. Streams are uploaded in all of them.

#include <array>
#include <cstddef>
#include <cstdint>
#include <generator>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "model/upload_receiver.h"

namespace starling::model::uploads {

enum class State : std::uint8_t { loading, owning, stopped, claiming };

struct Outbox {
  std::vector<Entry> entries;
  EntryId last{};
  EntryId delivered{};
};

struct Disk {
  State state = State::owning;
  std::uint64_t number = 0;
  std::optional<core::Hlc> load_as_of{};
  std::array<Outbox, stream_count> outboxes{};
  std::optional<std::uint64_t> string{};
  std::map<Row, std::uint64_t> fields{};
  std::uint64_t expiry_ms = 0;
};

class Sender {
 public:
  // `lead_ms`: how far its clock is ahead of the members'.
  Sender(Office& office, Receiver& receiver, core::Prng& prng, Variant variant, int lead_ms)
      : office_{office}, receiver_{receiver}, prng_{prng}, variant_{variant}, lead_ms_{lead_ms} {}
  Sender(const Sender&) = delete;
  Sender& operator=(const Sender&) = delete;

  const Disk& disk() const { return disk_; }
  // What survives a power cut.
  const Disk& synced() const { return synced_; }
  std::uint64_t now_ms() const { return office_.now_ms + std::uint64_t(lead_ms_); }
  Rows rows();
  // Null without a link.
  Member* upstream() const { return link_ ? office_.find(link_->process) : nullptr; }
  bool has_resumed() const { return upstream() && link_->has_resumed; }
  // Its last step has found nothing to do.
  bool is_idle() const { return upstream() && link_->is_idle; }

  // ---- commands
  void xadd(std::size_t stream);
  // Without content, it deletes the row. For the header, that is the whole hash.
  void write(Row row, std::optional<std::uint64_t> content);
  void expire(std::uint64_t expiry_ms);

  // ---- events
  void link(const Member& member);
  void unlink();
  // Runs until the next request or reply is in transit.
  void step();
  // Delivers an upload of an ended link. Returns false if none is in transit.
  bool deliver_late();
  void sync() { synced_ = disk_; }
  void trim();
  void lose_power();
  void replace_disk(const Disk& disk);
  void join_with_data();

 private:
  struct Pause {};
  using Task = std::generator<Pause>;

  struct Link {
    std::uint16_t process;
    Task task;
    std::optional<std::ranges::iterator_t<Task>> progress{};
    bool has_resumed = false;
    bool is_idle = false;
    Positions positions{};  // See Upload.
    Positions sent{};       // Uploads continue behind these.
    std::set<Row> unanswered{};
    std::optional<Upload> in_transit{};
  };

  struct Cursor {
    std::uint16_t process;
    std::size_t other_writes;
  };

  // What a restart loses.
  struct Memory {
    std::set<Row> changed;
    std::optional<Cursor> cursor;
    bool has_gap = false;
    bool has_wrong_count = false;
  };

  Task follow();
  void on_resumed(const Document& document);
  void take_number_above(std::uint64_t stored);
  void stop();
  Task load();
  Cursor end_of_log() const { return {link_->process, receiver_.other_writes(*upstream())}; }
  void poll_log();
  bool must_compare() const { return memory_.has_gap || memory_.has_wrong_count; }
  Task compare();
  Task upload();
  void add_rows(Upload& upload);
  void drop_expired();

  bool is(Variant variant) const { return variant_ == variant; }

  Office& office_;
  Receiver& receiver_;
  core::Prng& prng_;
  Variant variant_;
  int lead_ms_;
  Disk disk_;
  Disk synced_;
  Memory memory_;
  std::uint64_t sequence_ = 0;
  std::uint64_t orders_ = 0;
  std::optional<Link> link_;
  std::vector<Upload> late_;
};

}
