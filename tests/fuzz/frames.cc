// A member that sends wrong frames. Host 2 is a real node, so its sessions, cuts and hashes are
// right; the input changes single fields of its frames, or sends them again.

#include <algorithm>
#include <array>
#include <optional>

#include "fuzz/cluster.h"
#include "fuzz/field_editor.h"
#include "fuzz/fuzzers.h"
#include "transport/bundle.h"
#include "transport/compression.h"
#include "transport/limits.h"
#include "wire/codec.h"

namespace starling::fuzz {
namespace {

constexpr core::NodeId receiver{1};
constexpr core::NodeId forger{2};

// The alternatives of node::StreamBody, then those of reconcile::Message.
constexpr auto frame_kinds = std::to_array<std::string_view>({"Introduction",
                                                              "Rumours",
                                                              "RumourAck",
                                                              "FullHeartbeat",
                                                              "HeartbeatRequest",
                                                              "Reconcile",
                                                              "Diff",
                                                              "Datagram",
                                                              "Publication",
                                                              "PublicationAck",
                                                              "Interest",
                                                              "Claims",
                                                              "TreeUpdate",
                                                              "NewHorizon",
                                                              "LinkUse",
                                                              "Survey",
                                                              "SurveyReply",
                                                              "RumourEcho",
                                                              "Covered",
                                                              "DialTest",
                                                              "BoundsRequest",
                                                              "BoundsReply",
                                                              "MeteringUpdate",
                                                              "HandoverRequest",
                                                              "HandoverReply",
                                                              "Delta",
                                                              "DeltaAck",
                                                              "Probe",
                                                              "ProbeReply",
                                                              "Descend",
                                                              "DescendReply",
                                                              "Pull",
                                                              "PullReply",
                                                              "Push",
                                                              "PushReply",
                                                              "Abort",
                                                              "Offer",
                                                              "OfferReply",
                                                              "MoreCells",
                                                              "CellsReply",
                                                              "Seek",
                                                              "SeekReply"});
constexpr auto body_kinds = std::variant_size_v<node::StreamBody::Variant>;
static_assert(frame_kinds.size() == body_kinds + std::variant_size_v<reconcile::Message>);

class Forgery {
 public:
  explicit Forgery(Cluster& cluster) : cluster_{cluster} {
    cluster.intercept = [this](core::NodeId from, node::Frame& frame) { return see(from, frame); };
  }

  void run(const Line& line) {
    const auto kind =
        static_cast<std::size_t>(std::ranges::find(frame_kinds, line[1]) - frame_kinds.begin());
    if (kind == frame_kinds.size()) return;
    if (line[0] == "!alter") {
      edits_[kind] = line;
    } else if (line[0] == "!forge") {
      auto frame = last_of(kind);
      wire::FieldEditor::edit(frame, line, 2);
      cluster_.carry(forger, receiver, frame);
    } else if (line[0] == "!patch") {
      auto frame = last_of(kind);
      wire::FieldEditor::edit(frame, {}, 0);
      const auto decoded = wire::decode_link_frame(line.patch(wire::encode_frame(frame), 2));
      if (decoded) cluster_.carry(forger, receiver, *decoded);
    } else if (line[0] == "!zstd") {
      patch_compressed(last_of(kind), line);
    }
  }

 private:
  void patch_compressed(node::Frame frame, const Line& line) {
    wire::FieldEditor::edit(frame, {}, 0);
    const auto encoded = wire::encode_link_frame(frame);
    expect(!transport::is_compressed(encoded), "no plain message looks compressed");
    core::Bytes plain;
    transport::append_to_bundle(plain, encoded);
    transport::append_to_bundle(plain, encoded);
    const auto compressed = compressor_.compress(plain);
    if (!compressed) return;
    expect(compressor_.decompress(*compressed).value_or("") == plain, "compression loses nothing");
    const auto patched = line.patch(*compressed, 2);
    const auto expanded = compressor_.decompress(patched);
    if (!expanded) return trace("refused by the decompressor", expanded.error().detail);
    expect(expanded->size() <= transport::limits::expansion_max * patched.size(),
           "a message expands only within the limit");
    const auto parts = transport::split_bundle(*expanded);
    if (!parts) return;
    for (const auto part : *parts) {
      if (const auto decoded = wire::decode_link_frame(part))
        cluster_.carry(forger, receiver, *decoded);
    }
  }

  bool see(core::NodeId from, node::Frame& frame) {
    auto kind = frame.body.index();
    if (const auto* message = std::get_if<reconcile::Message>(&frame.body)) {
      kind = body_kinds + message->index();
      session_ = session_of(*message);
    }
    trace(name_of_host(from) + " sends", frame_kinds[kind]);
    if (from == forger || !seen_[kind]) seen_[kind] = frame;
    if (from != forger || !edits_[kind]) return false;
    wire::FieldEditor::edit(frame, *std::exchange(edits_[kind], std::nullopt), 2);
    return true;
  }

  // The last frame of this kind, or else an empty one; with the present time and the last session.
  node::Frame last_of(std::size_t kind) const {
    node::Frame frame{core::Hlc::from_ms(cluster_.now().wall.ms), {}};
    if (seen_[kind]) {
      frame.body = seen_[kind]->body;
    } else if (kind < body_kinds) {
      wire::choose_alternative(frame.body, kind);
    } else {
      wire::choose_alternative(frame.body.emplace<reconcile::Message>(), kind - body_kinds);
    }
    if (auto* message = std::get_if<reconcile::Message>(&frame.body)) {
      std::visit([this](auto& one) { one.session = session_; }, *message);
    }
    return frame;
  }

  Cluster& cluster_;
  transport::Compressor compressor_;
  reconcile::SessionId session_{};
  std::array<std::optional<node::Frame>, frame_kinds.size()> seen_;
  std::array<std::optional<Line>, frame_kinds.size()> edits_;  // For the next frame of each kind.
};

}

void fuzz_frames(std::string_view input) {
  const auto lines = lines_of("!cluster 2\n" + std::string{input});
  Cluster cluster{lines};
  Forgery forgery{cluster};
  for (const auto& line : lines) {
    forgery.run(line);
    cluster.run(line);
  }
  cluster.heal();
  const auto damage = cluster.find_damage();
  expect(!damage, "no frame damages the store", damage.value_or(""));
}

}
