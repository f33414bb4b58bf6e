#include "tools/starling/client/element_reader.h"

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <iterator>
#include <utility>

#include "tools/starling/format/entries.h"

namespace starling::cli {
namespace {

// The reply to a question for a TTL says that there is no such key or field.
bool says_gone(const Reply& reply) { return reply.integer == -2; }

// A server walks to the first index of each range of a list, so few large ranges are faster.
constexpr std::size_t range_elements_max = 10'000;
constexpr std::size_t range_bytes = 1 << 20;

std::pair<std::uint64_t, std::uint64_t> stream_id_of(const std::string& text) {
  return {std::strtoull(text.c_str(), nullptr, 10),
          std::strtoull(text.c_str() + (text.find('-') + 1), nullptr, 10)};
}

// `pairs`: names and values in turn.
Reply value_called(const Reply& pairs, std::string_view name) {
  for (std::size_t at = 0; at + 1 < pairs.elements.size(); at += 2) {
    if (pairs.elements[at].text == name) return pairs.elements[at + 1];
  }
  return {};
}

Element entry_in(const Reply& reply) {
  if (reply.elements.size() != 2) return {};
  Element entry{reply.elements[0].text};
  for (const auto& word : reply.elements[1].elements) add_word(entry, word.text);
  return entry;
}

}

std::uint64_t unix_time_ms() {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  return static_cast<std::uint64_t>(std::chrono::duration_cast<Milliseconds>(now).count());
}

std::optional<std::uint64_t> ttl_in(const Reply& reply) {
  if (reply.kind != Reply::Kind::integer || reply.integer < 0) return std::nullopt;
  return static_cast<std::uint64_t>(reply.integer);
}

std::vector<Element> elements_in(std::vector<Reply>& words, const CollectionType& type) {
  std::vector<Element> elements;
  if (&type == &list_type || &type == &stream_type) {
    for (auto& one : words)
      elements.push_back(&type == &list_type ? Element{"", std::move(one.text)} : entry_in(one));
    return elements;
  }
  const std::size_t step = type.value.empty() ? 1 : 2;
  for (std::size_t at = 0; at + step <= words.size(); at += step) {
    elements.push_back({std::move(words[at].text)});
    if (step == 2) elements.back().value = std::move(words[at + 1].text);
  }
  return elements;
}

Outcome<void> hand_over(KeyPart& page, const std::function<Outcome<void>(KeyPart)>& take) {
  auto elements = std::exchange(page.elements, {});
  for (auto next = elements.begin(); next != elements.end(); page.is_first = false) {
    auto part = page;
    for (std::size_t bytes = 0; next != elements.end(); ++next) {
      bytes += next->name.size() + next->value.size();
      const bool is_full = part.elements.size() == part_elements_max || bytes > part_bytes_max;
      if (is_full && !part.elements.empty()) break;
      part.elements.push_back(std::move(*next));
    }
    STARLING_TRY(take(std::move(part)));
  }
  return {};
}

void GroupPlacer::add(const Reply& group, const Reply& pending) {
  std::pair where{stream_id_of(value_called(group, "last-delivered-id").text), true};
  if (value_called(group, "pending").integer > 0) {
    const auto oldest = pending.elements.size() > 1 ? stream_id_of(pending.elements[1].text) : Id{};
    where = std::min(where, {oldest, false});
  }
  groups_.emplace(where, std::string{group_prefix} + value_called(group, "name").text);
}

void GroupPlacer::add_others(const Reply& backlog) {
  const auto names_and_owners = value_called(backlog, "groups").elements;
  for (std::size_t at = 0; at < names_and_owners.size(); at += 2) {
    auto name = std::string{group_prefix} + names_and_owners[at].text;
    if (std::ranges::none_of(groups_, [&](const auto& own) { return own.second == name; }))
      groups_.emplace(std::pair{Id{}, false}, std::move(name));
  }
}

void GroupPlacer::place(KeyPart& page, bool is_last) {
  const auto place_next = [&] {
    page.elements.push_back({groups_.extract(groups_.begin()).mapped(), "$"});
  };
  for (auto& entry : std::exchange(page.elements, {})) {
    const std::pair before{stream_id_of(entry.name), false};
    while (!groups_.empty() && groups_.begin()->first <= before) place_next();
    page.elements.push_back(std::move(entry));
  }
  while (is_last && !groups_.empty()) place_next();
  if (page.is_first && page.elements.empty()) page.elements.push_back({stream_marker});
}

std::vector<std::string> ElementReader::Page::question() const {
  const std::string command{part.type->scans};
  if (part.type == &list_type)
    return {command, part.key, std::to_string(taken), std::to_string(taken + count - 1)};
  if (part.type == &stream_type)
    return {command, part.key, cursor, "+", "COUNT", std::to_string(count)};
  return {command, part.key, cursor, "COUNT", std::to_string(part_elements_max)};
}

void ElementReader::Page::add_range(Reply& listed) {
  part.elements = elements_in(listed.elements, *part.type);
  taken += part.elements.size();
  is_done = part.elements.size() < count;
  count = std::clamp<std::size_t>(count * range_bytes / (part.bytes() + 1), 1, range_elements_max);
  if (part.type != &stream_type) return;
  if (!is_done) cursor = '(' + part.elements.back().name;
  groups.place(part, is_done);
}

Outcome<void> ElementReader::ask_groups(Page& page) {
  const auto listed = STARLING_TRY(client_.ask_all(
      {{"XINFO", "GROUPS", page.part.key}, {"STARLING", "BACKLOG", page.part.key}}));
  const auto& groups = listed.front();
  if (groups.kind == Reply::Kind::error)
    page.miss = groups.text.contains("no such key") ? "" : groups.text;
  std::vector<std::vector<std::string>> commands;
  for (const auto& group : groups.elements)
    commands.push_back({"XPENDING", page.part.key, value_called(group, "name").text});
  const auto pending = STARLING_TRY(client_.ask_all(commands));
  for (std::size_t at = 0; at < commands.size(); ++at)
    page.groups.add(groups.elements[at], pending[at]);
  page.groups.add_others(listed.back());
  return {};
}

Outcome<void> ElementReader::read(std::vector<KeyPart> keys, const Takers& takers) {
  std::vector<Page> pages;
  for (auto& key : keys) {
    pages.push_back({std::move(key)});
    if (pages.back().part.type != &stream_type) continue;
    STARLING_TRY(ask_groups(pages.back()));
  }
  STARLING_TRY(scan(pages));
  for (auto& page : pages) {
    STARLING_TRY(read_to_end(page, takers));
  }
  return {};
}

Outcome<void> ElementReader::read_to_end(Page& page, const Takers& takers) {
  while (!page.miss) {
    STARLING_TRY(hand_over(page.part, takers.part));
    if (page.is_done) {
      return page.part.is_first ? takers.miss(page.part.key, "") : Outcome<void>{};
    }
    STARLING_TRY(scan({&page, 1}));
  }
  return takers.miss(page.part.key, *page.miss);
}

Outcome<void> ElementReader::scan(std::span<Page> pages) {
  std::vector<std::vector<std::string>> commands;
  for (const auto& page : pages) {
    commands.push_back(page.question());
    commands.push_back({ttl_form_ == TtlForm::absolute ? "PEXPIRETIME" : "PTTL", page.part.key});
  }
  auto replies = STARLING_TRY(client_.ask_all(commands));
  for (auto reply = replies.begin(); auto& page : pages) {
    auto& part = page.part;
    auto& listed = *reply++;
    const auto& ttl = *reply++;
    part.ttl = ttl_in(ttl);
    if (page.has_ranges() && page.count > 1 && listed.text.starts_with("ERR ")) {
      page.count /= 2;  // A node refuses a range that is too large.
    } else if (listed.kind == Reply::Kind::error || ttl.kind == Reply::Kind::error) {
      page.miss = listed.kind == Reply::Kind::error ? listed.text : ttl.text;
    } else if (says_gone(ttl)) {
      page.miss = "";
    } else if (page.has_ranges()) {
      page.add_range(listed);
    } else if (listed.elements.size() != 2) {
      return failure("cannot parse the reply to " + std::string{part.type->scans});
    } else {
      page.cursor = listed.elements[0].text;
      page.is_done = page.cursor == "0";
      part.elements = elements_in(listed.elements[1].elements, *part.type);
    }
  }
  return ask_field_ttls(pages);
}

Outcome<void> ElementReader::ask_field_ttls(std::span<Page> pages) {
  std::vector<std::vector<std::string>> commands;
  std::vector<Page*> asked;
  for (auto& page : pages) {
    const auto& fields = page.part.elements;
    if (page.part.type != &hash_type || fields.empty()) continue;
    commands.push_back({ttl_form_ == TtlForm::absolute ? "HPEXPIRETIME" : "HPTTL", page.part.key,
                        "FIELDS", std::to_string(fields.size())});
    for (const auto& field : fields) commands.back().push_back(field.name);
    asked.push_back(&page);
  }
  const auto replies = STARLING_TRY(client_.ask_all(commands));
  for (std::size_t at = 0; at < asked.size(); ++at) {
    const auto& reply = replies[at];
    // Before Redis 7.4, fields have no TTLs.
    if (reply.text.starts_with("ERR unknown command")) continue;
    if (reply.kind == Reply::Kind::error) asked[at]->miss = reply.text;
    auto fields = std::exchange(asked[at]->part.elements, {});
    for (std::size_t field = 0; field < std::min(fields.size(), reply.elements.size()); ++field) {
      if (says_gone(reply.elements[field])) continue;
      fields[field].ttl = ttl_in(reply.elements[field]);
      asked[at]->part.elements.push_back(std::move(fields[field]));
    }
  }
  return {};
}

Outcome<void> scan_keys(Client& client, const std::string& prefix,
                        const std::function<Outcome<void>(std::vector<std::string>)>& take,
                        const CollectionType* only) {
  std::string cursor = "0";
  do {
    std::vector<std::string> words{"SCAN",  cursor, "MATCH", pattern_of_prefix(prefix),
                                   "COUNT", "1000"};
    if (only != nullptr) words.insert(words.end(), {"TYPE", std::string{only->name}});
    auto reply = STARLING_TRY(client.ask(words));
    if (reply.elements.size() != 2) return failure("cannot parse the reply to SCAN");
    cursor = reply.elements[0].text;
    std::vector<std::string> keys;
    for (auto& key : reply.elements[1].elements) keys.push_back(std::move(key.text));
    STARLING_TRY(take(std::move(keys)));
  } while (cursor != "0");
  return {};
}

Outcome<std::optional<KeyPart>> read_collection(Client& client, const std::string& key,
                                                std::string& refusal) {
  const auto type = STARLING_TRY(client.ask({"TYPE", key}));
  std::optional whole{KeyPart{key, collection_type(type.text)}};
  if (whole->type == nullptr) return std::nullopt;
  const ElementReader::Takers takers{
      .part = [&](KeyPart part) -> Outcome<void> {
        std::ranges::move(part.elements, std::back_inserter(whole->elements));
        whole->ttl = part.ttl;
        return {};
      },
      .miss = [&](const std::string&, const std::string& error) -> Outcome<void> {
        whole.reset();
        if (!error.starts_with("WRONGTYPE")) refusal = error;
        return {};
      }};
  STARLING_TRY(ElementReader{client, TtlForm::absolute}.read({*whole}, takers));
  if (whole) put_in_order(*whole);
  return whole;
}

}
