// forge_documents DIRECTORY makes a member lie: it writes documents into a store that no process
// has open, and the node spreads them after its next start. Standard input has keys and values in
// turn, packed as by policy::pack. The value "-" deletes. Any error ends the program with an
// exception.

#include <chrono>
#include <iostream>
#include <iterator>
#include <string>

#include "core/by_space.h"
#include "core/hybrid_clock.h"
#include "core/key.h"
#include "merkle/hash.h"
#include "policy/decision.h"
#include "store/rocks_store.h"

int main(int count, char** words) {
  using namespace starling;
  if (count != 2) {
    std::cerr << "usage: forge_documents DIRECTORY < DOCUMENTS\n";
    return 1;
  }
  const auto opened = store::RocksStore::open({.path = words[1]});
  auto& target = *opened.value();
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  const core::Stamp stamp{core::hlc_of(core::WallTime{now / std::chrono::milliseconds{1}}), {1}};
  const std::string input{std::istreambuf_iterator<char>{std::cin}, {}};
  const auto parts = policy::unpack(input);
  auto live =
      core::decode_by_space(target.read_meta(ports::Meta::live_records).value().value_or(""));
  ports::Batch batch;
  for (std::size_t at = 0; at + 1 < parts.size(); at += 2) {
    const auto key = core::encode_key(parts[at], core::documents);
    core::Record record{{.stamp = stamp, .tombstone = parts[at + 1] == "-"}, {}};
    if (!record.head.tombstone) {
      record.value = parts[at + 1];
      record.head.value_hash = merkle::value_hash(record.value);
    }
    const auto before = target.fetch(key, ports::Want::heads).value();
    const bool is_found = before.presence == ports::Presence::found;
    if (is_found && !before.record.head.tombstone) --live[core::documents];
    if (!record.head.tombstone) ++live[core::documents];
    batch.records.add_write(key, is_found ? std::optional{before.record.head} : std::nullopt,
                            record);
  }
  batch.meta.emplace_back(ports::Meta::live_records, core::encode_by_space(live));
  batch.meta.emplace_back(ports::Meta::tree, "");  // The node must build its tree anew.
  target.write_blocking(batch).value();
  target.sync().value();
}
