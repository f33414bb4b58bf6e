// A satellite and its upstream, both real nodes. The input changes fields or bytes of their
// messages, or sends them again, so either side can be the hostile one.

#include <algorithm>
#include <array>
#include <memory>
#include <optional>
#include <variant>

#include "fuzz/cluster.h"
#include "fuzz/field_editor.h"
#include "fuzz/fuzzers.h"
#include "wire/satellite_fields.h"

namespace starling::fuzz {
namespace {

// The alternatives of satellite::Request, then those of satellite::Reply::Body.
constexpr auto satellite_kinds =
    std::to_array<std::string_view>({"Divide", "Match", "Fetch", "Poll", "Hurry", "Divided",
                                     "Matched", "Fetched", "Changed", "Declined"});
constexpr auto request_kinds = std::variant_size_v<satellite::Request>;
static_assert(satellite_kinds.size() ==
              request_kinds + std::variant_size_v<satellite::Reply::Body>);

std::size_t kind_of(const satellite::Message& message) {
  const auto* const reply = std::get_if<satellite::Reply>(&message);
  return reply != nullptr ? request_kinds + reply->body.index()
                          : std::get<satellite::Request>(message).index();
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
                           .read = {line.words.begin() + 1, line.words.end()}};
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
      host->process->deliver(node::SatelliteLinkUp{link_, scope_, process});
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
  }

  void forge(const Line& line) {
    const auto kind = static_cast<std::size_t>(std::ranges::find(satellite_kinds, line[1]) -
                                               satellite_kinds.begin());
    if (kind == satellite_kinds.size()) return;
    auto message = last_of(kind);
    if (line[0] == "!alter") {
      edits_[kind] = line;
    } else if (line[0] == "!forge") {
      if (kind < request_kinds) relink_upstream();
      edit(message, line);
      carry(kind, encode(message));
    } else if (line[0] == "!patch") {
      if (kind < request_kinds) relink_upstream();
      edit(message, {});
      carry(kind, line.patch(encode(message), 2));
    }
  }

  // The member would drop a request while a poll is open, so a forged one gets a link of its own.
  void relink_upstream() {
    unlink();
    link();
    if (upstream_ != nullptr)
      satellite_.selected().process->deliver(node::SatelliteLinkDown{link_});
    starts_ = {};  // The next line makes a link for the real satellite.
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
    if (!std::holds_alternative<satellite::Hurry>(*request))
      edit_one(*request);  // It has no field.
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
    return kind < request_kinds
               ? deliver(upstream_, wire::decode_satellite_request(bytes))
               : deliver(&satellite_.selected(), wire::decode_satellite_reply(bytes));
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
