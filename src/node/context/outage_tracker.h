#pragma once
// Records in the history ledger when this node was offline. During an outage, local writes may
// overwrite versions that the node never received, which does not show up as a gap.

#include <cstdint>
#include <optional>

#include "history/query.h"
#include "history/recorder.h"
#include "replica/state/storage.h"

namespace starling::node {

class OutageTracker {
 public:
  // Both outlive this.
  OutageTracker(replica::Storage& storage, const replica::Clock& clock);

  void on_own_write(const ports::Change& write) {
    if (core::space_of(write.key) != core::documents) written_at_ = write.after.made().hlc;
  }
  // Call it at each cut. `contact`: the last cut at which this node has covered a neighbour that
  // leads to the rest of the cluster. None: it is cut off.
  void on_contact(std::optional<core::Cut> contact);
  // Whether selected writes may have replaced versions that this node missed in an outage, and
  // that an undo would have to restore.
  bool was_offline_for(const history::Selection& selection) const;

 private:
  void note_outage(core::Cut now);

  replica::Storage& storage_;
  const replica::Clock& clock_;
  history::Recorder& recorder_ = storage_.records.recorder();
  const stability::Stability& stability_ = storage_.stability;

  // An outage goes into the ledger only if it matters: see note_outage(). It has no end while it
  // lasts.
  enum class Contact : std::uint8_t { online, offline, offline_in_ledger };
  Contact contact_ = Contact::offline;
  core::Hlc written_at_;  // The last own write of data.
  core::Cut contact_at_;
  core::Cut running_from_;  // The last start or resume.
  core::Cut running_at_;    // The last call of on_contact().
};

}
