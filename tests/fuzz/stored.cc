// Damaged stores. Commands fill a store, the input changes its entries, and a node starts on them.
// The changed bytes also go to every decoder of stored data.

#include <utility>
#include <vector>

#include "app/data_dir/backup.h"
#include "crdt/share.h"
#include "fuzz/cluster.h"
#include "fuzz/fuzzers.h"
#include "merkle/hash.h"
#include "merkle/saved_leaf.h"
#include "policy/member_report.h"
#include "reports/precedent_json.h"
#include "store/encoding/conflict_row.h"
#include "store/encoding/history_row.h"
#include "store/encoding/key_layout.h"
#include "store/encoding/stored_record.h"

namespace starling::fuzz {
namespace {

void round_trip(std::string_view what, core::BytesView bytes, auto decode, auto encode) {
  const auto first = decode(bytes);
  if (!first) return;
  const core::Bytes encoded = encode(*first);
  const auto second = decode(encoded);
  expect(second && encode(*second) == encoded, "a decoded value survives a round trip", what);
}

// Whatever share a peer has sent, this node must be able to read, increment, reset and join it.
void check_share(core::BytesView bytes) {
  const auto gain = crdt::gain_of(bytes);
  auto share = crdt::Share::decode(bytes);
  if (!share) return;
  expect(share->has_gain() ? gain && gain->amount.decimal == share->gain().decimal : !gain,
         "the summary of a share agrees with its runs");
  const core::Hlc last{UINT64_MAX};
  if (share->added.runs.back().id.began == last) return;
  const auto next = crdt::Share::decode(
      crdt::incremented(bytes, {core::Kind::number, {}, last, {last}, 1}, std::nullopt));
  expect(next.has_value(), "an incremented share is well-formed");
  share->take_all();
  const auto joined = join(*share, *next);
  expect(crdt::Share::decode(joined.encode()) == joined, "a joined share is well-formed");
}

void decode_as_everything(core::BytesView text) {
  // Without a terminator or spare capacity, so that ASan sees a read of the next byte.
  const std::vector<char> exact(text.begin(), text.end());
  const core::BytesView bytes{exact.data(), exact.size()};
  const auto by_itself = [](const auto& value) { return value.encode(); };
  const auto by_policy = [](const auto& value) { return policy::encode(value); };
  const auto always = [](auto decode) {
    return [decode](core::BytesView from) { return std::optional{decode(from)}; };
  };
  round_trip("record", bytes, core::decode_record,
             [](const auto& one) { return core::encode_record(one); });
  round_trip("purge entry", bytes, store::decode_purge_value, store::purge_value);
  round_trip("purge key", bytes, store::decode_purge_key,
             [](const auto& point) { return store::purge_key(point.hlc, point.key); });
  round_trip(
      "leaf", bytes, [](auto from) { return merkle::decode_saved("u", from); },
      merkle::encode_saved);
  round_trip("roster", bytes, membership::Roster::decode, by_itself);
  round_trip("share", bytes, crdt::Share::decode, by_itself);
  check_share(bytes);
  round_trip("key metadata", bytes,
             always([](auto from) { return crdt::KeyMetadata::decode(from); }), by_itself);
  round_trip("counts", bytes, always(core::decode_by_space), core::encode_by_space);
  round_trip("trial", bytes, always(policy::decode_answer), by_policy);
  round_trip("member report", bytes, policy::decode_member_report, by_policy);
  round_trip("precedent", bytes, reports::parse_precedent, reports::precedent_text);
  round_trip("decision", bytes, reports::parse_verdict, reports::verdict_text);
  round_trip(
      "manifest", bytes, [](auto from) { return app::parse_manifest(std::string{from}); },
      [](const auto& manifest) { return app::to_text(manifest); });
  const auto row = store::conflict_key({.key = core::encode_key("a")});
  round_trip(
      "conflict", bytes, [&](auto from) { return store::decode_conflict(row, from); },
      store::conflict_value);
  const auto position = ports::position_of(ports::Row{core::encode_key("a"), {}});
  round_trip(
      "row", bytes, [&](auto from) { return store::decode_row({}, position, from); },
      store::row_value);
  round_trip(
      "position", bytes, [](auto from) { return store::decode_row({}, from, {}); },
      [](const auto& one) { return ports::position_of(one); });
  if (const auto stored = store::decode_stored(bytes)) store::read_result(*stored, stored->value);
  expect(core::is_encoded_key(bytes) == core::decode_key(bytes).has_value(),
         "both checks of a key agree");
}

// Records, derived entries and the purge index, in the order of their keys.
std::pair<core::Bytes, core::Bytes> entry_at(const Host& host, std::uint64_t index) {
  const auto entries = host.disk.contents();
  std::pair<core::Bytes, core::Bytes> entry;
  if (entries.size() > 0) index %= entries.size();
  entries.walk({}, [&](const auto& key, const auto& bytes) {
    entry = {key, bytes};
    return index-- > 0;
  });
  return entry;
}

core::Bytes patched(const Line& line, const core::Bytes& bytes) {
  auto changed = line.patch(bytes, 2);
  decode_as_everything(changed);
  return changed;
}

// A changed record keeps its value hash, as it would on a failing disk.
void damage_entry(Host& host, const Line& line, ports::Batch& batch) {
  const auto [key, bytes] = entry_at(host, line.number(1));
  trace("entry", key);
  patched(line, key);
  const auto before = core::decode_record(bytes);
  const auto after = core::decode_record(patched(line, bytes));
  if (!before) return;
  patched(line, store::encode_apart(ports::ChangeList{}.add_write(
                    key, {}, {before->head, core::Bytes(store::value_apart_bytes_min, 'x')})));
  patched(line, store::conflict_value({key, *before, *before}));
  const ports::Row row{.key = key, .record = *before, .successor = before->head};
  patched(line, store::row_value(row));
  if (core::is_encoded_key(key)) patched(line, ports::position_of(row));
  const auto value = patched(line, before->value);
  if (core::is_derived(key)) {
    batch.records.add_derived(key, value);
  } else if (core::is_in_a_space(key) && after && !after->is_bare) {
    batch.records.add_write(key, before->head, *after);
  }
}

void damage_store(Host& host, const Line& line) {
  ports::Batch batch;
  if (line[0] == "!entry") {
    host.has_forged_entry = true;
    damage_entry(host, line, batch);
  } else if (line[0] == "!leaf") {
    const auto leaves = host.store.read_leaves().value();
    if (leaves.empty()) return;
    const auto& [begin, bytes] = leaves[line.number(1) % leaves.size()];
    batch.leaves.push_back({begin, patched(line, bytes)});
  } else if (const auto name = store::meta_named(line[1])) {
    batch.meta.emplace_back(*name, patched(line, host.store.read_meta(*name)->value_or("")));
  }
  app::write_durably(host.store, batch).value();
}

}

void fuzz_stored(std::string_view input) {
  const auto lines = lines_of(input);
  Cluster cluster{lines};
  for (const auto& line : lines) {
    auto& host = cluster.selected();
    if (line[0] == "!decode") {
      patched(line, core::Bytes{line[1]});
    } else if (line[0] == "!rot") {
      host.disk.corrupt(entry_at(host, line.number(1)).first);
    } else if (line[0] == "!entry" || line[0] == "!leaf" || line[0] == "!meta") {
      cluster.stop(host);
      damage_store(host, line);
      cluster.start(host);
    }
    cluster.run(line);
  }
  cluster.heal();
  cluster.find_damage(true);
}

}
