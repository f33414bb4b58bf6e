// A satellite and its upstream, both real nodes. The input changes fields or bytes of their
// messages, or sends them again, so either side can be the hostile one.

#include <algorithm>
#include <array>
#include <map>
#include <memory>
#include <optional>
#include <ranges>
#include <type_traits>
#include <variant>

#include "crdt/element.h"
#include "fuzz/cluster.h"
#include "fuzz/field_editor.h"
#include "fuzz/fuzzers.h"
#include "satellite/receipt.h"
#include "wire/satellite_fields.h"

namespace starling::fuzz {
namespace {

// The alternatives of satellite::Request, then those of satellite::Reply::Body.
constexpr auto satellite_kinds = std::to_array<std::string_view>(
    {"Divide", "Match", "Fetch", "Poll", "Hurry", "Resume", "Upload", "Leave", "CheckRows",
     "Divided", "Matched", "Fetched", "Changed", "Declined", "Resumed", "Uploaded", "Checked"});
constexpr auto request_kinds = std::variant_size_v<satellite::Request>;
static_assert(satellite_kinds.size() ==
              request_kinds + std::variant_size_v<satellite::Reply::Body>);

std::size_t kind_of(const satellite::Message& message) {
  const auto* const reply = std::get_if<satellite::Reply>(&message);
  return reply != nullptr ? request_kinds + reply->body.index()
                          : std::get<satellite::Request>(message).index();
}

constexpr core::BytesView sender_name = "s17";

// Without those that may be purged or stubbed at any time.
std::map<core::Bytes, core::Record> lasting_records(const Host& host) {
  std::map<core::Bytes, core::Record> records;
  const ports::ListOptions all{ports::Want::values, SIZE_MAX, SIZE_MAX};
  auto listing = host.store.snapshot()->list(core::all_keys(), all).value();
  for (auto& one : listing.records) {
    if (!core::purgeable_from(one.record.head)) records[one.key] = std::move(one.record);
  }
  return records;
}

bool ends_with_true_sender(std::span<const core::BytesView> fields) {
  const auto names = fields | std::views::stride(2);
  if (std::ranges::count(names, "_satellite") != 1) return false;
  if (std::ranges::count(names, "_id") != 1) return false;
  const auto last = fields.last(4);
  return last[0] == "_satellite" && last[1] == sender_name && last[2] == "_id";
}

class SatellitePair {
 public:
  explicit SatellitePair(std::span<const Line> lines) : members_{lines} {
    set_scope({{"!scope", "a", "p:"}});
  }

  void run(const Line& line) {
    if (line[0] == "!satellite") {
      satellite_.run({{line.words.begin() + 1, line.words.end()}});
    } else if (line[0] == "!scope") {
      set_scope(line);
    } else if (line[0] == "!offline") {
      is_offline_ = line.number(1) != 0;
      unlink();
    } else {
      if (line[0] == "!pass") satellite_.run(line);
      members_.run(line);
    }
    link();
    forge(line);
    settle();
  }

  void check() {
    for (auto* const cluster : {&members_, &satellite_}) {
      cluster->heal();
      const auto damage = cluster->find_damage();
      expect(!damage, "no message damages a store", damage.value_or(""));
    }
  }

 private:
  // ---- the link ---------------------------------------------------------------------------------

  void set_scope(const Line& line) {
    satellite::Scope scope{.name = "shops",
                           .version = {++scope_version_},
                           .read = {line.words.begin() + 1, line.words.end()},
                           .send = {"orders", "sirens"},
                           .write = {"w:"}};
    scope.local_databases.set(1);
    std::ranges::sort(scope.read);
    if (!satellite::check(scope)) return;
    scope_ = std::make_shared<const satellite::Scope>(std::move(scope));
    unlink();
  }

  void link() {
    const auto& upstream = members_.selected();
    const auto& shop = satellite_.selected();
    if (upstream_ != &upstream || starts_ != std::pair{upstream.starts, shop.starts}) unlink();
    if (upstream_ != nullptr || is_offline_ || !upstream.process || !shop.process) return;
    upstream_ = &upstream;
    starts_ = {upstream.starts, shop.starts};
    ++link_.value;
    const auto process = core::mix(upstream.process->id.value) + upstream.starts;
    for (const auto* const host : {&upstream, &shop})
      host->process->deliver(
          node::SatelliteLinkUp{link_, scope_, process, {.name = std::string{sender_name}}});
  }

  void unlink() {
    if (upstream_ == nullptr) return;
    for (const auto* const host : std::array<const Host*, 2>{upstream_, &satellite_.selected()}) {
      if (host->process) host->process->deliver(node::SatelliteLinkDown{link_});
    }
    upstream_ = nullptr;
  }

  // A link that ends here returns with the next line.
  void settle() {
    for (int turns = 0;; ++turns) {
      expect(turns < 5'000, "a satellite comes to rest while no time passes");
      members_.settle();
      satellite_.settle();
      if (upstream_ == nullptr) return;
      const bool has_replied = carry_from(*upstream_);
      if (!carry_from(satellite_.selected()) && !has_replied) return;
    }
  }

  bool carry_from(const Host& host) {
    if (!host.process) return false;
    auto sent = std::exchange(host.process->satellite_messages, {});
    for (auto& [link, message] : sent) {
      if (link == link_) see(std::move(message));
    }
    const auto dropped = std::exchange(host.process->dropped_satellite_links, {});
    for (const auto& [link, reason] : dropped) {
      trace("link dropped", reason);
      if (link == link_) unlink();
    }
    return !sent.empty() || !dropped.empty();
  }

  // ---- messages ---------------------------------------------------------------------------------

  void see(satellite::Message message) {
    const auto kind = kind_of(message);
    trace("sent", satellite_kinds[kind]);
    if (const auto* const reply = std::get_if<satellite::Reply>(&message)) check_scope(*reply);
    seen_[kind] = message;
    const auto edits = std::exchange(edits_[kind], std::nullopt);
    if (edits) edit(message, *edits);
    expect(carry(kind, encode(message)) || edits, "a node sends only messages that can be decoded");
  }

  void check_scope(const satellite::Reply& reply) const {
    const auto check_key = [this](core::BytesView key) {
      expect(scope_->reads(key), "a member sends nothing from outside the scope", key);
    };
    std::visit(
        [&](const auto& body) {
          if constexpr (requires { body.records; }) {
            for (const auto& one : body.records) check_key(one.key);
          }
          if constexpr (requires { body.bases; }) {
            for (const auto& one : body.bases) check_key(one.key);
            std::ranges::for_each(body.unreadable, check_key);
          }
        },
        reply.body);
    const auto* const checked = std::get_if<satellite::Checked>(&reply.body);
    if (checked == nullptr) return;
    const auto check_row = [this](core::BytesView name) {
      expect(scope_->writes(name), "a member sends no row from outside the write prefix", name);
    };
    for (const auto& row : checked->hashes) check_row(row.name);
    for (const auto& rows : checked->keys) check_row(rows.key);
    const auto end = core::end_of_prefix(scope_->write_prefixes().front());
    if (!checked->end.empty() && checked->end != end) check_row(checked->end);
  }

  // Delivers the upload to members that are at rest, so it has caused whatever changes.
  void check_upload(const satellite::Request& upload) {
    members_.settle();
    if (!upstream_->process) return;
    auto before = lasting_records(*upstream_);
    upstream_->process->deliver(node::SatelliteMessageReceived{link_, upload});
    members_.settle();
    auto after = lasting_records(*upstream_);

    const auto is_in_stream = [streams = scope_->streams()](core::BytesView key) {
      return std::ranges::contains(streams, core::key_for_users(key));
    };
    for (const auto& [key, record] : after) {
      if (before.contains(key) || !is_in_stream(key) || !core::is_element(key)) continue;
      const auto element = core::split_element(key);
      if (!crdt::entry_of_name(core::unescape(element.escaped))) continue;
      const auto fields = crdt::fields_of(crdt::split_value(element, record.value).payload);
      expect(ends_with_true_sender(fields), "a satellite cannot forge the sender of an entry", key);
    }
    const auto is_its_own = [&](const auto& one) {
      const auto base = core::key_for_users(one.first);
      return scope_->writes(base) || is_in_stream(base) ||
             base == satellite::Receipt::key_of(sender_name);
    };
    std::erase_if(before, is_its_own);
    std::erase_if(after, is_its_own);
    expect(before == after, "an upload changes nothing outside the scope");
  }

  void forge(const Line& line) {
    const auto kind = static_cast<std::size_t>(std::ranges::find(satellite_kinds, line[1]) -
                                               satellite_kinds.begin());
    if (kind == satellite_kinds.size()) return;
    auto message = last_of(kind);
    if (line[0] == "!alter") {
      edits_[kind] = line;
    } else if (line[0] == "!forge") {
      if (kind < request_kinds) relink_upstream(message);
      edit(message, line);
      carry(kind, encode(message));
    } else if (line[0] == "!patch") {
      if (kind < request_kinds) relink_upstream(message);
      edit(message, {});
      carry(kind, line.patch(encode(message), 2));
    }
  }

  // The member would drop a request while a poll is open, so a forged one gets a link of its own.
  void relink_upstream(const satellite::Message& forged) {
    unlink();
    link();
    if (upstream_ != nullptr)
      satellite_.selected().process->deliver(node::SatelliteLinkDown{link_});
    starts_ = {};  // The next line makes a link for the real satellite.
    if (upstream_ == nullptr || satellite_kinds[kind_of(forged)] != "Upload") return;
    upstream_->process->deliver(
        node::SatelliteMessageReceived{link_, satellite::Request{satellite::Resume{}}});
  }

  // The last message of this kind, or else an empty one.
  satellite::Message last_of(std::size_t kind) const {
    if (seen_[kind]) return *seen_[kind];
    satellite::Request request;
    satellite::Reply reply{.hlc = core::hlc_of(members_.now().wall)};
    if (kind < request_kinds) {
      wire::choose_alternative(request, kind);
      return request;
    }
    wire::choose_alternative(reply.body, kind - request_kinds);
    return reply;
  }

  static void edit(satellite::Message& message, const Line& line) {
    const auto edit_one = [&](auto& one) { wire::FieldEditor::edit(one, line, 2); };
    auto* const request = std::get_if<satellite::Request>(&message);
    if (request == nullptr) return edit_one(std::get<satellite::Reply>(message));
    const auto has_fields = []<typename Kind>(const Kind&) { return !std::is_empty_v<Kind>; };
    if (std::visit(has_fields, *request)) edit_one(*request);
  }

  static core::Bytes encode(const satellite::Message& message) {
    const auto* const reply = std::get_if<satellite::Reply>(&message);
    return reply != nullptr ? wire::encode_satellite_reply(*reply)
                            : wire::encode_satellite_request(std::get<satellite::Request>(message));
  }

  // False: the codec has refused the bytes.
  bool carry(std::size_t kind, core::BytesView bytes) {
    const auto deliver = [this](const Host* to, auto decoded) {
      if (!decoded) trace("refused by the codec", decoded.error().detail);
      if (decoded && upstream_ != nullptr && to->process)
        to->process->deliver(node::SatelliteMessageReceived{link_, *decoded});
      return decoded.has_value();
    };
    if (kind >= request_kinds)
      return deliver(&satellite_.selected(), wire::decode_satellite_reply(bytes));
    const auto request = wire::decode_satellite_request(bytes);
    if (!request || upstream_ == nullptr || !std::holds_alternative<satellite::Upload>(*request))
      return deliver(upstream_, request);
    check_upload(*request);
    return true;
  }

  Cluster members_;
  Cluster satellite_{{}, {}, Kind::satellite};
  std::shared_ptr<const satellite::Scope> scope_;
  std::uint64_t scope_version_ = 0;
  const Host* upstream_ = nullptr;  // Null: there is no link.
  satellite::LinkId link_;
  std::pair<std::uint64_t, std::uint64_t> starts_;  // Of the link's two hosts, when it came up.
  bool is_offline_ = false;
  std::array<std::optional<satellite::Message>, satellite_kinds.size()> seen_;
  std::array<std::optional<Line>, satellite_kinds.size()> edits_;  // For the next one of each kind.
};

}

void fuzz_satellites(std::string_view input) {
  const auto lines = lines_of(input);
  SatellitePair pair{lines};
  for (const auto& line : lines) pair.run(line);
  pair.check();
}

}
