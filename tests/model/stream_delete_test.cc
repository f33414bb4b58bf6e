// The order of a writer's entries on real replicas, when another host deletes the stream.

#include <doctest/doctest.h>

#include <array>
#include <chrono>
#include <vector>

#include "model/one_key_host.h"
#include "replica/write/stream.h"

namespace starling::model::stream_delete_test {
namespace {

using namespace std::chrono_literals;
using one_key::Host;
using Records = std::vector<ports::KeyedRecord>;

Records add(Host& host, const core::Bytes& value) {
  return host.call(
      [&](auto& key, auto&) { replica::Stream{key}.add(std::array<core::Bytes, 2>{"f", value}); });
}

Records erase(Host& host) {
  return host.call([](replica::Collection& key, auto&) { key.replace({{.tombstone = true}}); });
}

// The values that the host shows once it has these records.
core::Bytes shown_after(Host& host, const Records& records) {
  REQUIRE(host.take(records, true));
  core::Bytes values;
  host.call([&](auto& key, auto&) {
    values.clear();
    replica::Stream{key}.each({}, core::Direction::forwards, [&](const auto& entry) {
      values += crdt::fields_of(entry.payload)[1];
      return true;
    });
  });
  return values;
}

// All hosts hold one entry of the writer.
struct Cluster {
  explicit Cluster(bool writer_wins_ties)
      : writer{writer_wins_ties ? 1U : 0U, now, 0}, deleter{writer_wins_ties ? 0U : 1U, now, 0} {
    const auto first = add(writer, "a");
    REQUIRE(shown_after(deleter, first) == "a");
    REQUIRE(shown_after(reader, first) == "a");
    now = testing::after(now, 1s);
  }

  core::Now now = testing::noon_now;
  Host writer;
  Host deleter;
  Host reader{2, now, 0};
};

}

TEST_CASE("an entry with the reading of a delete is awaited only if it survives") {
  for (const bool survives : {false, true}) {
    CAPTURE(survives);
    Cluster cluster{survives};
    const auto tied = add(cluster.writer, "b");
    const auto deletion = erase(cluster.deleter);
    REQUIRE(tied.at(0).record.head.stamp.hlc == deletion.at(0).record.head.stamp.hlc);
    CHECK(shown_after(cluster.reader, deletion).empty());
    CHECK(shown_after(cluster.reader, add(cluster.writer, "c")) == (survives ? "" : "c"));
    CHECK(shown_after(cluster.reader, tied) == (survives ? "bc" : "c"));
  }
}

TEST_CASE("the first entry after a delete is shown at once") {
  for (const bool writer_wins_ties : {false, true}) {
    CAPTURE(writer_wins_ties);
    Cluster cluster{writer_wins_ties};
    const auto deletion = erase(cluster.deleter);
    CHECK(shown_after(cluster.writer, deletion).empty());
    CHECK(shown_after(cluster.reader, deletion).empty());
    CHECK(shown_after(cluster.reader, add(cluster.writer, "b")) == "b");
  }
}

}
