#include "node/satellites/upload_receiver.h"

#include <algorithm>
#include <chrono>
#include <utility>
#include <vector>

#include "core/guards.h"
#include "replica/write/stream.h"
#include "satellite/limits.h"

namespace starling::node {
namespace {

using satellite::Upload;
using satellite::Uploaded;

// A member looks this often whether the entries of a receipt have arrived.
constexpr std::chrono::milliseconds receipt_pause{250};

bool is_valid(const satellite::UploadedEntry& entry) {
  const auto fields = crdt::fields_of(entry.payload);
  return !fields.empty() && satellite::problem_with_entry(fields) == satellite::EntryProblem::none;
}

std::size_t entries_in(const Upload& upload) {
  std::size_t count = 0;
  for (const auto& part : upload.streams) count += part.entries.size();
  return count;
}

bool is_valid(const satellite::Scope& scope, const Upload& upload) {
  if (upload.streams.empty() || entries_in(upload) > satellite::limits::upload_entries_max)
    return false;
  return std::ranges::all_of(upload.streams, [&](const satellite::StreamEntries& part) {
    if (part.stream >= scope.send.size() || part.entries.empty()) return false;
    return std::ranges::all_of(part.entries, [](const auto& entry) { return is_valid(entry); });
  });
}

// What the scope's rate counts.
std::size_t charged_bytes_of(const Upload& upload) {
  auto bytes = entries_in(upload) * satellite::limits::charged_bytes_per_entry;
  for (const auto& part : upload.streams) {
    for (const auto& entry : part.entries) bytes += entry.payload.size();
  }
  return bytes;
}

// In the unit of limits::entries_in_progress_max.
std::size_t work_of(const satellite::Request& request) {
  constexpr auto per_call = satellite::limits::entries_per_call;
  const auto* const upload = std::get_if<Upload>(&request);
  return upload == nullptr ? per_call : entries_in(*upload) + per_call * upload->streams.size();
}

Uploaded::Problem problem_of(Refusal refusal) {
  switch (refusal) {
    case Refusal::disk_full:
      return Uploaded::Problem::disk_full;
    case Refusal::record_ahead:
    case Refusal::value_in_transit:
    case Refusal::corrupt:
    case Refusal::too_large:
    case Refusal::too_many_elements:
    case Refusal::too_many_attempts:
      return Uploaded::Problem::unusable_key;
    default:
      return Uploaded::Problem::busy;
  }
}

// Returns false if the key cannot take entries.
bool append_entries(RecordAccess& records, core::BytesView key, const std::string& sender,
                    const std::vector<satellite::UploadedEntry>& entries) {
  const auto type = records.describe(key).type;
  if (type != crdt::Type::none && type != crdt::Type::stream) return false;
  replica::Stream stream{records.collection(key)};
  if (stream.state().last_id.ms == crdt::StreamId::max().ms) return false;
  for (const auto& [id, payload] : entries) {
    const auto given = crdt::fields_of(payload);
    std::vector<core::Bytes> fields(given.begin(), given.end());
    fields.insert(fields.end(), {core::Bytes{satellite::sender_field}, sender,
                                 core::Bytes{satellite::id_field}, id.text()});
    stream.add(fields);
  }
  return true;
}

void write_receipt(RecordAccess& records, const satellite::Sender& sender,
                   const satellite::Receipt& receipt) {
  const auto ttl_ms = sender.receipt_ttl_ms;
  records.put(satellite::Receipt::key_of(sender.name), receipt.encode(),
              ttl_ms == 0 ? 0 : records.now_ms() + ttl_ms);
}

}

// ---- links and their requests -------------------------------------------------------------------

void UploadReceiver::on_link_up(const SatelliteLinkUp& event) {
  if (!event.scope->has_uploads()) return;
  auto account = account_of(event.sender.name, event.scope->bytes_per_day);
  links_[event.link] =
      std::make_shared<Link>(event.link, event.scope, event.sender, std::move(account));
}

std::shared_ptr<UploadReceiver::Account> UploadReceiver::account_of(const std::string& name,
                                                                    std::uint64_t bytes_per_day) {
  const auto now = clock_.instant();
  // A host without a disk has a new name after each boot.
  if (now >= accounts_reviewed_at_ + std::chrono::hours{1}) {
    accounts_reviewed_at_ = now;
    std::erase_if(accounts_, [now](const auto& one) {
      auto& [bytes, allowance, is_busy] = *one.second;
      return one.second.use_count() == 1 && allowance.when(bytes, now) <= now;
    });
  }
  // A shop that was closed for weeks may send a whole day's allowance at full speed.
  const pacing::TokenBucket full{{.per_second = bytes_per_day / 86'400, .burst = bytes_per_day},
                                 now};
  auto& account = accounts_[name];
  if (!account) account = std::make_shared<Account>(bytes_per_day, full);
  if (std::exchange(account->bytes_per_day, bytes_per_day) != bytes_per_day)
    account->allowance = full;
  return account;
}

void UploadReceiver::on_link_down(satellite::LinkId id) {
  const auto ended = links_.extract(id);
  if (ended) large_bytes_ -= std::exchange(ended.mapped()->large_bytes, 0);
}

void UploadReceiver::on_request(satellite::LinkId id, satellite::Request request) {
  const auto found = links_.find(id);
  if (found == links_.end()) return callbacks_.drop(id, "its scope allows no uploads");
  auto& link = *found->second;
  if (link.request)
    return callbacks_.drop(id, "it sent a request before the last one was answered");
  const auto* const upload = std::get_if<Upload>(&request);
  const bool is_in_order =
      link.receipt ? upload != nullptr : std::holds_alternative<satellite::Resume>(request);
  if (!is_in_order || (upload != nullptr && !is_valid(*link.scope, *upload)))
    return callbacks_.drop(id, "it sent an invalid upload");

  if (const auto bytes = upload ? charged_bytes_of(*upload) : 0;
      bytes > 2 * satellite::limits::upload_bytes) {
    if (large_bytes_ + bytes > satellite::limits::large_uploads_bytes_max)
      return send(link, Uploaded{.refused_streams = 0xFFFF, .problem = Uploaded::Problem::busy});
    large_bytes_ += link.large_bytes = bytes;
  }
  link.request = std::move(request);
  link.asked_at = clock_.instant();
  enqueue(link, link.asked_at);
}

// ---- taking turns -------------------------------------------------------------------------------

void UploadReceiver::enqueue(const Link& link, core::Instant due) { queue_.emplace(due, link.id); }

void UploadReceiver::end_turn() {
  while (!queue_.empty() && queue_.begin()->first <= clock_.instant() &&
         entries_in_progress_ < satellite::limits::entries_in_progress_max) {
    const auto link = links_.find(queue_.extract(queue_.begin()).mapped());
    if (link != links_.end()) serve(LinkPointer{link->second});
  }
}

// While too much is in progress, the end of a call or a sync wakes the node.
std::optional<core::Instant> UploadReceiver::next_deadline() const {
  if (queue_.empty() || entries_in_progress_ >= satellite::limits::entries_in_progress_max)
    return std::nullopt;
  return std::max(queue_.begin()->first, clock_.next_turn());
}

void UploadReceiver::serve(const LinkPointer& link) {
  if (const auto reason = callbacks_.refusal()) return send(*link, satellite::Declined{*reason});
  const auto now = clock_.instant();
  auto& account = *link->account;
  if (account.is_busy && core::holds(core::Guard::old_upload_first))
    return enqueue(*link, now + satellite::limits::busy_pause);
  const auto* const upload = std::get_if<Upload>(&*link->request);
  link->outcome = {};
  if (upload != nullptr) {
    const auto bytes = charged_bytes_of(*upload);
    if (!account.allowance.take(bytes, now))
      return enqueue(*link, account.allowance.when(bytes, now));
    if (account.allowance.when(2 * satellite::limits::upload_bytes, now) > now)
      link->outcome.problem = Uploaded::Problem::rate;
  }
  account.is_busy = true;
  entries_in_progress_ += work_of(*link->request);
  upload != nullptr ? store(link, 0) : resume(link);
}

void UploadReceiver::finish(const LinkPointer& link, std::optional<satellite::Reply::Body> reply) {
  link->account->is_busy = false;
  const auto work = work_of(*link->request);
  if (!reply) {
    entries_in_progress_ -= work;
    return enqueue(*link, clock_.instant() + receipt_pause);
  }
  auto answer = [this, link, work, reply = *std::move(reply)]() mutable {
    entries_in_progress_ -= work;
    if (is_up(*link)) send(*link, std::move(reply));
  };
  // A full disk may never finish a sync, and the satellite should try another member.
  const auto* const upload = std::get_if<Upload>(&*link->request);
  const auto is_refused = [&](const satellite::StreamEntries& part) {
    return (link->outcome.refused_streams >> part.stream & 1) != 0;
  };
  if (upload != nullptr && std::ranges::all_of(upload->streams, is_refused)) return answer();
  shared_.out.after_synced(std::move(answer));
}

void UploadReceiver::send(Link& link, satellite::Reply::Body reply) {
  link.request.reset();
  large_bytes_ -= std::exchange(link.large_bytes, 0);
  callbacks_.send(link.id, {.hlc = clock_.hlc(), .body = std::move(reply)});
}

// ---- resuming -----------------------------------------------------------------------------------

void UploadReceiver::resume(const LinkPointer& link) {
  struct Found {
    satellite::Receipt receipt{};
    std::optional<core::Stamp> written{};
    bool has_hidden_entries = false;
  };
  const auto found = std::make_shared<Found>();
  const auto read = [link, found](RecordAccess& records) {
    *found = {};
    const auto* const record = records.get(satellite::Receipt::key_of(link->sender.name));
    if (record == nullptr) return;
    *found = {satellite::Receipt::decode(record->value), record->head.stamp};
    for (const auto& key : link->scope->streams())
      found->has_hidden_entries |= replica::Stream{records.collection(key)}.state().waiting > 0;
  };
  calls_.read(read, [this, link, found](std::optional<Refusal> refusal) {
    if (refusal) return finish(link, std::nullopt);
    const auto& heard = shared_.replica.writer.heard();
    const auto& [receipt, written, has_hidden_entries] = *found;
    const auto waited = clock_.instant() - link->asked_at;
    // A receipt may overtake its entries, which could then be lost with the member that took them.
    const bool has_entries =
        !written || core::meets(core::Guard::receipt_waits, heard.holds_up_to(*written));
    if (!has_entries && waited < satellite::limits::receipt_timeout)
      return finish(link, std::nullopt);
    // This member's own entries would be shown before those that still wait.
    const bool is_foreign = written && written->origin != shared_.options.id;
    if (is_foreign && has_hidden_entries && waited < satellite::limits::order_timeout)
      return finish(link, std::nullopt);

    satellite::Resumed resumed{.is_in_doubt = !has_entries};
    for (const auto& key : link->scope->streams()) {
      const auto position = receipt.positions.find(key);
      resumed.positions.push_back(position == receipt.positions.end() ? satellite::StreamPosition{}
                                                                      : position->second);
    }
    if (!has_entries) resumed.only_up_to = heard.bound_of(written->origin);
    // The receipts that this member writes vouch for all their positions.
    link->receipt = has_entries ? receipt : satellite::Receipt{};
    finish(link, std::move(resumed));
  });
}

// ---- storing ------------------------------------------------------------------------------------

void UploadReceiver::store(const LinkPointer& link, std::size_t part) {
  const auto& upload = std::get<Upload>(*link->request);
  if (part == upload.streams.size() || !is_up(*link)) return finish(link, link->outcome);
  store_entries(link, part);
}

void UploadReceiver::store_entries(const LinkPointer& link, std::size_t part) {
  const auto& upload = std::get<Upload>(*link->request);
  const auto& entries = upload.streams[part];
  const auto key = core::encode_key(link->scope->send[entries.stream], link->scope->database);
  auto receipt = *link->receipt;
  receipt.left = upload.left;
  receipt.positions[key] = entries.end();

  const auto is_stored = std::make_shared<bool>();
  const auto write = [link, &entries, key, receipt, is_stored](RecordAccess& records) {
    *is_stored = append_entries(records, key, link->sender.name, entries.entries);
    if (*is_stored) write_receipt(records, link->sender, receipt);
  };
  calls_.write({key, satellite::Receipt::key_of(link->sender.name)}, true, write,
               [this, link, part, &entries, receipt, is_stored](std::optional<Refusal> refusal) {
                 if (!refusal && *is_stored) {
                   link->receipt = receipt;
                 } else {
                   auto& [refused_streams, problem] = link->outcome;
                   refused_streams |= static_cast<std::uint16_t>(1U << entries.stream);
                   problem = std::max(
                       problem, refusal ? problem_of(*refusal) : Uploaded::Problem::unusable_key);
                 }
                 store(link, part + 1);
               });
}

}
