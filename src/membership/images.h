#pragma once
// Hosts that start from the same copy of a data directory, their image, at each boot. Each boot
// takes a new id, for which the key in the image vouches, and leaves the id of the last one behind.
//
//   id in the image ──┬──▶ first boot      removed
//                     ├──▶ second boot     removed
//                     └──▶ present boot    a member, which keeps the image's key valid
//
// See "Hosts that start from an image" in README.md.

#include <cstddef>
#include <cstdint>
#include <set>
#include <vector>

#include "membership/roster.h"

namespace starling::membership {

// The image whose key this member keeps valid. A key rotation ends that.
Image image_of(const Contact& member);

// The image of the removed id `id`, if its key may still vouch for new ids. Otherwise empty.
Image valid_image(const Roster& roster, core::NodeId id);

// The image with which `roster` lists a host that it is about to admit.
Image image_on_admission(const Roster& roster, const Contact& newcomer);

// The ids that the store had before `id`.
std::set<core::NodeId> ancestors_of(const stability::MembershipHistory& history, core::NodeId id);

// Whether the store of `member` is a copy of that of `earlier`, or of the same original.
bool shares_store(const stability::MembershipHistory& history, core::NodeId earlier,
                  const Image& its_image, core::NodeId member);

enum class Succession : std::uint8_t {
  none,
  probable,  // One of the two has no `host_id`, so they may be clones with the same name.
  certain,
};
// Whether `member` runs on the host of `earlier`, and on a copy of the same store.
Succession succession(const Roster& roster, const Contact& earlier, const Contact& member);
// Whether any member seems to have replaced `earlier` on its host.
bool is_superseded(const Roster& roster, const Contact& earlier);

// A host whose image has an empty data directory joins anew at each boot, always with the same
// name, `host_id`, and token or invitation. Returns whether this member could be such a host.
bool may_have_emptied_store(const Roster& roster, const Contact& member);
// The other members that have joined in the same way, if that has happened more than once.
std::vector<core::NodeId> ids_of_emptied_stores(const Roster& roster, const Contact& member);

// Whether the host of this member has taken another id from the same store before.
bool has_reused_store(const Roster& roster, const Contact& member);

// How many ids the host of this member has left behind by starting from copies or empty stores.
std::size_t count_earlier_ids(const Roster& roster, const Contact& member);

}
