#include "membership/images.h"

#include <algorithm>
#include <ranges>
#include <set>

namespace starling::membership {
namespace {

core::NodeId former_of(const stability::MembershipHistory& history, core::NodeId id) {
  const auto* const interval = history.find(id);
  return interval == nullptr ? core::NodeId{} : interval->former;
}

// Of several holders, the one that knows most about the image counts.
Image find_image(const Roster& roster, core::NodeId id) {
  Image found;
  const auto consider = [&](const Image& image) {
    if (image.id == id && (!found.id || image.kind > found.kind)) found = image;
  };
  for (const auto& member : std::views::values(roster.contacts())) {
    if (member.key_changes.empty()) consider(member.image);
  }
  for (const auto& absent : roster.valid_return_keys()) consider(absent.image);
  return found;
}

bool may_share_host(const Contact& one, const Contact& other) {
  return one.name == other.name && (one.host == other.host || one.host == 0 || other.host == 0);
}

// Whether `member` looks like the host of `earlier`, started with an empty data directory.
bool repeats_join(const Roster& roster, const Contact& earlier, const Contact& member) {
  return earlier.id != member.id && earlier.host == member.host &&
         earlier.invitation == member.invitation && earlier.name == member.name &&
         may_have_emptied_store(roster, member);
}

// The other ids that the host of `member` seems to have taken with the same former id.
std::size_t count_sibling_ids(const Roster& roster, const Contact& member) {
  const auto former = former_of(roster.membership_history(), member.id);
  if (!former) return 0;
  std::size_t count = 0;
  for (const auto& interval : roster.membership_history().intervals()) {
    if (interval.former != former || interval.id == member.id) continue;
    const auto* const sibling = roster.find(interval.id);
    if (sibling == nullptr || may_share_host(*sibling, member)) ++count;
  }
  return count;
}

std::size_t count_absent_namesakes(const Roster& roster, const Contact& member) {
  return static_cast<std::size_t>(
      std::ranges::count(roster.valid_return_keys(), member.name, &ReturnKey::name));
}

}

Image image_of(const Contact& member) {
  return member.key_changes.empty() ? member.image : Image{};
}

Image valid_image(const Roster& roster, core::NodeId id) {
  const auto reason = roster.membership_history().removal_reason(id);
  if (!reason) return {};
  auto image = find_image(roster, id);
  if (!image.id) return {};
  // The operator wants to retire the disk or the template from which the copy was made.
  if (image.kind == Image::Kind::copied && reason != stability::RemovalReason::absent) return {};
  // Whoever has stolen a host also has its image.
  if (ids_of_expelled_hosts(roster).contains(id)) return {};
  return image;
}

Image image_on_admission(const Roster& roster, const Contact& newcomer) {
  // A host that was told to take a new id does not know that it has started from an image.
  auto image = newcomer.image.id ? newcomer.image : valid_image(roster, newcomer.inviter);
  if (!image.id || image.kind != Image::Kind::copied) return image;
  const auto is_earlier_boot = [&](const Contact& member) {
    return member.image.id == image.id && may_share_host(member, newcomer) &&
           member.id != newcomer.inviter;
  };
  if (find_image(roster, image.id).kind == Image::Kind::reused ||
      std::ranges::any_of(std::views::values(roster.contacts()), is_earlier_boot))
    image.kind = Image::Kind::reused;
  return image;
}

std::set<core::NodeId> ancestors_of(const stability::MembershipHistory& history, core::NodeId id) {
  std::set<core::NodeId> ancestors;
  // Each id is visited once, so a forged cycle ends.
  do {
    id = former_of(history, id);
  } while (id && ancestors.insert(id).second);
  return ancestors;
}

bool shares_store(const stability::MembershipHistory& history, core::NodeId earlier,
                  const Image& its_image, core::NodeId member) {
  const auto ancestors = ancestors_of(history, member);
  return ancestors.contains(earlier) || ancestors.contains(former_of(history, earlier)) ||
         ancestors.contains(its_image.id);
}

Succession succession(const Roster& roster, const Contact& earlier, const Contact& member) {
  if (!member.image.id || earlier.id == member.id) return Succession::none;
  if (!may_share_host(earlier, member)) return Succession::none;
  if (!shares_store(roster.membership_history(), earlier.id, earlier.image, member.id))
    return Succession::none;
  return earlier.host != 0 && member.host != 0 ? Succession::certain : Succession::probable;
}

bool is_superseded(const Roster& roster, const Contact& earlier) {
  return std::ranges::any_of(std::views::values(roster.contacts()), [&](const Contact& member) {
    return succession(roster, earlier, member) != Succession::none ||
           repeats_join(roster, earlier, member);
  });
}

bool may_have_emptied_store(const Roster& roster, const Contact& member) {
  return member.host != 0 && member.invitation != 0 &&
         !former_of(roster.membership_history(), member.id);
}

std::vector<core::NodeId> ids_of_emptied_stores(const Roster& roster, const Contact& member) {
  std::vector<core::NodeId> ids;
  for (const auto& [id, earlier] : roster.contacts()) {
    if (repeats_join(roster, earlier, member)) ids.push_back(id);
  }
  // A host that was rebuilt once keeps its old id until an operator forgets it.
  if (ids.size() == 1 && count_absent_namesakes(roster, member) == 0) return {};
  return ids;
}

bool has_reused_store(const Roster& roster, const Contact& member) {
  return count_sibling_ids(roster, member) > 0;
}

std::size_t count_earlier_ids(const Roster& roster, const Contact& member) {
  if (may_have_emptied_store(roster, member)) return count_absent_namesakes(roster, member);
  const auto former = former_of(roster.membership_history(), member.id);
  if (!former) return 0;
  // A host that copies its directory to RAM and back leaves a chain of ids.
  const std::size_t chain =
      member.image.id == former ? ancestors_of(roster.membership_history(), member.id).size() : 1;
  // One that discards its changes leaves siblings.
  return chain + count_sibling_ids(roster, member);
}

}
