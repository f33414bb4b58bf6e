#include "fake_host.h"

#include <algorithm>
#include <chrono>
#include <utility>
#include <variant>

#include "support/invariants.h"

namespace starling::node::testing {

Persisted FakeHost::entered(std::uint64_t id, const std::vector<std::uint64_t>& members,
                            Persisted persisted) {
  if (members.empty()) return persisted;
  membership::Roster roster;
  for (const auto member : members) {
    const auto options = options_of(member);
    roster = roster.with(
        membership::Roster{membership::Contact{options.id, options.name, options.address}});
  }
  const auto facts = facts_of_entry({}, {.id = {id}, .roster = roster});
  for (const auto& [name, value] : facts.value()) {
    if (name == ports::Meta::identity) persisted.identity = StoredIdentity::decode(value).value();
    if (name == ports::Meta::roster) persisted.roster = value;
  }
  return persisted;
}

FakeHost::FakeHost(std::uint64_t id, const std::vector<std::uint64_t>& members, Persisted persisted)
    : FakeHost{options_of(id), entered(id, members, std::move(persisted))} {}

FakeHost::FakeHost(const NodeOptions& options, const Persisted& persisted)
    : node{options, persisted, store, core::Prng{options.id.value}} {}

FakeHost::~FakeHost() = default;

NodeOptions FakeHost::options_of(std::uint64_t id) {
  NodeOptions options;
  options.id = {id};
  options.name = "n" + std::to_string(id);
  options.address = "host-" + std::to_string(id) + ":1";
  options.cluster_secret = "a secret of the test";
  options.window = stability::no_window;  // Many tests wait for a purge.
  return options;
}

void FakeHost::start() {
  node.start(now);
  settle();
}

void FakeHost::deliver(Event event) {
  node.handle(std::move(event), now);
  settle();
}

void FakeHost::pass(core::Duration duration) {
  now = after(now, duration);
  deliver(TimePassed{});
}

void FakeHost::settle() {
  for (;;) {
    auto effects = node.end_turn(now);
    if (effects.empty()) return node.check_invariants();
    for (auto& effect : effects) std::visit([this](auto& one) { perform(one); }, effect);
  }
}

std::optional<LocalReply> FakeHost::call(std::vector<core::Bytes> keys, bool is_write, Body body,
                                         Ack ack, bool needs_space) {
  LocalCall call;
  call.reply_to = make_reply_to(++tickets);
  call.keys = std::move(keys);
  call.is_write = is_write;
  call.needs_space = needs_space;
  call.ack = ack;
  call.body = std::move(body);
  deliver(std::move(call));
  return reply_to(tickets);
}

std::optional<LocalReply> FakeHost::set(const std::string& name, const std::string& value,
                                        Ack ack) {
  const auto key = core::encode_key(name);
  return call(
      {key}, true,
      [key, value](RecordAccess& transaction) {
        transaction.put(key, value, 0);
        return core::Bytes{"OK"};
      },
      ack);
}

std::optional<LocalReply> FakeHost::del(const std::string& name) {
  const auto key = core::encode_key(name);
  return call(
      {key}, true,
      [key](RecordAccess& transaction) { return core::Bytes{transaction.erase(key) ? "1" : "0"}; },
      Ack::fast, false);
}

std::optional<LocalReply> FakeHost::get(const std::string& name) {
  const auto key = core::encode_key(name);
  return call({key}, false, [key](RecordAccess& transaction) {
    const auto* record = transaction.get(key);
    return record ? record->value : core::Bytes{"(none)"};
  });
}

ReplyTo FakeHost::make_reply_to(std::uint64_t ticket, std::uint64_t client) {
  return {{client},
          [this, ticket](LocalReply reply) { replies.push_back({ticket, std::move(reply)}); }};
}

std::optional<LocalReply> FakeHost::reply_to(std::uint64_t ticket) {
  for (auto& reply : replies) {
    if (reply.ticket == ticket) return reply.reply;
  }
  return std::nullopt;
}

bool FakeHost::has_noticed(std::string_view text) const {
  return std::ranges::any_of(notices, [&](const auto& one) { return one.text.contains(text); });
}

void FakeHost::fetch_now(FetchRecords& fetch) {
  FetchRecords::Found found;
  for (const auto& key : fetch.keys) found.emplace_back(key, store.fetch(key, fetch.want));
  answer(fetch, std::move(found));
}

void FakeHost::list_rescued_now(ListKept& effect) {
  auto listing = store.list(store.rescued, effect.range, effect.options);
  std::erase_if(listing.records, [&](const ports::Listed& listed) {
    if (!store.corrupt_rescued.contains(listed.key)) return false;
    listing.corrupt.push_back(listed.key);
    return true;
  });
  answer(effect, ports::KeptListing::of(std::move(listing), effect.range));
}

void FakeHost::write_now(const WriteBatch& batch) {
  starling::testing::check_key_metadata(batch.changes);
  store.write(batch.changes);
  node.handle(Written{batch.batch}, now);
}

void FakeHost::perform(Dial& effect) {
  if (!std::ranges::contains(dialled, effect.address)) dialled.push_back(effect.address);
  dials.push_back(std::move(effect));
}

void FakeHost::perform(Undial& effect) {
  std::erase_if(dials, [&](const Dial& dial) {
    return dial.address == effect.address && dial.peer == effect.peer;
  });
  if (!std::ranges::contains(dials, effect.address, &Dial::address)) {
    std::erase(dialled, effect.address);
  }
}

void FakeHost::perform(WriteBatch& effect) {
  if (accepts_batches) {
    write_now(effect);
  } else {
    stalled.push_back(std::move(effect));
  }
}

void FakeHost::perform(SyncStore& effect) {
  if (answers_syncs) {
    node.handle(Synced{effect.sync}, now);
  } else {
    unsynced.push_back(effect);
  }
}

void FakeHost::perform(FetchRecords& effect) {
  if (answers_fetches) {
    fetch_now(effect);
  } else {
    unfetched.push_back(std::move(effect));
  }
}

void FakeHost::perform(ListRange& effect) {
  if (!answers_listings) return unlisted_ranges.push_back(std::move(effect));
  answer(effect, store.list(store.records, effect.range, effect.options));
}

void FakeHost::perform(ListPurgeable& effect) {
  answer(effect, store.list_purgeable(effect.after, effect.up_to, effect.entries_max));
}

void FakeHost::perform(ListKept& effect) {
  if (effect.list == ports::KeptList::conflicts) {
    answer(effect, ports::KeptListing{store.conflicts, {}});
  } else if (answers_rescue_listings) {
    list_rescued_now(effect);
  } else {
    unlisted.push_back(std::move(effect));
  }
}

void FakeHost::list_past_now(ListPast& effect) {
  answer(effect, effect.read(starling::testing::FakeSnapshot{store}).value());
}

void FakeHost::perform(ListPast& effect) {
  answers_past ? list_past_now(effect) : unlisted_past.push_back(std::move(effect));
}

core::Bytes answer(const std::optional<LocalReply>& reply) {
  if (!reply) return "(no reply)";
  if (const auto* answer = std::get_if<Answer>(&*reply)) return answer->bytes;
  if (const auto* refused = std::get_if<Refused>(&*reply)) {
    return "refused " + std::to_string(static_cast<int>(refused->why));
  }
  return "(another reply)";
}

}
