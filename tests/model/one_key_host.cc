#include "model/one_key_host.h"

#include <utility>

#include "merkle/hash.h"
#include "support/invariants.h"
#include "support/rosters.h"
#include "support/writes.h"

namespace starling::model::one_key {

Host::Host(std::size_t number, const core::Now& now, std::uint64_t max_ttl_seconds,
           const history::Options& history)
    : id_{number + 1}, now_{now}, history_{history} {
  restart();
  if (max_ttl_seconds == 0) return;
  const core::Record empty{
      {.stamp = {core::hlc_of(testing::noon_now.wall), {1}}, .value_hash = merkle::value_hash({})}};
  take({{replica::max_ttl_document(0, {.seconds = max_ttl_seconds}), empty}}, true);
}

void Host::restart() {
  static const auto roster =
      testing::make_roster({{{1}, "a", "a:1"}, {{2}, "b", "b:1"}, {{3}, "c", "c:1"}});
  auto options = testing::replica_options();
  options.id = id_;
  options.recent_records_bytes = id_.value == 2 ? 0 : 64 * 1024;
  options.scrub_period = {};
  options.history = history_;
  options.window = window;
  process_ = std::make_unique<testing::BareReplica>(store, store.tree(horizon_), options, now_);
  replica().storage.stability.set_membership_history(roster.membership_history());
  replica().storage.are_all_upgraded = true;
  replica().begin_serving();
  on_complete(complete_);
  move_horizon(horizon_);
}

replica::Replica& Host::replica() {
  process_->set_now(now_);
  return process_->replica;
}

replica::Clock& Host::clock() {
  process_->set_now(now_);
  return process_->clock;
}

std::vector<ports::KeyedRecord> Host::call(const Body& body, bool is_sent) {
  auto& transaction = replica().transaction;
  for (int runs = 0;; ++runs) {
    STARLING_ASSERT(runs < 3);
    transaction.begin(replica::Transaction::Role::admitted);
    body(transaction.collection(key), transaction);
    if (transaction.finish()) break;
    const bool is_refused = transaction.refusal() == replica::Refusal::value_in_transit;
    transaction.drop();
    if (is_refused) return {};
    replica().sweeper.when_counted(key, [] {});
    settle();
  }
  transaction.commit();
  settle();
  if (is_sent) on_sent(replica().writer.last_stamp());
  return std::exchange(written_, {});
}

void Host::on_sent(core::Hlc made) { replica().writer.unsent().on_sent(made); }

std::map<core::Hlc, core::Record> Host::take_withheld() {
  return std::exchange(process_->withheld, {});
}

bool Host::take(std::vector<ports::KeyedRecord> records, bool is_repair) {
  std::optional<stability::RepairTerms> terms;
  if (is_repair) terms = {.horizon = horizon_, .are_we_current = true, .is_peer_current = true};
  std::optional<bool> has_all;
  replica().merger.merge(std::move(records), terms,
                         [&](auto merged) { has_all = merged.refused == 0; });
  settle();
  return has_all.value();
}

std::vector<ports::KeyedRecord> Host::tree() const {
  std::vector<ports::KeyedRecord> records;
  for (const auto& [record_key, record] : store.records) {
    if (core::is_derived(record_key) || core::key_for_users(record_key) != key) continue;
    if (!core::PurgePoint::end_of(horizon_).has_passed(record_key, record.head))
      records.push_back({record_key, record});
  }
  return records;
}

history::Page Host::read_past(const history::Query& query) {
  const auto& ledger = replica().storage.records.recorder().ledger();
  return history::read_page(testing::FakeSnapshot{store}, query,
                            {id_, ledger, process_->clock.hlc()})
      .value();
}

void Host::on_complete(core::Hlc up_to) {
  replica().storage.stability.declare_complete(complete_ = up_to);
}

void Host::move_horizon(core::Hlc horizon, std::size_t turns) {
  horizon_ = horizon;
  replica().set_horizon(horizon, horizon);
  settle(turns);
}

void Host::settle(std::size_t turns) {
  for (std::size_t turn = 0; turn < turns; ++turn) {
    STARLING_ASSERT(turn < 10'000);
    auto requests = process_->end_turn();
    for (auto& request : requests) perform(request);
    const auto deadline = replica().next_deadline();
    const bool is_due = deadline && *deadline <= now_.instant;
    if (is_due) replica().on_time();
    if (requests.empty() && !is_due) return;
  }
}

void Host::perform(replica::Request& request) {
  if (auto* write = std::get_if<replica::WriteBatch>(&request)) {
    testing::check_key_metadata(write->changes);
    store.write(write->changes);
    for (const auto& change : testing::writes_of(write->changes)) {
      if (change.is_ours) written_.push_back({change.key, change.after});
    }
    replica().on(replica::Written{write->batch});
  } else if (auto* sync = std::get_if<replica::SyncStore>(&request)) {
    replica().on(replica::Synced{sync->sync});
  } else if (auto* list = std::get_if<replica::ListRange>(&request)) {
    list->done(store.list(store.records, list->range, list->options));
  } else if (auto* purge = std::get_if<replica::ListPurgeable>(&request)) {
    purge->done(store.list_purgeable(purge->after, purge->up_to, purge->entries_max));
  }
}

}
