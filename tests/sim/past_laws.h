#pragma once
// What a key read as at a cut, from all of its versions.
// These functions share no logic with src/history, and know nothing of rows.

#include <string>

#include "history/query.h"
#include "sim/version_log.h"

namespace starling::sim {

KeyView view_at(core::BytesView key, const Chains& chains, core::Hlc up_to, std::uint64_t now_ms);

// What a node says about one key at a cut.
struct KeyAnswer {
  KeyView view;
  bool is_uncertain = false;
  bool is_whole = true;

  void add(const history::PastKey& part);
};

// The string or element to which the record under this key belongs.
Item item_at(core::BytesView record_key);
std::string view_text(core::BytesView key, const KeyView& view);
// A line for each version.
std::string versions_text(const Chains& chains);

}
