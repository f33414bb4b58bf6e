#include "anchors/tally.h"

#include <ranges>

#include "anchors/limits.h"
#include "anchors/table.h"
#include "core/hex.h"
#include "core/hybrid_clock.h"
#include "identity/signed_text.h"
#include "reports/anchors_json.h"
#include "text/encoding.h"

namespace starling::anchors {
namespace {

// None: this witness has not signed it as its anchor of that hour.
std::optional<policy::Anchor> verified(core::BytesView document, core::Cut hour,
                                       const std::string& witness) {
  const auto anchor = policy::Anchor::parse(identity::text_of_signed(document));
  if (!anchor || anchor->hour != hour || anchor->witness != witness) return std::nullopt;
  const auto opened = identity::read_signed_text(document, anchor_use);
  return opened && core::to_hex(opened->signer) == witness ? anchor : std::nullopt;
}

}

core::Bytes read_document(const ports::Store& store, core::Cut hour, const std::string& witness) {
  const auto key = core::encode_key(policy::key_of_anchor(hour, witness), core::documents);
  // The driver notices a broken store.
  const auto is_usable = [](const core::Result<ports::ReadResult>& read) {
    return read && read->presence == ports::Presence::found &&
           read->value_bytes() <= limits::document_bytes_max;
  };
  if (!is_usable(store.fetch(key, ports::Want::heads))) return {};
  const auto whole = store.fetch(key, ports::Want::values);
  return is_usable(whole) ? whole->record.value : core::Bytes{};
}

std::optional<api::SignedAnchor> find_signed(const ports::Store& store, core::Cut hour,
                                             const std::string& witness,
                                             const std::string& anchor_hash) {
  for (const auto& bytes : {read_document(store, hour, witness),
                            read_own_signed(*store.snapshot(), hour).value_or("")}) {
    const std::string text{identity::text_of_signed(bytes)};
    if (hash_text(text) != anchor_hash || !verified(bytes, hour, witness)) continue;
    const auto public_key = bytes.substr(1, identity::public_key_bytes);
    const auto signature = bytes.substr(1 + identity::public_key_bytes, identity::signature_bytes);
    return api::SignedAnchor{.text = text,
                             .public_key = text::to_base64(public_key),
                             .signature = text::to_base64(signature)};
  }
  return std::nullopt;
}

bool accept_anchors(const ports::Store& store, core::ClusterId cluster,
                    const policy::Anchoring& terms, core::Cut hour, policy::AnchoredHour& tally) {
  const auto known = tally.witnesses.size();
  for (const auto& witness : terms.witnesses) {
    if (tally.witnesses.contains(witness) || tally.witnesses.size() >= limits::testimonies_max)
      continue;
    const auto anchor = verified(read_document(store, hour, witness), hour, witness);
    if (anchor && anchor->cluster == cluster && anchor->prefixes == terms.prefixes)
      tally.witnesses[witness] = {anchor->items, anchor->root, hash_text(anchor->text())};
  }
  return tally.witnesses.size() > known;
}

core::Result<std::string> signed_hours_since(const ports::Store& store, core::WallTime since,
                                             std::size_t signature_bytes_max) {
  auto hours = STARLING_TRY(read_hours(*store.snapshot()));
  hours.erase(hours.begin(), hours.lower_bound(core::cut_of(core::hlc_of(since))));
  std::vector<api::SignedAnchor> signatures;
  std::size_t bytes = 0;
  for (const auto& [hour, tally] : hours | std::views::reverse) {
    for (const auto& [witness, testimony] : tally.witnesses) {
      auto found = bytes < signature_bytes_max ? find_signed(store, hour, witness, testimony.anchor)
                                               : std::nullopt;
      if (found && (bytes += reports::evidence_line(*found).size()) <= signature_bytes_max)
        signatures.push_back(*std::move(found));
    }
  }
  return reports::signed_hours_json(hours, signatures);
}

}
