#include "node/inspect/diff_host.h"

#include <set>
#include <utility>

#include "diff/excerpts.h"

namespace starling::node {

bool DiffHost::is_ready() const {
  return storage_.is_loaded() && storage_.index.is_counted() && shared_.replica.has_begun() &&
         !shared_.replica.is_stepping() && !storage_.pending_reads().is_full();
}

diff::NodeState DiffHost::state() const {
  return {storage_.stability.horizon(), shared_.is_frozen(), storage_.stability.is_current()};
}

core::Hlc DiffHost::aged_up_to(core::BytesView key) const {
  const auto* const database = storage_.max_ttl.find(key);
  return database == nullptr ? core::Hlc{} : database->bound;
}

void DiffHost::list(const core::Range& range, ports::ListOptions options,
                    std::move_only_function<void(ports::Listing)> done) {
  storage_.list(range, options, std::move(done));
}

void DiffHost::look_up(diff::Look look, std::move_only_function<void(diff::Looked)> done) {
  std::set<core::Bytes> keys;
  for (const auto& one : look.keys) keys.insert(one.key);
  const auto bytes = diff::size_of(diff::Body{look});
  auto read = [this, sought = std::move(look.keys), reply = std::move(done)]() mutable {
    diff::Looked looked;
    for (const auto& [key, writer] : sought) {
      auto& version = looked.versions.emplace_back();
      if (writer) version.heard = shared_.replica.writer.heard().up_to(writer);
      const auto& stored = storage_.records.pinned(key);
      if (stored.presence == ports::Presence::found)
        version.record = diff::version_of(key, stored.record);
    }
    reply(std::move(looked));
  };
  storage_.when_readable({keys.begin(), keys.end()}, ports::Want::heads, bytes, std::move(read));
}

}
