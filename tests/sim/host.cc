#include "sim/host.h"

#include <algorithm>
#include <chrono>
#include <format>
#include <iterator>
#include <limits>
#include <memory>
#include <utility>

#include "app/data_dir/identity.h"
#include "config/limits.h"
#include "core/assert.h"
#include "core/guards.h"
#include "core/key.h"
#include "identity/voucher.h"
#include "store/fetch_many.h"
#include "support/invariants.h"
#include "support/join_as.h"
#include "transport/bundle.h"
#include "wire/codec.h"

namespace starling::sim {
namespace {

using namespace std::chrono_literals;

// Of the disk of the store: below so much free space it is full. A few values of the largest size.
constexpr std::uint64_t disk_needs_bytes = 100'000;
// Comes on top of the size of the disk, because the store does not report it as free space.
constexpr std::uint64_t ballast_bytes = disk_needs_bytes / 4;
// As in app/assembly.cc.
constexpr core::Duration disk_interval = 1s;
constexpr core::Duration low_disk_interval = 100ms;
constexpr core::Duration free_space_pause = 500ms;

constexpr std::uint16_t link_version = wire::Versions{}.newest();

membership::Address first_address_of(std::size_t host) {
  return "host-" + std::to_string(host) + ":1";
}

}

core::Bytes secret_of_link(std::uint64_t seed, std::size_t one, std::size_t other,
                           std::uint64_t connection) {
  auto prng = core::Prng{seed}.fork(std::format("link {} {} {}", one, other, connection));
  core::Bytes secret(transport::SealedChannels::secret_bytes, '\0');
  for (auto& byte : secret) byte = static_cast<char>(prng.below(256));
  return secret;
}

membership::Address Host::address() const {
  if (!is_connected_) return ":1";
  return options_.is_behind_nat ? "at-home:1" : location_;
}

Host::Host(HostOptions options, const Knobs& knobs, Timeline& timeline, Surroundings& surroundings,
           core::Prng prng)
    : options_{std::move(options)},
      knobs_{knobs},
      timeline_{timeline},
      around_{surroundings},
      prng_{prng.fork("workers")},
      disk_{prng.fork("disk")},
      skew_ms_{options_.skew_ms},
      location_{first_address_of(options_.index)},
      keys_{prng.fork("keys")},
      digest_key_{"none before the first start"},
      id_{keys_.first_id()} {
  set_history_bytes_max(knobs_.history.bytes_max);
  slow_down(false);
}

core::WallTime Host::true_date() const {
  return {wall_begin_ms + knobs_.history.later_ms + instant().time_since_epoch() / 1ms};
}

core::WallTime Host::wall() const {
  const auto drift_ms = (instant() - drifts_since_) / 1ms * drift_ppm_ / 1'000'000;
  return {std::max<std::int64_t>(0, true_date().ms + skew_ms_ + drift_ms)};
}

core::Hlc Host::node_time() { return core::hlc_of(is_up() ? process_->node.time(now()) : wall()); }

void Host::step_clock(std::int64_t ms) {
  skew_ms_ += ms;
  report_wall_clock();
}

void Host::step_time_server(std::int64_t ms) {
  server_error_ms_ += ms;
  step_clock(ms);
}

void Host::set_has_ntp(bool has_ntp) {
  has_ntp_ = has_ntp;
  report_wall_clock();
}

void Host::set_drift(std::int64_t ppm) {
  drift_ppm_ = ppm;
  drifts_since_ = instant();
  report_wall_clock();
}

void Host::report_wall_clock() {
  const bool agrees_with_server = drift_ppm_ == 0 && std::abs(skew_ms_ - server_error_ms_) < 1'000;
  deliver(node::WallClockChecked{has_ntp_ && agrees_with_server});
}

void Host::skip(core::Duration time) {
  skipped_ += time;
  if (!is_up()) return;
  process_->timer_at.reset();
  deliver(node::TimePassed{});
  report_wall_clock();
}

// ---- life ---------------------------------------------------------------------------------------

void Host::start() {
  STARLING_ASSERT(!is_up());
  store::MemoryStore store{disk_};
  node::NodeOptions node_options;
  keys_.recall(store);
  node_options.key = keys_.present().key.hash();
  node_options.cluster_secret = keys_.present().secret;
  const auto voucher = identity::first_voucher(keys_.present().vouchers, node_options.key);
  if (voucher) node_options.inviter = voucher->inviter();
  if (voucher && voucher->kind == identity::VoucherKind::token)
    node_options.invitation = voucher->token;
  node_options.is_satellite = !upstream_key_.empty();
  node_options.digest_key = upstream_key_;
  digest_key_ = node_options.is_satellite ? merkle::DigestKey::from_stored(upstream_key_)
                                          : merkle::DigestKey{node_options.cluster_secret};
  auto identity = app::recall_identity(store).value();
  id_ = identity.id;
  node_options.id = id_;
  node_options.name = options_.name.empty() ? "n" + std::to_string(options_.index) : options_.name;
  node_options.host = options_.host_id;
  node_options.run_seed = prng_.fork("runs" + std::to_string(lives_)).next();
  node_options.mark_seed = prng_.fork("marks" + std::to_string(lives_)).next();
  node_options.address = address();
  node_options.site = options_.site;
  node_options.role = options_.role;
  node_options.forget_after = knobs_.forget_after;
  node_options.removes_automatically = knobs_.removes_automatically;
  node_options.pairs.answers_alone = knobs_.pairs.answers_alone;
  // Small, so that thousands of hosts fit into memory.
  node_options.sketch_cells = config::limits::sketch_cells_least;
  node_options.horizon_step_seconds = knobs_.horizon_step_seconds;
  node_options.window.keep_ms = static_cast<std::uint64_t>(knobs_.keep_deletes / 1ms);
  if (const auto budget = knobs_.budget_bytes()) node_options.window.bytes_max = *budget;
  node_options.recent_records_bytes = knobs_.recent_records_bytes;
  if (knobs_.has_streams) {
    node_options.outline_records = 2;
    node_options.stored_keys_bytes = 1400;
  }
  node_options.history = {has_history(), knobs_.history.busy_rows};
  follow_ledger(identity.persisted.ledger);
  if (has_history() && identity.persisted.ledger.empty())
    versions_.begin_again(disk_.written(), {}, everything());
  ++lives_;
  process_ = std::make_unique<Process>(disk_, node_options, identity.persisted, run(),
                                       prng_.fork("node" + std::to_string(lives_)));
  process_->node.start(now());
  report_wall_clock();
  if (disk_size_) {
    ++measurings_;
    measure_disk();
  }
}

Host::Process::Process(store::Disk& disk, const node::NodeOptions& node_options,
                       const node::Persisted& persisted, std::uint64_t run, core::Prng prng)
    : store{disk}, node{node_options, persisted, store, prng}, greetings{node_options.id, run} {}

Host::Image Host::image() const {
  Image image{std::make_unique<store::Disk>(core::Prng{0}), {}};
  image.disk->become(disk_);
  image.keys = keys_.files();
  image.versions = versions_;
  image.versions.on_copied();
  return image;
}

void Host::put_image(const Image* image) {
  STARLING_ASSERT(!is_up());
  const store::Disk empty{core::Prng{0}};
  disk_.become(image == nullptr ? empty : *image->disk);
  versions_ = image == nullptr ? VersionLog{} : image->versions;
  keys_.replace_files(image == nullptr ? HostKeys::Files{} : image->keys);
  id_ = is_blank() ? keys_.first_id() : app::read_identity(store::MemoryStore{disk_}).value().id;
}

void Host::decommission() {
  STARLING_ASSERT(!is_up());
  disk_.become(store::Disk{core::Prng{0}});
  lives_ = 0;
}

void Host::renew() {
  STARLING_ASSERT(!is_up());
  keys_.replace_files({});
}

void Host::fail_host_check(membership::Image::Kind kind) {
  STARLING_ASSERT(!is_up());
  store::MemoryStore store{disk_};
  app::renew_identity_of_copy(store, kind).value();
}

bool Host::is_blank() { return !app::read_identity(store::MemoryStore{disk_}).value().id; }

membership::Contact Host::enrol(const Host& first) {
  if (&first != this) keys_.share_secret(first.keys_);
  store::MemoryStore store{disk_};
  keys_.recall(store);
  id_ = keys_.present().id;
  return {id_, "n" + std::to_string(options_.index), address(), key()};
}

void Host::put_meta(ports::Meta meta, const core::Bytes& bytes) {
  store::MemoryStore store{disk_};
  ports::Batch batch;
  batch.meta.emplace_back(meta, bytes);
  store.write_blocking(batch).value();
  store.sync().value();
}

core::Bytes Host::meta(ports::Meta name) {
  return store::MemoryStore{disk_}.read_meta(name).value().value_or(core::Bytes{});
}

membership::Roster Host::roster() {
  return membership::Roster::decode(meta(ports::Meta::roster)).value_or(membership::Roster{});
}

void Host::kill() {
  const auto ended = std::move(process_);
  ++lives_;
  if (!ended) return;
  for (const auto& [link, end] : ended->satellite_links) end.on_ended(std::nullopt);
}

std::uint64_t Host::lose_power() {
  kill();
  const auto lost = disk_.crash();
  versions_.on_power_loss(disk_.written());
  return lost;
}

void Host::pause(core::Duration how_long) {
  if (is_up()) process_->asleep_until = timeline_.time() + how_long;
}

void Host::slow_down(bool slow) {
  is_slow_ = slow;
  disk_.set_faults({knobs_.misses_per_1000, slow ? 500 : knobs_.refusals_per_1000});
}

void Host::calm_down() {
  knobs_.misses_per_1000 = 0;
  knobs_.refusals_per_1000 = 0;
  knobs_.work_spread = std::min<core::Duration>(knobs_.work_spread, 10ms);
  server_error_ms_ = 0;
  step_clock(-skew_ms_);
  slow_down(false);
}

// ---- keys ---------------------------------------------------------------------------------------

bool Host::join(Host& member, std::uint64_t token) {
  STARLING_ASSERT(member.is_up());
  // As app::JoinService decides.
  const bool is_return = is_up() && member.cluster() == cluster();
  if (is_return && process_->node.is_linked_to(member.key()) && member.knows(*this)) return false;
  // As app::SecurePeers decides, on both sides.
  if (keys_.is_changing() || member.keys_.is_changing()) return false;
  auto [key, welcome] = keys_.join(member.keys_, member.node().roster(), token, wall());
  const auto& address = member.location();
  if (is_up()) {
    deliver(node::Welcomed{reply_to({}, 0), identity::id_of_key(key), key,
                           std::move(welcome.voucher), std::move(welcome.roster), address,
                           is_return, member.key(), true});
    return true;
  }
  // A clone of this directory has joined with the same key, and was expelled. The join is refused,
  // and the operator empties the directory.
  auto roster = membership::Roster::decode(welcome.roster).value();
  if (roster.membership_history().is_forgotten(identity::id_of_key(key))) {
    put_image(nullptr);
    return false;
  }
  store::MemoryStore store{disk_};
  node::Entry entry{.id = identity::id_of_key(key),
                    .key = key,
                    .voucher = welcome.voucher,
                    .roster = std::move(roster),
                    .inviter_key = member.key(),
                    .inviter_address = address};
  app::join_as(store, std::move(entry), {}).value();
  return true;
}

identity::ProvedKeys Host::accepted_keys(const Host& peer) const {
  return accepted_keys(peer.id(), peer.key(), peer.keys_.present().vouchers);
}

// As PeerLink::is_vouched_for does.
identity::ProvedKeys Host::accepted_keys(core::NodeId peer, const core::Bytes& key,
                                         core::BytesView vouchers) const {
  const auto& node = process_->node;
  const auto trust = node.trust_of(peer, key);
  if (trust == node::PeerTrust::member) return {.keys = {key}};
  if (trust == node::PeerTrust::forgotten) return {};
  const auto facts_of = [&](const identity::Voucher& voucher) {
    const auto signer = node.trust_of(voucher.signer, voucher.signer_key);
    const auto readmission = node.readmission_of(voucher.signer);
    return identity::VoucherFacts{.is_signer_member = signer == node::PeerTrust::member,
                                  .expulsions = app::expulsions_in(node.newest_roster()),
                                  .is_token_revoked = node.roster().tokens().is(
                                      voucher.token, membership::TokenState::revoked),
                                  .is_signer_listed = signer != node::PeerTrust::stranger,
                                  .is_signer_removed = signer == node::PeerTrust::forgotten,
                                  .has_return_key = readmission.has_key(),
                                  .is_return_key = readmission.accepts(voucher.signer_key)};
  };
  const identity::Bearer bearer{.id = peer, .is_listed = trust != node::PeerTrust::stranger};
  return identity::follow_vouchers(vouchers, key, bearer, facts_of);
}

// As PeerLink::has_lost_trust does. The daemon's node handles each event immediately, so its
// transport never judges by a roster that a waiting event will change.
bool Host::drop_if_unvouched(core::NodeId peer) {
  const auto hello = process_->vouched.find(peer);
  if (hello == process_->vouched.end()) return false;
  const auto& [key, vouchers] = hello->second;
  if (process_->node.trust_of(peer, key) != node::PeerTrust::stranger) {
    process_->vouched.erase(hello);
    return false;
  }
  if (!accepted_keys(peer, key, vouchers).keys.empty()) return false;
  around_.on_drop_link(options_.index, peer, "its voucher is no longer valid");
  return true;
}

void Host::change_key(node::ClientId client, std::uint64_t ticket) {
  if (keys_.is_changing()) return;
  const auto& next = keys_.begin_change();
  auto asker = reply_to(client, ticket);
  asker.answer = [this, answer = asker.answer](node::LocalReply reply) {
    if (!std::get<node::AdminResult>(reply).is_done) keys_.give_up_change();
    answer(std::move(reply));
  };
  deliver(node::KeyRotated{std::move(asker), next.key.hash(), next.vouchers});
}

node::ReplyTo Host::reply_to(node::ClientId client, std::uint64_t ticket) {
  return {client, [this, client, ticket](node::LocalReply reply) {
            around_.on_reply(options_.index, client, ticket, std::move(reply));
          }};
}

// ---- as transport/ does -------------------------------------------------------------------------

void Host::open_channel(const Host& peer, core::BytesView secret, bool has_dialled) {
  process_->channels.open(peer.id(), peer.key(), secret, has_dialled, timeline_.time());
  if (process_->node.trust_of(peer.id(), peer.key()) == node::PeerTrust::stranger)
    process_->vouched.insert_or_assign(peer.id(), Hello{peer.key(), peer.keys_.present().vouchers});
}

// A channel outlives its link, unless the peer was forgotten.
void Host::on_link_closed(core::NodeId peer) {
  if (!is_up()) return;
  if (process_->node.trust_of(peer, {}) == node::PeerTrust::forgotten) close_channel(peer);
}

void Host::close_channel(core::NodeId peer) {
  if (core::holds(core::Guard::forgotten_unheard)) process_->channels.close(peer);
}

core::Result<std::optional<core::Bytes>> Host::pack(const node::SendDatagram& effect) {
  const auto bytes = wire::encode_sealed_datagram(effect.datagram, effect.peer);
  if (!bytes) return std::unexpected(bytes.error());
  return process_->channels.seal(effect.peer, *bytes);
}

core::Result<std::optional<node::Datagram>> Host::unpack(core::BytesView bytes) {
  const auto opened = process_->channels.unseal(bytes, timeline_.time());
  if (!opened) return std::nullopt;
  auto datagram = wire::decode_sealed_datagram(opened->plain, opened->sender, id_);
  if (!datagram) return std::unexpected(datagram.error());
  return std::optional{*std::move(datagram)};
}

// As LinkPool::send does. The network then carries the frames of a bundle one by one.
void Host::send(core::NodeId peer, std::span<const node::Frame> frames) {
  while (!frames.empty()) {
    const auto bundle = transport::first_bundle(frames);
    frames = frames.subspan(bundle.size());
    sent_.push_back(codec_.encode(bundle, link_version, instant()));
    const auto parts = transport::split_bundle(*sent_.back()).value();
    STARLING_ASSERT(parts.size() == bundle.size());
    for (std::size_t at = 0; at < parts.size(); ++at) {
      around_.on_send(options_.index, peer, bundle[at], parts[at]);
    }
  }
}

core::Result<node::Frame> Host::decode(core::BytesView bytes) {
  node::Frame decoded{};
  const auto good =
      codec_.decode(bytes, link_version, [&](node::Frame& frame) { decoded = std::move(frame); });
  if (!good) return std::unexpected(good.error());
  return decoded;
}

// ---- satellites ---------------------------------------------------------------------------------

satellite::LinkId Host::open_satellite_link(const Host& upstream, node::SatelliteLinkUp event,
                                            SatelliteLinkEnd end) {
  ++last_satellite_link_.value;
  process_->satellite_links.emplace(last_satellite_link_, std::move(end));
  event.link = last_satellite_link_;
  event.process = upstream.run();
  deliver(std::move(event));
  return last_satellite_link_;
}

void Host::close_satellite_link(satellite::LinkId link) {
  if (is_up() && process_->satellite_links.erase(link) > 0) deliver(node::SatelliteLinkDown{link});
}

void Host::receive(satellite::LinkId link, satellite::Message message) {
  if (is_up() && process_->satellite_links.contains(link))
    deliver(node::SatelliteMessageReceived{link, std::move(message)});
}

void Host::perform(node::SendOnSatelliteLink&& effect) {
  const auto found = process_->satellite_links.find(effect.link);
  if (found != process_->satellite_links.end()) found->second.send(std::move(effect.message));
}

void Host::perform(node::DropSatelliteLink&& effect) {
  ++process_->satellite_links_dropped;
  if (const auto ended = process_->satellite_links.extract(effect.link))
    ended.mapped().on_ended(std::move(effect.reason));
}

// ---- the process --------------------------------------------------------------------------------

bool Host::knows(const Host& peer) const { return !accepted_keys(peer).keys.empty(); }

// As transport/peer_link.cc does.
node::Verdict Host::judge(const Host& peer) {
  const auto& theirs = peer.keys_.present();
  return process_->greetings.judge({.id = peer.id(),
                                    .run = peer.run(),
                                    .trust = process_->node.trust_of(peer.id(), theirs.key.hash()),
                                    .is_vouched_for = knows(peer),
                                    .alive_after = timeline_.time(),
                                    .readmission = process_->node.readmission_of(peer.id())},
                                   timeline_.time());
}

node::Verdict Host::judge_stranger(core::NodeId id, std::uint64_t run) {
  constexpr core::BytesView key = "a key that no roster has";
  return process_->greetings.judge({.id = id,
                                    .run = run,
                                    .trust = process_->node.trust_of(id, key),
                                    .alive_after = timeline_.time()},
                                   timeline_.time());
}

void Host::deliver(node::Event event) {
  if (!is_up()) return;
  process_->inbox.push_back(std::move(event));
  arrange_turn();
}

// Events that arrive within a few microseconds are handled in one turn.
void Host::arrange_turn() {
  if (std::exchange(process_->has_turn_arranged, true)) return;
  const auto at =
      std::max(timeline_.time() + core::Duration{static_cast<std::int64_t>(prng_.below(200'000))},
               process_->asleep_until);
  timeline_.at(at, [this, life = lives_] {
    if (is_up() && life == lives_) take_turn();
  });
}

void Host::take_turn() {
  // In a large scene the node has left the processor's cache since its last turn.
  constexpr std::size_t cache_line_bytes = 64;
  for (std::size_t at = 0; at < sizeof(Process); at += cache_line_bytes) {
    __builtin_prefetch(reinterpret_cast<const char*>(process_.get()) + at);
  }
  process_->has_turn_arranged = false;
  if (timeline_.time() < process_->asleep_until) return arrange_turn();
  for (auto& event : std::exchange(process_->inbox, {})) {
    if (const auto* const up = std::get_if<node::LinkUp>(&event)) drop_if_unvouched(up->peer);
    const auto* const received = std::get_if<node::FrameReceived>(&event);
    if (received != nullptr && drop_if_unvouched(received->peer)) continue;
    around_.on_event(options_.index, event);
    auto* const call = std::get_if<node::LocalCall>(&event);
    call != nullptr ? run(*call) : process_->node.handle(std::move(event), now());
  }
  for (;;) {
    auto effects = process_->node.end_turn(now());
    if (effects.empty()) break;
    perform_all(std::move(effects));
  }
  check_invariants();
  arm_timer();
}

// A check visits every member. From 16 members on, turns are skipped to keep the cost per turn
// flat.
void Host::check_invariants() {
  constexpr std::size_t members_per_turn = 8;
  if (--process_->turns_until_check > 0) return;
  const auto& node = process_->node;
  node.check_invariants();
  process_->turns_until_check = std::max<std::size_t>(1, node.roster().size() / members_per_turn);
}

// As a connection does it: the answer of a call that has run waits here.
void Host::run(node::LocalCall& call) {
  if (process_->node.is_loading())
    return call.reply_to.answer(node::Refused{node::Refusal::first_sync});
  if (knobs_.pairs.is_on && call.ack == node::Ack::durable) ask_for_second_host(call);
  call.before_waiting = [](node::LocalCall&, bool) {};
  call.accepts_ran = true;
  call.reply_to.answer = [this, answer = call.reply_to.answer,
                          asked = call.ack](node::LocalReply heard) {
    const auto* const ran = std::get_if<node::Ran>(&heard);
    if (ran == nullptr) return answer(std::move(heard));
    node::Reply reply{answer, node::Answer{*ran}};
    if (ran->turn == 0) return perform(std::move(reply));
    const auto ack = ran->written == core::Hlc{} ? node::Ack::fast : asked;
    process_->answers[ack].emplace_back(ran->turn, std::move(reply));
  };
  if (auto ran = process_->node.run(call, now())) call.reply_to.answer(*std::move(ran));
}

// An unconfirmed write must be durable, too. So its client hears an answer, and demands that.
void Host::ask_for_second_host(node::LocalCall& call) {
  call.ack =
      knobs_.pairs.has_sites && prng_.chance(1, 2) ? node::Ack::two_sites : node::Ack::two_hosts;
  call.reply_to.answer = [this, ack = call.ack,
                          tell = call.reply_to.answer](node::LocalReply reply) {
    const auto* const answer = std::get_if<node::Answer>(&reply);
    if (answer != nullptr && answer->written != core::Hlc{})
      around_.on_confirmed(index(), ack, answer->written);
    const auto* const refused = std::get_if<node::Refused>(&reply);
    if (refused != nullptr && refused->why == node::Refusal::unconfirmed) reply = node::Answer{};
    tell(std::move(reply));
  };
}

void Host::perform(node::AnswersDue&& effect) {
  auto& waiting = process_->answers[effect.ack];
  for (; !waiting.empty() && waiting.front().first <= effect.turn; waiting.pop_front()) {
    if (effect.is_unconfirmed && waiting.front().first == effect.turn) {
      waiting.front().second.reply = node::Refused{node::Refusal::unconfirmed};
    }
    perform(std::move(waiting.front().second));
  }
}

void Host::arm_timer() {
  const auto deadline = process_->node.next_deadline();
  if (std::exchange(process_->timer_at, deadline) == deadline) return;
  const auto timer = ++process_->timer;
  if (!deadline) return;
  timeline_.at(*deadline - skipped_, [this, life = lives_, timer] {
    if (!is_up() || life != lives_ || timer != process_->timer) return;
    process_->timer_at.reset();
    deliver(node::TimePassed{});
  });
}

std::optional<node::Status> Host::status(node::Node::Members members) {
  if (!is_up()) return std::nullopt;
  return process_->node.status(now(), members);
}

// ---- performing ---------------------------------------------------------------------------------

// As app::Driver does.
void Host::perform_all(node::Effects effects) {
  const auto receiver_at = [&](std::size_t at) -> std::optional<core::NodeId> {
    const auto* sent = at < effects.size() ? std::get_if<node::SendFrame>(&effects[at]) : nullptr;
    return sent != nullptr ? std::optional{sent->peer} : std::nullopt;
  };
  for (std::size_t at = 0; at < effects.size(); ++at) {
    const auto peer = receiver_at(at);
    std::visit([this](auto&& one) { this->perform(std::move(one)); }, std::move(effects[at]));
    if (!peer || peer == receiver_at(at + 1)) continue;
    send(*peer, frames_);
    frames_.clear();
  }
  sent_.clear();
}

void Host::perform(node::WriteBatch&& effect) {
  testing::check_key_metadata(effect.changes);
  around_.on_batch(options_.index, effect.changes);
  if (has_space_for(effect.changes) &&
      process_->store.write(effect.changes).value() == ports::WriteOutcome::written) {
    outdated_bytes_ += effect.changes.bytes;
    log_versions(effect.changes);
    process_->node.handle(node::Written{effect.batch}, now());
    return;
  }
  on_worker([this, effect = std::move(effect)]() mutable { write_blocking(std::move(effect)); });
}

void Host::log_versions(const ports::Batch& changes) {
  if (!knobs_.history.is_on) return;
  for (const auto& [meta, bytes] : changes.meta) {
    if (meta == ports::Meta::history) follow_ledger(bytes);
  }
  versions_.on_batch(disk_.written(), changes, node_time());
}

void Host::follow_ledger(core::BytesView ledger) {
  const auto decoded = history::Ledger::decode(ledger);
  versions_.on_ledger(decoded);
  const auto at = decoded.void_up_to;
  if (at != versions_.begun_again_at()) versions_.begin_again(disk_.written(), at, everything());
}

// ---- the disk -----------------------------------------------------------------------------------

void Host::set_disk_size(std::optional<std::uint64_t> bytes) {
  if (!disk_size_) outdated_bytes_ = 0;  // Nobody has counted the merges since.
  disk_size_ = bytes;
  if (!disk_size_) is_out_of_space_ = false;
  ++measurings_;
  measure_disk();
}

std::uint64_t Host::disk_size_for(std::uint64_t bytes) {
  // Without large values it must not be full.
  return std::max(bytes + disk_needs_bytes * 11 / 10, disk_needs_bytes * 5 / 2);
}

// A disk stays full until a quarter more than the reserve is free. The rest is for the node's own
// notes and the tree.
bool Host::can_hold(std::uint64_t record_bytes) const {
  return !disk_size_ || record_bytes + disk_needs_bytes * 7 / 4 <= *disk_size_;
}

bool Host::has_space_for(const ports::Batch& changes) const {
  return !disk_size_ || bytes_used() + changes.bytes <= *disk_size_;
}

// As the store does: it deletes the ballast, and waits for free space.
void Host::write_blocking(node::WriteBatch&& effect) {
  is_out_of_space_ = !has_space_for(effect.changes);
  if (is_out_of_space_ && bytes_used() + effect.changes.bytes > *disk_size_ + ballast_bytes) {
    return on_worker(
        [this, effect = std::move(effect)]() mutable { write_blocking(std::move(effect)); });
  }
  outdated_bytes_ += effect.changes.bytes;
  STARLING_ASSERT(process_->store.write_blocking(effect.changes).has_value());
  log_versions(effect.changes);
  deliver(node::Written{effect.batch});
}

// As Assembly::probe_store does.
void Host::measure_disk() {
  const auto total = disk_size_.value_or(1'000 * disk_needs_bytes);
  // The store itself merges what it has written, but not while space is short.
  const bool is_low_on_space = is_up() && process_->node.disk().is_low_on_space();
  if (!is_low_on_space) outdated_bytes_ /= 2;
  deliver(replica::DiskMeasured{.free_bytes = total - std::min(total, bytes_used()),
                                .total_bytes = 1'000 * disk_needs_bytes,
                                .is_out_of_space = is_out_of_space_,
                                .needed_bytes = disk_needs_bytes,
                                .times_freed = times_freed_});
  if (!disk_size_ && !is_low_on_space) return;
  if (is_low_on_space) free_space();
  timeline_.after(is_low_on_space ? low_disk_interval : disk_interval,
                  [this, series = measurings_] {
                    if (series == measurings_) measure_disk();
                  });
}

void Host::free_space() {
  if (is_freeing_ || timeline_.time() < space_rests_until_) return;
  is_freeing_ = true;
  timeline_.after(knobs_.work_spread, [this, began = timeline_.time()] {
    is_freeing_ = false;
    is_out_of_space_ = false;
    outdated_bytes_ = 0;
    ++times_freed_;
    space_rests_until_ = timeline_.time() + std::max(timeline_.time() - began, free_space_pause);
  });
}

// ---- more effects -------------------------------------------------------------------------------

void Host::perform(node::SyncStore&& effect) {
  // Batches written during the sync are not covered by it.
  on_worker([this, sync = effect.sync, covered = disk_.written()] {
    if (covered > disk_.synced()) disk_.mark_synced(covered);
    around_.on_synced(options_.index);
    deliver(node::Synced{sync});
  });
}

void Host::perform(node::FetchRecords&& effect) {
  on_worker([this, effect = std::move(effect)]() mutable {
    constexpr std::size_t bytes_max = 2'000;  // Less than in the daemon, so that it is reached.
    auto found = store::fetch_many(process_->store, effect.keys, effect.want, bytes_max);
    deliver(replica::answer_to(std::move(effect), std::move(found)).value());
  });
}

void Host::perform(node::DropLink&& effect) {
  if (effect.is_forgotten) close_channel(effect.peer);
  around_.on_drop_link(options_.index, effect.peer, effect.reason);
}

void Host::on_worker(Timeline::Action job) {
  auto longest = knobs_.work_spread * (is_slow_ ? 20 : 1);
  if (prng_.chance(1, 50)) longest *= 5;
  const auto takes = 50us + core::Duration{static_cast<std::int64_t>(
                                prng_.below(static_cast<std::uint64_t>(longest.count()) + 1))};
  timeline_.after(takes, [this, life = lives_, job = std::move(job)]() mutable {
    if (is_up() && life == lives_) job();
  });
}

bool Host::is_in_step() const {
  return is_up() && std::ranges::none_of(process_->inbox, [](const node::Event& event) {
           return std::holds_alternative<node::Written>(event);
         });
}

ports::Listing Host::everything() {
  const store::MemoryStore store{disk_};
  constexpr auto all = std::numeric_limits<std::size_t>::max();
  return store.snapshot()->list(core::all_keys(), {ports::Want::values, all, all}).value();
}

ports::Listing Host::derived() {
  const store::MemoryStore store{disk_};
  constexpr auto all = std::numeric_limits<std::size_t>::max();
  const auto list = [&](core::BytesView prefix) {
    const core::Range range{core::Bytes{prefix}, core::Bytes{prefix} + '\xFF'};
    return store.snapshot()->list(range, {ports::Want::values, all, all}).value();
  };
  auto listing = list(core::metadata_prefix);
  std::ranges::move(list(core::index_prefix).records, std::back_inserter(listing.records));
  return listing;
}

ports::KeptListing Host::rescued() {
  const store::MemoryStore store{disk_};
  constexpr auto all = std::numeric_limits<std::size_t>::max();
  return store.snapshot()
      ->list_kept(ports::KeptList::rescue, core::all_keys(), {ports::Want::values, all, all})
      .value();
}

ports::KeptListing Host::journal() {
  const store::MemoryStore store{disk_};
  constexpr auto all = std::numeric_limits<std::size_t>::max();
  return store.snapshot()
      ->list_kept(ports::KeptList::conflicts, {}, {ports::Want::heads, all, all})
      .value();
}

ports::HistoryUsage Host::history_usage() { return store::MemoryStore{disk_}.history_usage(); }

void Host::set_history_bytes_max(std::uint64_t bytes) { disk_.set_history_bytes(bytes); }

std::vector<ports::Row> Host::rows_of(core::BytesView key) {
  const store::MemoryStore store{disk_};
  constexpr auto all = std::numeric_limits<std::size_t>::max();
  return store.snapshot()
      ->list_rows(core::range_beginning(core::Bytes{key}), {}, {ports::Want::heads, all, all})
      .value()
      .rows;
}

std::set<std::pair<core::Bytes, core::Stamp>> Host::set_aside() {
  std::set<std::pair<core::Bytes, core::Stamp>> all;
  for (const auto& listed : rescued().records) {
    all.insert({core::Bytes{core::key_for_users(listed.key)}, listed.record.head.stamp});
  }
  const auto lost = journal();
  for (const auto& [key, loser, winner, found, bytes, mark] : lost.records) {
    // It has lost to no other write.
    if (winner.head == loser.head) all.insert({key, loser.head.stamp});
  }
  return all;
}

}
