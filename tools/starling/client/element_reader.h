#pragma once
// Reads collections in parts from a node or a Redis server, pipelining the requests for small keys.
// An element that exists throughout the scan is returned at least once. Lists are the exception:
// they are read by index, so a concurrent change can skip or repeat items.

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "tools/starling/client/client.h"
#include "tools/starling/format/elements.h"

namespace starling::cli {

// The clock of this host, in the unit of absolute TTLs.
std::uint64_t unix_time_ms();
// Extracts the TTL from a reply to PTTL, PEXPIRETIME or a similar command, if there is one.
std::optional<std::uint64_t> ttl_in(const Reply& reply);
// Moves the elements out of a reply: list items, stream entries, or names with optional values.
std::vector<Element> elements_in(std::vector<Reply>& words, const CollectionType& type);
// Moves the elements out of `page` and passes them to `take`, split to fit the limits of a part.
Outcome<void> hand_over(KeyPart& page, const std::function<Outcome<void>(KeyPart)>& take);

// Positions the consumer groups of a stream while it is read. Each group is placed before its first
// unacknowledged entry, so that it does not skip any entries in the copy.
class GroupPlacer {
 public:
  // `group`: a part of the reply to XINFO GROUPS. `pending`: the reply to XPENDING for it.
  void add(const Reply& group, const Reply& pending);
  // Then adds the groups of other hosts, which XINFO does not list. They begin at the first entry.
  // `backlog`: the reply to STARLING BACKLOG, which is an error on Redis.
  void add_others(const Reply& backlog);
  // Puts the groups between the entries of this page. An empty stream gets its marker.
  void place(KeyPart& page, bool is_last);

 private:
  using Id = std::pair<std::uint64_t, std::uint64_t>;
  // By an id, and whether the group goes after that entry.
  std::multimap<std::pair<Id, bool>, std::string> groups_;
};

class ElementReader {
 public:
  struct Takers {
    // The parts of one key follow each other, and none is empty.
    std::function<Outcome<void>(KeyPart)> part;
    // The key could not be read to its end. `error`: the server's reply. It begins with WRONGTYPE
    // if the key has another type by now, and is empty if the key does not exist any more.
    std::function<Outcome<void>(const std::string& key, const std::string& error)> miss;
  };

  // `client` must outlive the reader, and must have no pending replies during read().
  ElementReader(Client& client, TtlForm ttl_form) : client_{client}, ttl_form_{ttl_form} {}

  // `keys`: parts that have only key and type.
  Outcome<void> read(std::vector<KeyPart> keys, const Takers& takers);

 private:
  // A key, and the result of the last step of its scan.
  struct Page {
    KeyPart part;
    std::string cursor = "0";
    bool is_done = false;
    std::optional<std::string> miss{};
    // Only for lists and streams, which are read by ranges.
    std::size_t count = 100;  // Of the next step.
    std::size_t taken = 0;
    GroupPlacer groups{};

    bool has_ranges() const { return part.type == &list_type || part.type == &stream_type; }
    std::vector<std::string> question() const;
    void add_range(Reply& listed);
  };

  Outcome<void> ask_groups(Page& page);
  Outcome<void> scan(std::span<Page> pages);
  Outcome<void> ask_field_ttls(std::span<Page> pages);
  Outcome<void> read_to_end(Page& page, const Takers& takers);

  Client& client_;
  const TtlForm ttl_form_;
};

// Passes the keys with this prefix in the selected database to `take`, in batches. Redis may return
// a key twice.
Outcome<void> scan_keys(Client& client, const std::string& prefix,
                        const std::function<Outcome<void>(std::vector<std::string>)>& take,
                        const CollectionType* only = nullptr);

// All elements of a key in their order, with absolute TTLs. None: the key does not exist, or
// is a string. `refusal` gets the reply if the server cannot read this key.
Outcome<std::optional<KeyPart>> read_collection(Client& client, const std::string& key,
                                                std::string& refusal);

}
