#include "app/runtime/memory_split.h"

#include "store/rocks_options.h"

namespace starling::app {

std::vector<std::pair<std::string, std::uint64_t>> MemorySplit::parts() const {
  const auto [cache, memtables, buffers] = store::budget_of(store);
  return {{"records", records},         {"store_cache", cache}, {"store_memtables", memtables},
          {"store_buffers", buffers},   {"clients", clients},   {"settling", settling},
          {"sessions_and_queues", rest}};
}

MemorySplit split_memory(std::size_t bytes) {
  MemorySplit split;
  split.records = bytes / 4;
  split.store = bytes / 5;
  split.clients = bytes / 4;
  split.settling = bytes / 4;
  split.rest = bytes - split.records - split.store - split.clients;
  return split;
}

}
