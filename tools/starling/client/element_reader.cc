#include "tools/starling/client/element_reader.h"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <utility>

namespace starling::cli {
namespace {

// The reply to a question for a TTL says that there is no such key or field.
bool says_gone(const Reply& reply) { return reply.integer == -2; }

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
  const std::size_t step = type.value.empty() ? 1 : 2;
  std::vector<Element> elements;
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
    if (auto taken = take(std::move(part)); !taken) return taken;
  }
  return {};
}

Outcome<void> ElementReader::read(std::vector<KeyPart> keys, const Takers& takers) {
  std::vector<Page> pages;
  for (auto& key : keys) pages.push_back({std::move(key)});
  if (auto scanned = scan(pages); !scanned) return scanned;
  for (auto& page : pages) {
    if (auto done = read_to_end(page, takers); !done) return done;
  }
  return {};
}

Outcome<void> ElementReader::read_to_end(Page& page, const Takers& takers) {
  while (!page.miss) {
    if (auto taken = hand_over(page.part, takers.part); !taken) return taken;
    if (page.cursor == "0") {
      return page.part.is_first ? takers.miss(page.part.key, "") : Outcome<void>{};
    }
    if (auto scanned = scan({&page, 1}); !scanned) return scanned;
  }
  return takers.miss(page.part.key, *page.miss);
}

Outcome<void> ElementReader::scan(std::span<Page> pages) {
  std::vector<std::vector<std::string>> commands;
  for (const auto& [part, cursor, miss] : pages) {
    commands.push_back({std::string{part.type->scans}, part.key, cursor, "COUNT",
                        std::to_string(part_elements_max)});
    commands.push_back({ttl_form_ == TtlForm::absolute ? "PEXPIRETIME" : "PTTL", part.key});
  }
  auto replies = client_.ask_all(commands);
  if (!replies) return std::unexpected(replies.error());
  for (auto reply = replies->begin(); auto& [part, cursor, miss] : pages) {
    auto& listed = *reply++;
    const auto& ttl = *reply++;
    if (listed.kind == Reply::Kind::error || ttl.kind == Reply::Kind::error) {
      miss = listed.kind == Reply::Kind::error ? listed.text : ttl.text;
    } else if (listed.elements.size() != 2) {
      return trouble("cannot parse the reply to " + std::string{part.type->scans});
    } else if (says_gone(ttl)) {
      miss = "";
    } else {
      cursor = listed.elements[0].text;
      part.elements = elements_in(listed.elements[1].elements, *part.type);
      part.ttl = ttl_in(ttl);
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
  const auto replies = client_.ask_all(commands);
  if (!replies) return std::unexpected(replies.error());
  for (std::size_t at = 0; at < asked.size(); ++at) {
    const auto& reply = (*replies)[at];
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
                        const std::function<Outcome<void>(std::vector<std::string>)>& take) {
  std::string cursor = "0";
  do {
    auto reply = client.ask({"SCAN", cursor, "MATCH", pattern_of_prefix(prefix), "COUNT", "1000"});
    if (!reply) return std::unexpected(reply.error());
    if (reply->elements.size() != 2) return trouble("cannot parse the reply to SCAN");
    cursor = reply->elements[0].text;
    std::vector<std::string> keys;
    for (auto& key : reply->elements[1].elements) keys.push_back(std::move(key.text));
    if (auto taken = take(std::move(keys)); !taken) return taken;
  } while (cursor != "0");
  return {};
}

Outcome<std::optional<KeyPart>> read_collection(Client& client, const std::string& key,
                                                std::string& refusal) {
  const auto type = client.ask({"TYPE", key});
  if (!type) return std::unexpected(type.error());
  std::optional whole{KeyPart{key, collection_type(type->text)}};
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
  const auto done = ElementReader{client, TtlForm::absolute}.read({*whole}, takers);
  if (!done) return std::unexpected(done.error());
  if (whole) put_in_order(*whole);
  return whole;
}

}
