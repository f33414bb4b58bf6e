#include "node/satellites/upload_receiver.h"

#include <algorithm>
#include <chrono>
#include <utility>
#include <vector>

#include "core/guards.h"
#include "node/satellites/row_access.h"
#include "replica/write/stream.h"
#include "satellite/limits.h"
#include "satellite/rows.h"

namespace starling::node {
namespace {

using satellite::Upload;
using satellite::Uploaded;

// A member looks this often whether the entries of a receipt have arrived.
constexpr std::chrono::milliseconds receipt_pause{250};
// For each unit of work_of(). One satellite then gets at most about a tenth of this thread.
constexpr std::chrono::microseconds pause_per_entry{200};

bool is_valid(const satellite::UploadedEntry& entry) {
  const auto fields = crdt::fields_of(entry.payload);
  return !fields.empty() && satellite::problem_with_entry(fields) == satellite::EntryProblem::none;
}

std::size_t entries_in(const Upload& upload) {
  std::size_t count = 0;
  for (const auto& part : upload.streams) count += part.entries.size();
  return count;
}

std::size_t rows_in(const Upload& upload) {
  std::size_t count = 0;
  for (const auto& rows : upload.keys) count += satellite::rows_in(rows);
  return count;
}

bool is_valid(const satellite::Scope& scope, const Upload& upload) {
  const auto most = std::max(entries_in(upload), rows_in(upload));
  if (most == 0 || most > satellite::limits::upload_entries_max) return false;
  for (const auto& rows : upload.keys) {
    if (!satellite::is_valid(scope, rows)) return false;
  }
  return std::ranges::all_of(upload.streams, [&](const satellite::StreamEntries& part) {
    if (part.stream >= scope.send.size() || part.entries.empty()) return false;
    return std::ranges::all_of(part.entries, [](const auto& entry) { return is_valid(entry); });
  });
}

// What the scope's rate counts.
std::size_t charged_bytes_of(const Upload& upload) {
  auto bytes = (entries_in(upload) + rows_in(upload)) * satellite::limits::charged_bytes_per_entry;
  for (const auto& rows : upload.keys) bytes += satellite::bytes_of(rows);
  for (const auto& part : upload.streams) {
    for (const auto& entry : part.entries) bytes += entry.payload.size();
  }
  return bytes;
}

// In the unit of limits::entries_in_progress_max.
std::size_t work_of(const satellite::Request& request) {
  constexpr auto per_call = satellite::limits::entries_per_call;
  const auto* const upload = std::get_if<Upload>(&request);
  if (upload == nullptr) return per_call;
  return entries_in(*upload) + rows_in(*upload) + per_call * (upload->streams.size() + 1);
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

// A higher number may have arrived from another member since the link began.
std::uint64_t stored_number(RecordAccess& records, const satellite::Sender& sender) {
  const auto* const record = records.get(satellite::Receipt::key_of(sender.name));
  return record == nullptr ? 0 : satellite::Receipt::decode(record->value).number;
}

// An upload without keys has a number, too. Otherwise its receipt could replace a higher one that
// this member has yet to receive.
void write_receipt(RecordAccess& records, const satellite::Sender& sender, const Upload& upload,
                   satellite::Receipt receipt) {
  const auto highest = core::Hlc::from_ms(records.now_ms() + satellite::limits::number_lead_ms_max);
  receipt.number = std::max(stored_number(records, sender), std::min(upload.number, highest.value));
  receipt.left = upload.left;
  // It gets an expiry only together with its host: see policy::SatellitePresence.
  records.put(satellite::Receipt::key_of(sender.name), receipt.encode(), 0);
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
      auto& [bytes, allowance, is_busy, rested_at] = *one.second;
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
      bytes > 4 * satellite::limits::upload_bytes) {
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
  if (now < account.rested_at) return enqueue(*link, account.rested_at);
  const auto* const upload = std::get_if<Upload>(&*link->request);
  link->outcome = {};
  link->has_written = false;
  if (upload != nullptr) {
    const auto bytes = charged_bytes_of(*upload);
    if (!account.allowance.take(bytes, now))
      return enqueue(*link, account.allowance.when(bytes, now));
    if (account.allowance.when(2 * satellite::limits::upload_bytes, now) > now)
      link->outcome.problem = Uploaded::Problem::rate;
  }
  account.is_busy = true;
  const auto work = work_of(*link->request);
  entries_in_progress_ += work;
  // A client that waits for each small upload is not slowed down.
  if (work > 16 * satellite::limits::entries_per_call)
    account.rested_at = now + pause_per_entry * static_cast<std::int64_t>(work);
  upload != nullptr ? store(link) : resume(link);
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
  if (std::holds_alternative<Upload>(*link->request) && !link->has_written) return answer();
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

    satellite::Resumed resumed{
        .is_in_doubt = !has_entries,
        .number = std::max<std::uint64_t>(receipt.number, link->sender.is_name_reused)};
    for (const auto& key : link->scope->streams()) {
      const auto stream = receipt.streams.find(key);
      resumed.positions.push_back(stream == receipt.streams.end() ? satellite::StreamPosition{}
                                                                  : stream->second.position);
    }
    link->receipt = receipt;
    if (!has_entries) {
      resumed.only_up_to = heard.bound_of(written->origin);
      // The receipts that this member writes vouch for all their positions.
      std::erase_if(link->receipt->streams,
                    [&](const auto& one) { return one.second.stored_at > resumed.only_up_to; });
    }
    finish(link, std::move(resumed));
  });
}

// ---- storing ------------------------------------------------------------------------------------

void UploadReceiver::note(Link& link, std::optional<Refusal> refusal) {
  link.has_written |= !refusal;
  if (refusal) link.outcome.problem = std::max(link.outcome.problem, problem_of(*refusal));
}

// The number comes first, so the members never have rows without it.
void UploadReceiver::store(const LinkPointer& link) {
  const auto& upload = std::get<Upload>(*link->request);
  if (upload.keys.empty()) return store_entries(link, 0);
  const auto is_old = std::make_shared<bool>();
  const auto write = [link, &upload, is_old](RecordAccess& records) {
    *is_old = upload.number <= stored_number(records, link->sender) &&
              core::holds(core::Guard::old_disk_stops);
    if (!*is_old) write_receipt(records, link->sender, upload, *link->receipt);
  };
  const bool needs_space = !satellite::has_only_deletes(upload);
  calls_.write({satellite::Receipt::key_of(link->sender.name)}, needs_space, write,
               [this, link, is_old](std::optional<Refusal> refusal) {
                 note(*link, refusal);
                 auto& outcome = link->outcome;
                 if (refusal) outcome.problem = std::max(outcome.problem, Uploaded::Problem::busy);
                 outcome.is_old_copy = !refusal && *is_old;
                 store_entries(link, 0);
               });
}

void UploadReceiver::store_entries(const LinkPointer& link, std::size_t part) {
  const auto& upload = std::get<Upload>(*link->request);
  if (part == upload.streams.size() || !is_up(*link)) return store_rows(link);
  const auto& entries = upload.streams[part];
  const auto key = core::encode_key(link->scope->send[entries.stream], link->scope->database);
  const auto receipt = std::make_shared<std::optional<satellite::Receipt>>();
  const auto write = [link, &upload, &entries, key, receipt](RecordAccess& records) {
    receipt->reset();
    if (!append_entries(records, key, link->sender.name, entries.entries)) return;
    const auto newest = records.collection(key).entry().of(crdt::Type::stream).newest;
    receipt->emplace(*link->receipt).streams[key] = {entries.end(), newest.hlc};
    write_receipt(records, link->sender, upload, **receipt);
  };
  calls_.write({key, satellite::Receipt::key_of(link->sender.name)}, true, write,
               [this, link, part, &entries, receipt](std::optional<Refusal> refusal) {
                 // A key of another type is reported as a corrupt one is.
                 if (!refusal && !*receipt) refusal = Refusal::corrupt;
                 note(*link, refusal);
                 if (refusal)
                   link->outcome.refused_streams |=
                       static_cast<std::uint16_t>(1U << entries.stream);
                 if (!refusal) link->receipt = *receipt;
                 store_entries(link, part + 1);
               });
}

// The calls run concurrently, so that their records are read from the disk together.
void UploadReceiver::store_rows(const LinkPointer& link) {
  const auto& keys = std::get<Upload>(*link->request).keys;
  const auto& outcome = link->outcome;
  if (keys.empty() || !is_up(*link) || outcome.is_old_copy || outcome.refuses_all())
    return finish(link, outcome);
  const auto running = std::make_shared<std::size_t>(keys.size());
  for (std::uint16_t index = 0; index < keys.size(); ++index) {
    const auto& rows = keys[index];
    const auto size = std::make_shared<std::optional<std::uint64_t>>();
    const auto write = [link, &rows, size](RecordAccess& records) {
      *size = write_rows(records, rows);
    };
    const bool needs_space = !satellite::is_delete(rows);
    calls_.write({rows.key}, needs_space, write, [=, this, &rows](std::optional<Refusal> refusal) {
      note(*link, refusal);
      if (refusal || size->value_or(rows.size) != rows.size)
        link->outcome.keys.push_back({index, refusal.has_value(), size->value_or(0)});
      if (--*running == 0) finish(link, link->outcome);
    });
  }
}

}
