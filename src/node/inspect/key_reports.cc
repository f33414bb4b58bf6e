#include "node/inspect/key_reports.h"

#include <algorithm>
#include <set>
#include <tuple>
#include <utility>

#include "core/limits.h"
#include "core/siblings.h"
#include "diff/excerpts.h"
#include "diff/key_reader.h"
#include "diff/limits.h"
#include "node/limits.h"

namespace starling::node {

// ---- calls of applications ----------------------------------------------------------------------

void KeyReports::on_why(LocalWhy call) {
  const auto refuse = [&](Refusal why) { shared_.refuse(call.reply_to, why); };
  if (!storage_.is_loaded() || !replica_.has_begun()) return refuse(Refusal::loading);
  if (reports_.size() >= limits::key_reports_max) return refuse(Refusal::overloaded);

  const auto serial = ++serials_;
  reports_.emplace(serial, KeyReport{call.reply_to,
                                     {call.key, storage_.stability.horizon(), rows_of_members()}});
  to_survey_.push_back(serial);
  survey_next();
}

void KeyReports::survey_next() {
  while (!to_survey_.empty() && surveys_.can_ask_for_key()) {
    const auto serial = to_survey_.front();
    to_survey_.pop_front();
    surveys_.ask_for_key(reports_.at(serial).report.key,
                         [this, serial](const auto& roster, const SurveyReply& found) {
                           on_surveyed(serial, roster, found);
                           survey_next();
                         });
  }
}

void KeyReports::on_surveyed(std::uint64_t serial, const std::vector<core::NodeId>& roster,
                             const SurveyReply& found) {
  using Contact = WhyRow::Contact;
  auto waiting = reports_.extract(serial);
  if (waiting.empty()) return;  // Its client has gone.
  auto& [reply_to, report] = waiting.mapped();
  const auto& versions = found.versions;
  for (auto& row : report.rows) {
    const auto in_roster = std::ranges::lower_bound(roster, row.id);
    if (in_roster == roster.end() || *in_roster != row.id) {  // It was forgotten meanwhile.
      row.contact = Contact::unlinked;
      continue;
    }
    const auto index = static_cast<std::size_t>(in_roster - roster.begin());
    const auto version = std::ranges::find_if(
        versions, [index](const KeyVersion& one) { return one.holders.contains(index); });
    if (version != versions.end()) {
      row.contact = Contact::answered;
      row.finding = version->finding;
    } else if (found.different.contains(index)) {
      row.contact = Contact::omitted;
    } else {
      const bool is_there =
          row.is_self || (members_.members().is_present(row.id) && !shared_.links.up().empty());
      row.contact = is_there ? Contact::silent : Contact::unlinked;
    }
  }
  out_.immediately(Reply{reply_to.answer, std::move(report)});
}

// The roster: this node first, the others by name.
std::vector<WhyRow> KeyReports::rows_of_members() const {
  std::vector<WhyRow> rows;
  for (const auto& [id, contact] : joining_.roster().contacts()) {
    const auto* member = members_.members().find(id);
    const bool is_known = member != nullptr && !member->name.empty();
    rows.push_back(
        {.id = id, .name = is_known ? member->name : contact.name, .is_self = id == options_.id});
  }
  std::ranges::sort(rows, {}, [](const WhyRow& row) {
    return std::tuple{!row.is_self, std::string_view{row.name}, row.id};
  });
  return rows;
}

void KeyReports::on_client_gone(ClientId client) {
  std::erase_if(reports_,
                [client](const auto& one) { return one.second.reply_to.client == client; });
  std::erase_if(to_survey_, [this](std::uint64_t serial) { return !reports_.contains(serial); });
}

// ---- looking up a key ---------------------------------------------------------------------------

// Adds up the records of a key, or of one element.
struct KeyReports::Tally {
  Tally(core::Bytes sought, KeyFinding found, std::uint64_t at_ms, core::Hlc horizon)
      : key{std::move(sought)}, finding{std::move(found)}, now_ms{at_ms}, reader{at_ms, horizon} {}

  // The count and its hash leave out what reads as absent: nodes remove that at different times.
  void add(const diff::Excerpt& excerpt, const merkle::DigestKey& digest_key) {
    const auto parsed = core::split_element(excerpt.key);
    const auto& head = excerpt.record.head;
    if (parsed.element != element) end_element();
    element = parsed.element;
    const bool stays = reader.add(excerpt);
    if (parsed.kind == core::Kind::ttl && head.is_expired(now_ms)) {
      ended.insert(parsed.first_generation());
    }
    if (!stays || !head.is_live(now_ms) || excerpt.key == key) return;
    if (!parsed.is_ttl) {
      if (ended.contains(crdt::split_value(parsed, excerpt.record.value).generation.id)) return;
      ++finding.elements;
    }
    finding.elements_hash += digest_key.item(excerpt.key, head).low;
  }

  diff::Content end_element() {
    if (element.empty()) return {};
    return reader.end_element(element, core::split_element(element).kind);
  }

  // Adds the key's record or a sibling. Keeps as much of the values as a comparison does.
  void add_write(core::Bytes record_key, core::Record record) {
    constexpr auto bytes_max = diff::limits::ruled_value_bytes_max;
    const std::size_t kept_bytes = writes_bytes <= 4 * bytes_max ? bytes_max : 0;
    writes.push_back(diff::excerpt_of(std::move(record_key), std::move(record), kept_bytes));
    writes_bytes += writes.back().record.value.size();
  }

  void count_siblings(const merkle::DigestKey& digest_key) {
    std::vector<const core::Record*> records;
    for (const auto& one : writes) records.push_back(&one.record);
    for (const auto* record : core::survivors(records)) {
      const auto& head = record->head;
      if (!head.is_live(now_ms) || (finding.head && finding.head->stamp == head.stamp)) continue;
      if (finding.siblings < UINT8_MAX) ++finding.siblings;
      finding.elements_hash += digest_key.item(key, head).low;
    }
  }

  KeyFinding finish(replica::Storage& storage) {
    const auto& rules = storage.conflict_rules();
    if (const auto* const rule = rules.rule_for(key)) {
      finding.conflict_rule = rule->kind;
      if (!writes.empty()) reader.combine(rules, *rule, writes);
    }
    auto read = end_element();
    if (!core::is_element(key)) read = reader.content();
    finding.type = read.state.type;
    finding.values_hash = read.values_hash;
    finding.ttls_hash = read.ttls_hash + read.state.expiry_ms;
    if (finding.elements == 0) finding.elements_hash = 0;  // A TTL without data.
    count_siblings(storage.index.digest_key());
    if (finding.elements > 0 && crdt::Decimal::parse(read.state.value)) {
      finding.sum = read.state.value.substr(0, KeyFinding::sum_bytes_max);
    }
    return finding;
  }

  core::Bytes key;
  KeyFinding finding;
  std::uint64_t now_ms;
  diff::KeyReader reader;
  std::vector<core::Range> ranges;  // To be listed, the last one first.
  std::set<core::Stamp> ended;      // Generations of the key.
  core::Bytes element;              // The open one.
  // The key's record and its siblings. Empty if the key is known to have no siblings.
  std::vector<diff::Excerpt> writes;
  std::size_t writes_bytes = 0;
};

void KeyReports::look_up(core::Bytes key, std::move_only_function<void(KeyFinding)> done) {
  const auto tell = [this](KeyFinding finding, auto to) {
    out_.after_synced(
        [to = std::move(to), finding = std::move(finding)]() mutable { to(std::move(finding)); });
  };
  if (!storage_.is_loaded()) return tell({.holding = Holding::loading}, std::move(done));
  if (storage_.pending_reads().is_full()) return tell({.holding = Holding::busy}, std::move(done));
  auto keys = std::vector{key};
  if (core::is_element(key)) keys.emplace_back(core::key_for_users(key));
  const auto bytes = key.size();
  storage_.when_readable(
      std::move(keys), ports::Want::values, bytes,
      [this, tell, key = std::move(key), done = std::move(done)]() mutable {
        const auto& stored = storage_.records.pinned(key);
        if (stored.presence == ports::Presence::corrupt) {
          storage_.note_corrupt(key, stored.record.head);
        }
        auto then = [this, key, tell, done = std::move(done)](KeyFinding finding) mutable {
          rescue_.look_for(key, [tell, finding, done = std::move(done)](bool found) mutable {
            finding.is_rescued = found;
            tell(std::move(finding), std::move(done));
          });
        };
        auto tally = std::make_unique<Tally>(key, finding_of(stored), clock_.hlc().ms(),
                                             storage_.stability.horizon());
        const core::Bytes base{core::is_element(key) ? core::key_for_users(key)
                                                     : core::BytesView{key}};
        const auto& of_base = storage_.records.pinned(base);
        if (of_base.presence == ports::Presence::found) {
          tally->reader.set_base(diff::excerpt_of(base, of_base.record, 0));
          if (base != key) tally->finding.floor = of_base.record.head.stamp;
        }
        if (storage_.records.metadata_filter().may_have(base)) {
          tally->ranges = {core::range_beginning(core::begin_of_elements(base))};
          if (base != key) {
            tally->ranges = {crdt::range_of_element(key),
                             core::range_beginning(core::begin_of_elements(base, core::Kind::ttl))};
          }
        }
        if (const auto sibling_keys = storage_.records.siblings().of(key);
            base == key && !sibling_keys.empty()) {
          if (stored.presence == ports::Presence::found) tally->add_write(key, stored.record);
          tally->ranges.push_back(core::Range{sibling_keys.front(), sibling_keys.back() + '\0'});
        }
        if (tally->ranges.empty()) return then(tally->finish(storage_));
        // The listing must have all that clients have seen.
        out_.after_written([this, tally = std::move(tally), then = std::move(then)]() mutable {
          add_elements(std::move(tally), std::move(then));
        });
      });
}

void KeyReports::add_elements(std::unique_ptr<Tally> tally,
                              std::move_only_function<void(KeyFinding)> done) {
  if (tally->ranges.empty()) return done(tally->finish(storage_));
  const auto range = tally->ranges.back();
  auto on_listed = [this, tally = std::move(tally),
                    done = std::move(done)](ports::Listing listing) mutable {
    for (auto& [key, record, bytes] : listing.records) {
      if (core::space_of(key) == core::siblings) {
        tally->add_write(std::move(key), std::move(record));
        continue;
      }
      tally->add(diff::excerpt_of(std::move(key), std::move(record), 0),
                 storage_.index.digest_key());
      if (tally->finding.elements == core::limits::key_report_elements_max) {
        return done(tally->finish(storage_));
      }
    }
    tally->ranges.back().begin = listing.covered.end;
    if (tally->ranges.back().is_empty()) tally->ranges.pop_back();
    add_elements(std::move(tally), std::move(done));
  };
  storage_.list(
      range, {ports::Want::values, core::limits::scan_records_max, core::limits::listing_bytes_max},
      std::move(on_listed));
}

KeyFinding KeyReports::finding_of(const ports::ReadResult& stored) const {
  KeyFinding finding{.is_frozen = shared_.is_frozen(),
                     .is_current = storage_.stability.is_current()};
  const auto& record = stored.record;
  switch (stored.presence) {
    case ports::Presence::found:
      finding.holding = Holding::found;
      finding.head = record.head;
      finding.value_bytes = record.value.size();
      break;
    case ports::Presence::corrupt:
      finding.holding = Holding::corrupt;
      if (record.head.stamp != core::Stamp{}) finding.head = record.head;
      break;
    case ports::Presence::absent:
    case ports::Presence::not_in_memory:  // Impossible for a pinned key.
      break;
  }
  return finding;
}

}
