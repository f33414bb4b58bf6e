#pragma once
// What a key read as at a cut, from all of its versions.
// These functions share no logic with src/history, and know nothing of rows.

#include <string>

#include "history/query.h"
#include "sim/version_log.h"

namespace starling::sim {

KeyView view_at(core::BytesView key, const Places& places, core::Hlc up_to, std::uint64_t now_ms);
// Adds one part of the node's answer.
void add_answer(KeyView& view, const history::PastKey& answer);

// The string or element to which the record at this place belongs.
Item item_at(core::BytesView place);
bool has_version(const Places& places, core::FunctionRef<bool(const Version&)> fits);
std::string view_text(core::BytesView key, const KeyView& view);
// A line for each version.
std::string versions_text(const Places& places);

}
