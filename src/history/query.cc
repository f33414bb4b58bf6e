#include "history/query.h"

#include <cstring>
#include <type_traits>
#include <utility>

#include "history/changes.h"
#include "history/limits.h"
#include "history/query_check.h"
#include "history/scanner.h"
#include "history/undo_key.h"

namespace starling::history {
namespace {

// Between two keys, a cursor is a position. Within a large key it begins with a zero byte and the
// bytes of `Progress`.
struct Cursor {
  struct Progress {
    std::uint64_t base_bytes = 0;  // Of the large key in `position`; 0: between two keys.
    std::uint64_t pass = 0;
    KeySurvey survey{};
  };
  static_assert(std::has_unique_object_representations_v<Progress>);

  core::Bytes position;
  Progress progress{};

  core::Bytes base() const { return position.substr(0, progress.base_bytes); }

  core::Bytes encode() const {
    if (progress.base_bytes == 0) return position;
    return '\0' + core::Bytes{reinterpret_cast<const char*>(&progress), sizeof progress} + position;
  }

  static std::optional<Cursor> decode(const Query& query) {
    Cursor cursor{query.cursor.empty() ? query.range.begin : query.cursor};
    if (query.cursor.starts_with('\0') && query.cursor.size() > sizeof progress) {
      std::memcpy(static_cast<void*>(&cursor.progress), query.cursor.data() + 1, sizeof progress);
      cursor.position.erase(0, 1 + sizeof progress);
      if (!core::is_encoded_key(cursor.base()) || !cursor.progress.survey.is_valid())
        return std::nullopt;
    }
    return query.range.contains(cursor.position) ? std::optional{cursor} : std::nullopt;
  }
};

// The undo turns one type of collection into another.
bool changes_type(const KeySurvey& survey) {
  const auto now = survey.now.type();
  const auto wanted = survey.wanted;
  return now != wanted && std::min(now, wanted) > crdt::Type::string;
}

// Reads whole keys until the page is full, or one part of a key that is larger than a page.
class PageReader {
 public:
  PageReader(Scanner& scanner, const Query& query, const UndoTerms& terms, Page& page)
      : scanner_{scanner}, query_{query}, terms_{terms}, page_{page} {}

  void read_keys(const core::Bytes& from) {
    scanner_.seek({from, query_.range.end});
    while (!scanner_.base().empty() && !is_full()) {
      KeyPart part{{{core::Bytes{scanner_.base()}}}};
      const auto& base = part.string.value.key;
      read_items(part);
      if (!part.is_last) return void(page_.cursor = Cursor{base, {base.size()}}.encode());
      KeySurvey survey;
      for (std::uint64_t pass = 0; run_pass(pass, part, survey, base);) ++pass;
      ++page_.keys_read;
    }
    page_.cursor = scanner_.base();
  }

  void read_part(Cursor cursor) {
    const auto base = cursor.base();
    const auto first_element = base + static_cast<char>(core::Kind::field);
    const auto end = core::end_of_prefix(base);
    KeyPart part{{{base}}};
    scanner_.seek({std::max(first_element, cursor.position), end});
    read_items(part);
    const core::Bytes next{scanner_.position()};

    // The shares of a counter lie among the elements. Only the first part needs them.
    part.string = {{base}};
    part.is_first = cursor.position == base;
    scanner_.seek({base, first_element});
    if (!scanner_.base().empty()) scanner_.read_into(part);
    scanner_.seek(core::range_beginning(base + static_cast<char>(core::Kind::number)));
    if (part.is_first && !scanner_.base().empty()) scanner_.read_into(part);

    const bool has_next_pass =
        run_pass(cursor.progress.pass, part, cursor.progress.survey, query_.cursor);
    if (!part.is_last) {
      cursor.position = next;
    } else if (has_next_pass) {
      cursor.position = base;
      ++cursor.progress.pass;
    } else {
      cursor = {end < query_.range.end ? end : core::Bytes{}};
      ++page_.keys_read;
    }
    page_.cursor = cursor.encode();
  }

 private:
  bool is_full() const {
    return items_ + page_.changes.size() >= limits::page_items ||
           scanner_.versions_read() >= limits::page_versions ||
           scanner_.bytes_read() >= limits::page_bytes;
  }

  void read_items(KeyPart& part) {
    const auto versions_max = scanner_.versions_read() + limits::page_versions;
    const auto bytes_max = scanner_.bytes_read() + limits::page_bytes;
    while (scanner_.base() == part.string.value.key) {
      part.is_last = part.elements.size() < limits::page_items &&
                     scanner_.versions_read() < versions_max && scanner_.bytes_read() < bytes_max;
      if (!part.is_last) return;
      scanner_.read_into(part);
    }
  }

  // Returns whether the key needs another pass, if this is its last part.
  bool run_pass(std::uint64_t pass, KeyPart& part, KeySurvey& survey, const core::Bytes& cursor) {
    const bool is_undo = query_.kind == Query::Kind::undo;
    if (query_.kind == Query::Kind::changes) {
      list_changes(part, query_.selection, terms_.node, page_.changes);
    } else if (pass == 0) {
      survey_key(part, terms_, survey);
      return !is_undo || survey.is_selected;
    } else if (!is_undo) {
      add_state(part, survey.then);
    } else if (pass == 1) {
      survey_result(part, terms_, survey);
      const bool is_created = survey.wanted == crdt::Type::none &&
                              survey.then.type() == crdt::Type::none &&
                              survey.now.type() != crdt::Type::none;
      // A new stream may have lost uploads, which its plan reports.
      return !is_created || !query_.keeps_created || terms_.receives_uploads(part.string.value.key);
    } else if ((part.is_first && part.is_last && pass == 2) || !changes_type(survey)) {
      add_plan(part, survey, cursor);
    } else {
      // The elements of other types leave in a pass of their own. A key that had two types between
      // two pages would count as a conflict.
      const bool clears = pass == 2;
      std::erase_if(part.elements,
                    [&](const Item& one) { return (one.type() == survey.wanted) == clears; });
      auto& plan = add_plan(part, survey, cursor);
      if (!clears) return false;
      plan.is_last = plan.ends_string = false;
      plan.expiry_ms.reset();
      return true;
    }
    return false;
  }

  KeyPlan& add_plan(const KeyPart& part, KeySurvey& survey, const core::Bytes& cursor) {
    auto& plan = page_.plans.emplace_back(plan_key(part, terms_, survey));
    plan.cursor = cursor;

    items_ += std::max<std::size_t>(plan.restores.size(), 1);
    for (const auto& restore : plan.restores) items_ += restore.takes.size();
    return plan;
  }

  void add_state(const KeyPart& part, const KeySummary& summary) {
    PastKey found{.key = part.string.value.key,
                  .type = summary.type(),
                  .expiry_ms = summary.last_end_ms,
                  .is_last = part.is_last};
    part.each_item([&](const Item& item) {
      // An element that another type hides still affects the key's TTL.
      const bool is_hidden = item.type() < found.type;
      if (is_hidden && (item.is_string() || found.expiry_ms == 0)) return;
      const bool would_hide_rest = found.type != crdt::Type::none && item.type() > found.type;
      auto reading = read_item(part.string, item, Moment::at(terms_.since()), terms_.node);
      if (reading.is_unknown || (reading.has_expired_since && would_hide_rest))
        return void(++found.not_kept);
      if (reading.has_expired_since) return void(++found.expired_since);
      if (is_hidden || !reading.value) return;
      if (item.is_string()) found.expiry_ms = reading.value->expiry_ms;
      found.values.emplace_back(item.name(), *std::move(reading.value));
    });
    if (found.type == crdt::Type::none && found.not_kept + found.expired_since == 0) return;
    items_ += std::max<std::size_t>(found.values.size(), 1);
    page_.keys.push_back(std::move(found));
  }

  Scanner& scanner_;
  const Query& query_;
  const UndoTerms& terms_;
  Page& page_;
  std::size_t items_ = 0;
};

core::Result<Page> read_activity(const ports::Snapshot& store, const Query& query,
                                 const Circumstances& node, const core::Bytes& from) {
  auto listing = STARLING_TRY(
      store.list_rows({from, query.range.end}, rows_hidden_up_to(query, node),
                      {ports::Want::heads, limits::page_versions / 2, limits::page_bytes}));
  Page page{.reach = node.ledger.reach(listing.dropped, core::cut_of(node.now))};
  auto& rows = listing.rows;
  const auto base_of = [](const ports::Row& row) { return core::key_for_users(row.key); };
  const core::Bytes first{rows.empty() ? "" : base_of(rows.front())};
  if (listing.covered_end < query.range.end) {
    // A key that lies in two pages would count twice.
    const bool has_two_keys = !rows.empty() && base_of(rows.back()) != first;
    page.cursor = has_two_keys ? base_of(rows.back()) : listing.covered_end;
  }
  std::erase_if(rows, [&](const ports::Row& row) {
    return base_of(row) == page.cursor || row.end <= erased_at(node.erasures, base_of(row));
  });
  page.activity = count_changes(rows, first < from ? first : "", query.selection);
  return page;
}

// `dropped`: as far as it is known.
core::Result<Page> read_page(const ports::Snapshot& store, const Query& query,
                             const Circumstances& node, const Cursor& cursor,
                             const ports::Dropped& dropped) {
  const auto now = core::cut_of(node.now);
  Page page;
  const UndoTerms terms{node, query,
                        check_query(query, node, node.ledger.reach(dropped, now)).has_value()};
  Scanner scanner{store, query, node};
  PageReader reader{scanner, query, terms, page};
  cursor.progress.base_bytes == 0 ? reader.read_keys(cursor.position) : reader.read_part(cursor);
  if (scanner.error()) return std::unexpected(*scanner.error());

  // Only now is it known which rows the store has dropped.
  page.reach = node.ledger.reach(scanner.dropped(), now);
  page.query_error = check_query(query, node, page.reach);
  if (!page.query_error) return page;
  if (!query.is_partial || query.kind != Query::Kind::undo ||
      page.query_error->kind <= QueryError::Kind::future) {
    return Page{.reach = page.reach, .query_error = page.query_error, .is_refused = true};
  }
  if (terms.is_incomplete) return page;
  return read_page(store, query, node, cursor, scanner.dropped());
}

}

core::Hlc erased_at(const std::vector<Erasure>& erasures, core::BytesView base) {
  core::Hlc last;
  for (const auto& [prefix, at] : erasures) {
    if (base.starts_with(prefix)) last = std::max(last, at);
  }
  return last;
}

core::Result<Page> read_page(const ports::Snapshot& store, const Query& query,
                             const Circumstances& node) {
  const auto cursor = Cursor::decode(query);
  if (!cursor)
    return Page{.query_error = QueryError{QueryError::Kind::bad_cursor}, .is_refused = true};
  if (query.kind != Query::Kind::activity) return read_page(store, query, node, *cursor, {});
  if (const auto query_error = check_query(query, node, {}))
    return Page{.query_error = query_error, .is_refused = true};
  return read_activity(store, query, node, cursor->position);
}

}
