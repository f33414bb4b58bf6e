#include "replica/jobs/scrub.h"

#include <doctest/doctest.h>

#include "fake_host.h"

namespace starling::node::scrub_test {
namespace {

using namespace std::chrono_literals;
using testing::answer;
using testing::FakeHost;

struct Fixture {
  Fixture() {
    host.start();
    for (int i = 0; i < 1'000; ++i) host.set("k" + std::to_string(i), "v");
    host.pass(5s);
  }
  Status status() { return host.node.status(host.now); }
  // Time passes in steps, so that the scrub can run between them.
  void pass(core::Duration duration) {
    for (; duration > 0s; duration -= 1min) host.pass(1min);
  }

  Verified verify(core::Range range, bool repairs) {
    Verified all;
    while (!range.is_empty()) {
      host.deliver(LocalVerify{host.make_reply_to(++host.tickets), range, repairs});
      const auto piece = std::get<Verified>(host.reply_to(host.tickets).value());
      all.leaves += piece.leaves;
      all.leaves_wrong += piece.leaves_wrong;
      all.records += piece.records;
      all.bytes += piece.bytes;
      all.corrupt += piece.corrupt;
      all.counts += piece.counts;
      all.counts_wrong += piece.counts_wrong;
      range = piece.rest;
    }
    return all;
  }

  FakeHost host{1};
};

TEST_CASE_FIXTURE(Fixture, "the scrub reads every record exactly once per period") {
  pass(24h);
  CHECK(status().counters.scrubbed_records > 0);
  CHECK(status().counters.scrubbed_records < 300);
  pass(7 * 24h);
  CHECK(status().counters.scrubbed_records >= 1'000);
  CHECK(status().counters.scrubbed_records < 1'300);
  CHECK(status().counters.leaves_corrected == 0);
}

TEST_CASE_FIXTURE(Fixture, "verify finds a wrong count and missing key metadata, and mends both") {
  const auto metadata = core::metadata_of(core::all_databases());
  for (const auto* name : {"lost", "right", "wrong"}) {
    const auto base = core::encode_key(name);
    host.call({base}, true, [&](RecordAccess& records) {
      for (const auto* member : {"a", "b"}) {
        records.collection(base).put(crdt::Type::set, {.name = member});
      }
      return core::Bytes{};
    });
  }
  CHECK(verify(metadata, false).counts_wrong == 0);
  auto& records = host.store.records;
  records.erase(core::metadata_key(core::encode_key("lost")));
  records.erase(core::encode_element(core::encode_key("wrong"), core::Kind::member, "a"));

  CHECK(verify(metadata, false).counts == 3);
  CHECK(verify(metadata, false).counts_wrong == 2);
  CHECK(verify(metadata, true).counts_wrong == 2);
  host.pass(1s);
  CHECK(verify(metadata, false).counts_wrong == 0);
}

TEST_CASE_FIXTURE(Fixture, "a leaf that does not match its records is counted again") {
  const auto right = status().root;
  // Changed in the store without the node.
  host.store.records.at(core::encode_key("k500")).head.stamp.hlc.value += 1;
  pass(8 * 24h);
  CHECK(status().counters.leaves_corrected == 1);
  CHECK(host.has_noticed("did not match its records"));
  CHECK(status().root.has_value());
  CHECK(status().root != right);
  pass(8 * 24h);
  CHECK(status().counters.leaves_corrected == 1);
}

TEST_CASE_FIXTURE(Fixture, "a check for an operator reports a range in parts and changes nothing") {
  host.store.records.at(core::encode_key("k500")).head.stamp.hlc.value += 1;
  host.store.corrupt.insert(core::encode_key("k1"));
  const auto all = verify(core::all_keys(), false);
  CHECK(all.leaves == status().leaves);
  CHECK(all.leaves_wrong == 1);
  CHECK(all.corrupt == 1);
  CHECK(all.records == 999);
  CHECK(all.bytes == 999);
  CHECK(verify(core::all_keys(), false).leaves_wrong == 1);
  CHECK(status().counters.leaves_corrected == 0);
  CHECK(verify(core::range_of_prefix("k5"), true).leaves_wrong == 1);
  CHECK(status().counters.leaves_corrected == 1);
  CHECK(verify(core::all_keys(), false).leaves_wrong == 0);
}

TEST_CASE_FIXTURE(Fixture, "a leaf that changes during its check is not reported as wrong") {
  host.answers_listings = false;
  host.deliver(LocalVerify{host.make_reply_to(9001), core::all_keys()});
  auto& asked = host.unlisted_ranges.at(0);
  host.answers_listings = true;
  const auto first = host.store.records.lower_bound(asked.range.begin)->first;
  host.set(core::decode_key(first).value(), "w");
  // Like the later parts of a large leaf, this listing is newer than the summary from the
  // beginning.
  host.answer(asked, host.store.list(host.store.records, asked.range, asked.options));
  host.settle();
  CHECK(std::get<Verified>(host.reply_to(9001).value()).leaves_wrong == 0);
}

TEST_CASE_FIXTURE(Fixture, "one check runs at a time, and it ends when its client has gone") {
  host.accepts_batches = false;  // Nothing is listed while a batch is out.
  host.set("k", "v");
  host.deliver(LocalVerify{host.make_reply_to(9001), core::all_keys()});
  host.deliver(LocalVerify{host.make_reply_to(9002, 2), core::all_keys()});
  CHECK(std::get<Refused>(host.reply_to(9002).value()).why == Refusal::overloaded);
  host.deliver(LocalCancel{{1}});
  host.deliver(LocalVerify{host.make_reply_to(9003, 2), core::all_keys()});
  host.accepts_batches = true;
  host.write_now(host.stalled.at(0));
  host.settle();
  CHECK_FALSE(host.reply_to(9001));
  CHECK(std::holds_alternative<Verified>(host.reply_to(9003).value()));
}

TEST_CASE_FIXTURE(Fixture, "an unreadable record counts as missing, and its leaf as correct") {
  host.store.corrupt.insert(core::encode_key("k500"));
  pass(8 * 24h);
  CHECK(status().counters.corrupt_records == 1);
  CHECK(status().counters.leaves_corrected == 0);
  CHECK(status().live_records[0] == 999);
}

TEST_CASE("a cached copy does not hide that the stored record is corrupt") {
  auto options = FakeHost::options_of(1);
  options.recent_records_bytes = 1 << 20;
  FakeHost host{options};
  host.start();
  host.set("k", "v");
  host.store.corrupt.insert(core::encode_key("k"));
  CHECK(answer(host.get("k")) == "v");
  host.deliver(LocalVerify{host.make_reply_to(900), core::all_keys()});
  CHECK(std::get<Refused>(host.get("k").value()).why == Refusal::corrupt);
  CHECK(host.node.status(host.now).counters.corrupt_records == 1);
}

}
}
