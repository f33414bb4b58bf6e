// Measures the codec of messages between nodes: nanoseconds to encode and to decode a heartbeat,
// and rumours of 1 and 100 records.

#include <cstddef>
#include <cstdio>
#include <string>
#include <vector>

#include "core/key.h"
#include "measures.h"
#include "merkle/hash.h"
#include "wire/codec.h"

namespace {

using namespace starling;
using bench::checked;
using bench::nanoseconds_each;

constexpr core::NodeId receiver{2};

void print(const char* message, double encode_ns, double decode_ns) {
  std::printf("  %-24s encode %6.0f ns, decode %6.0f ns\n", message, encode_ns, decode_ns);
}

void measure_heartbeat() {
  node::Datagram heartbeat{.sender = {7}, .incarnation = 1, .hlc = {2}};
  heartbeat.heartbeat.emplace().root = {4, {5, 6}};
  constexpr std::size_t times = 1'000'000;
  const auto sealed = checked(wire::encode_sealed_datagram(heartbeat, receiver));
  print("heartbeat, to be sealed",
        nanoseconds_each(times,
                         [&](auto) { checked(wire::encode_sealed_datagram(heartbeat, receiver)); }),
        nanoseconds_each(
            times, [&](auto) { checked(wire::decode_sealed_datagram(sealed, {7}, receiver)); }));
}

void measure_rumours(std::size_t records) {
  std::vector<ports::KeyedRecord> list;
  for (std::size_t i = 0; i < records; ++i) {
    list.push_back(
        {core::encode_key("customer/" + std::to_string(1'000'000'000 + i)),
         {.head = bench::head_at(1'700'000'000'000, i), .value = core::Bytes(100, 'v')}});
    list.back().record.head.value_hash = merkle::value_hash(list.back().record.value);
  }
  const node::Frame frame{.hlc = {1}, .body = gossip::Rumours{1, std::move(list)}};
  const auto encoded = wire::encode_link_frame(frame);
  const auto times = 1'000'000 / records;
  print((std::to_string(records) + " records").c_str(),
        nanoseconds_each(times, [&](auto) { wire::encode_link_frame(frame); }),
        nanoseconds_each(times, [&](auto) { checked(wire::decode_link_frame(encoded)); }));
}

}

int main() {
  measure_heartbeat();
  measure_rumours(1);
  measure_rumours(100);
}
