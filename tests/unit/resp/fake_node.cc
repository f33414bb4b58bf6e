#include "fake_node.h"

#include <algorithm>
#include <ranges>
#include <span>
#include <variant>

#include "core/key.h"
#include "merkle/hash.h"

namespace starling::resp::testing {

FakeNode::FakeNode() = default;
FakeNode::~FakeNode() = default;

satellite::Access FakeWorld::access_to(core::Space database, core::BytesView key) const {
  using enum satellite::Access;
  if (!node_.scope) return no_scope;
  if (node_.scope->local_databases[database]) return full;
  const auto prefix = node_.scope->prefix_of(core::encode_key(key, database));
  if (!prefix) return none;
  return node_.loading_prefixes.contains(node_.scope->read[*prefix]) ? loading : read_only;
}

core::Now FakeWorld::now() const {
  return {core::Instant{core::Duration{node_.now * 1'000'000}},
          core::WallTime{static_cast<std::int64_t>(node_.now - node_.lead_ms)}};
}

std::optional<node::Ran> FakeWorld::run(node::LocalCall& call) {
  bool is_cold = false;
  if (auto ran = node_.run_immediately(call, is_cold)) return ran;
  std::exchange(call.before_waiting, nullptr)(call, is_cold);
  node_.on_call(std::move(call));
  return std::nullopt;
}

void FakeWorld::carry_out(const node::ReplyTo& reply_to, const AdminRequest& request) {
  struct Describe {
    std::string operator()(const BackupRequest& one) { return "BACKUP " + one.folder; }
    std::string operator()(const InvitationRequest& one) {
      return std::to_string(one.uses) + " for " + std::to_string(one.valid_for.count());
    }
    std::string operator()(const JoinRequest& one) {
      return (one.options.keeps_data ? "KEEP, JOIN " : "JOIN ") + one.invitation.addresses.front();
    }
    std::string operator()(const KeyRotation&) { return "ROTATE"; }
    std::string operator()(const policy::AnchorRequest&) { return "ANCHORS"; }
    std::string operator()(const DocumentRequest& one) { return "SPECIFY " + one.text; }
    std::string operator()(const ReportRequest& one) {
      return "REPORT " + std::to_string(one.minutes);
    }
    std::string operator()(const policy::VoteOrder& one) { return "VOTE " + one.hash; }
    std::string operator()(const TokenCommand&) { return "TOKEN"; }
    std::string operator()(const SatelliteOrder&) { return "SATELLITES"; }
    std::string operator()(const SatelliteJoinRequest&) { return "ENROL"; }
  };
  node_.say(reply_to.answer, std::visit(Describe{}, request));
}

std::string FakeWorld::show(View view) {
  if (view == View::monitor) return R"({"type":"monitor"})";
  return view == View::history ? R"({"type":"history"})" : R"({"type":"rules"})";
}

std::optional<node::Ran> FakeNode::run_immediately(node::LocalCall& call, bool& is_cold) {
  const bool is_free = reads_immediately && call.keys.empty() && !call.is_write;
  if (call.must_wait || (!is_free && (!runs_now || (refuses && !call.asks_first)))) return {};
  is_cold = !call.keys.empty() && cold.contains(call.keys.front());
  if (is_cold) return {};
  last_ack = call.ack;
  ++runs;
  has_met_cold_ = is_postponed_ = false;
  const auto before = stamps_;
  core::Bytes bytes;
  run_whole(call, bytes);
  is_cold = has_met_cold_ || has_cache_misses();
  if (is_cold || is_postponed_) return {};
  return node::Ran{{std::move(bytes), core::Hlc{stamps_ == before ? 0 : stamps_}},
                   is_free ? 0 : turn};
}

node::KeyState FakeNode::describe(core::BytesView key) {
  const auto* record = get(key);
  if (record == nullptr) return {};
  return {crdt::Type::string, record->head.expiry_ms};
}

node::Collection& FakeNode::collection(core::BytesView) {
  core::assertion_failed("commands on elements are tested with a real node", __FILE__, __LINE__);
}

void FakeNode::thaw() {
  cold.clear();
  for (auto& call : std::exchange(blocked_by_, {})) run(std::move(call));
}

void FakeNode::put_user(core::BytesView key, core::BytesView value, std::uint64_t expiry_ms) {
  put(core::encode_key(key), core::Bytes{value}, expiry_ms);
}

std::optional<std::string> FakeNode::value_of(core::BytesView key) {
  const auto* record = get(core::encode_key(key));
  return record == nullptr ? std::nullopt : std::optional{record->value};
}

bool FakeNode::add_key(core::BytesView key) {
  if (cold.contains(core::Bytes{key})) missed_keys_.emplace(key);
  return !cold.contains(core::Bytes{key});
}

std::optional<node::Refused> FakeNode::refusal(bool needs_space) const {
  if (!refuses || (refuses_only_growth && !needs_space)) return std::nullopt;
  return node::Refused{*refuses, amount};
}

const core::Record* FakeNode::get(core::BytesView key) {
  if (cold.contains(core::Bytes{key})) has_met_cold_ = true;
  const auto found = records_.find(key);
  if (found == records_.end() || !found->second.head.is_live(now)) return nullptr;
  return &found->second;
}

core::Stamp FakeNode::last_change(core::BytesView key) {
  if (const auto* record = get(key)) return record->head.made();
  const auto found = deletes_.find(key);
  return found == deletes_.end() ? core::Stamp{} : found->second;
}

std::uint64_t FakeNode::live_records(core::Space database) const {
  const auto is_there = [&](const auto& entry) { return core::space_of(entry.first) == database; };
  return status.keys[database] +
         static_cast<std::uint64_t>(std::ranges::count_if(records_, is_there));
}

void FakeNode::run_whole(node::LocalCall& call, core::Bytes& bytes) {
  runs_once_ = !call.may_run_again;
  before_.clear();
  is_dropped_ = false;
  bytes_ = 0;
  missed_keys_.clear();
  bytes = call.body(*this);
  if (!is_dropped_ && !has_cache_misses()) return;
  for (auto& [key, record] : std::views::reverse(before_)) {
    records_.erase(key);
    if (record) records_.emplace(key, std::move(*record));
  }
}

void FakeNode::remember(core::BytesView key) {
  const auto found = records_.find(key);
  before_.emplace_back(key, found == records_.end() ? std::nullopt : std::optional{found->second});
}

void FakeNode::put(core::BytesView key, core::Bytes value, std::uint64_t expiry_ms) {
  remember(key);
  ++writes;
  bytes_ += key.size() + value.size();
  core::Record record;
  record.head.stamp = {core::Hlc{++stamps_}, core::NodeId{1}};
  record.head.expiry_ms = expiry_ms;
  record.value = std::move(value);
  records_.insert_or_assign(core::Bytes{key}, std::move(record));
}

bool FakeNode::amend(core::BytesView key, std::uint64_t expiry_ms) {
  if (get(key) == nullptr) return false;
  remember(key);
  ++amendments;
  auto& head = records_.find(key)->second.head;
  head.amend(core::ChangeKind::ttl_change, {core::Hlc{++stamps_}, core::NodeId{1}});
  head.expiry_ms = expiry_ms;
  return true;
}

bool FakeNode::erase(core::BytesView key) {
  if (get(key) == nullptr) return false;
  remember(key);
  ++writes;
  records_.erase(records_.find(key));
  deletes_.insert_or_assign(core::Bytes{key}, core::Stamp{core::Hlc{++stamps_}, core::NodeId{1}});
  return true;
}

void FakeNode::on_event(node::Event event) {
  if (auto* call = std::get_if<node::LocalCall>(&event)) return on_call(std::move(*call));
  if (const auto* scan = std::get_if<node::LocalScan>(&event)) return on_scan(*scan);
  if (const auto* compare = std::get_if<node::LocalCompare>(&event)) {
    compared = compare->query;
    compared_from = compare->from;
    for (const auto& reply : comparison) answers.emplace_back(compare->reply_to.answer, reply);
  }
  if (const auto* forget = std::get_if<node::LocalForget>(&event)) {
    say(forget->reply_to.answer,
        "FORGET " + forget->member + (forget->is_expulsion ? " EXPEL" : ""));
  }
  if (const auto* join = std::get_if<node::LocalMeet>(&event)) {
    say(join->reply_to.answer, "MEET " + join->address);
  }
  if (const auto* message = std::get_if<node::Publish>(&event)) published.push_back(*message);
  if (const auto* listen = std::get_if<node::Listen>(&event)) listens = *listen;
  if (const auto* wait = std::get_if<node::LocalWait>(&event)) waits.push_back(*wait);
  if (const auto* await = std::get_if<node::LocalAwait>(&event)) {
    awaits.push_back(*await);
    answers.emplace_back(await->reply_to.answer, awaited);
  }
  if (const auto* asked = std::get_if<node::LocalWhy>(&event)) {
    if (auto* report = std::get_if<node::WhyReport>(&why)) report->key = asked->key;
    answers.emplace_back(asked->reply_to.answer, why);
  }
  if (auto* asked = std::get_if<node::LocalPast>(&event)) {
    asked_past.push_back(*asked);
    answers.emplace_back(asked->reply_to.answer, past);
  }
  if (auto* verify = std::get_if<node::LocalVerify>(&event)) {
    verified.push_back(*verify);
    answers.emplace_back(verify->reply_to.answer, verifies.front());
    verifies.pop_front();
  }
  if (auto* asked = std::get_if<node::LocalConflicts>(&event)) {
    answers.emplace_back(asked->reply_to.answer,
                         journal.empty() ? node::KeptListing{} : journal.front());
    if (!journal.empty()) journal.pop_front();
    asked_conflicts.push_back(std::move(*asked));
    return;
  }
  if (auto* rescue = std::get_if<node::LocalRescue>(&event)) {
    rescued.push_back(*rescue);
    answers.emplace_back(rescue->reply_to.answer, rescues.front());
    rescues.pop_front();
  }
  if (const auto* admin = std::get_if<node::LocalAdmin>(&event)) {
    acts.push_back(admin->act);
    if (admin->act == node::LocalAdmin::Act::adopt) {
      answers.emplace_back(admin->reply_to.answer, node::Adopted{std::exchange(is_behind, false)});
    } else {
      answers.emplace_back(admin->reply_to.answer, node::Done{});
    }
  }
}

void FakeNode::on_call(node::LocalCall call) {
  ++calls;
  keys_ahead = call.keys_ahead;
  if (refuses && !call.asks_first) {
    return answers.emplace_back(call.reply_to.answer, node::Refused{*refuses, amount}), void();
  }
  for (const auto& key : call.keys) {
    if (cold.contains(key)) return blocked_by_.push_back(std::move(call));
  }
  run(std::move(call));
}

void FakeNode::on_scan(const node::LocalScan& scan) {
  scanned_from = scan.cursor;
  node::Scanned scanned;
  auto at = records_.lower_bound(scan.range.begin);
  for (; scanned.looked_at < scan.records; ++scanned.looked_at, ++at) {
    if (at == records_.end() || at->first >= scan.range.end) break;
    const auto type = expired_early.contains(at->first) ? crdt::Type::none : crdt::Type::string;
    if (at->second.head.is_live(now)) scanned.live.push_back({at->first, type});
  }
  const bool has_more = at != records_.end() && at->first < scan.range.end;
  scanned.rest = {has_more ? at->first : scan.range.end, scan.range.end};
  if (has_more) scanned.cursor = merkle::value_hash(at->first) & core::cursor_max;
  answers.emplace_back(scan.reply_to.answer, std::move(scanned));
}

void FakeNode::run(node::LocalCall call) {
  last_ack = call.ack;
  const auto before = stamps_;
  core::Bytes bytes;
  run_whole(call, bytes);
  if (has_cache_misses()) {
    call.keys.insert(call.keys.end(), missed_keys_.begin(), missed_keys_.end());
    return blocked_by_.push_back(std::move(call));
  }
  const core::Hlc written{stamps_ == before ? 0 : stamps_};
  answers.emplace_back(call.reply_to.answer, node::Answer{std::move(bytes), written});
}

void FakeNode::say(node::OnReply to, std::string text) {
  answers.emplace_back(std::move(to), node::AdminResult{obeys, std::move(text), admin_code});
}

FakeServer::FakeServer(RespSettings settings, Via via)
    : service{std::move(settings), world, world},
      client{std::make_unique<Connection>(service, via, "127.0.0.1:5000", "127.0.0.1:7379")} {
  service.settings.trusts_clients = true;
  service.on_reply = [this](node::ClientId, std::uint64_t ticket, node::LocalReply answer) {
    client->on_reply(ticket, std::move(answer));
  };
}

FakeServer::~FakeServer() = default;

std::string FakeServer::say(core::BytesView bytes) {
  client->receive(bytes);
  return hear();
}

std::string FakeServer::hear() {
  std::size_t heard_before = 0;
  do {
    heard_before = heard_.size();
    for (auto& [to, answer] : std::exchange(node.answers, {})) to(std::move(answer));
    heard_ += client->take_output();
    service.release_publications();
    service.subscriptions.deliver(
        {.protocol_of = [this](node::ClientId) { return client->session().protocol; },
         .push = [this](node::ClientId, core::BytesView message) { client->push(message); },
         .lose = [this](node::ClientId) { ++lost; }});
    heard_ += client->take_output();
    service.turn_shares.begin_turn(1);
    if (client->can_resume()) client->resume();
  } while (!node.answers.empty() || client->can_resume() || heard_.size() > heard_before);
  heard_ += client->take_output();
  return std::exchange(heard_, {});
}

std::vector<std::string> FakeServer::words_of(const std::string& line) {
  std::vector<std::string> words(1);
  for (const char byte : line) {
    if (byte == ' ') {
      words.emplace_back();
    } else {
      words.back() += byte;
    }
  }
  return words;
}

std::string FakeServer::encode(const std::vector<std::string>& words) {
  std::string bytes = "*" + std::to_string(words.size()) + "\r\n";
  for (const auto& word : words) {
    bytes += "$" + std::to_string(word.size()) + "\r\n" + word + "\r\n";
  }
  return bytes;
}

std::string bulk(core::BytesView bytes) {
  return "$" + std::to_string(bytes.size()) + "\r\n" + std::string{bytes} + "\r\n";
}

}
