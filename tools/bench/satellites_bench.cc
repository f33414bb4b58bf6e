// Many satellites in one process, for satellites.py. Each is a real node with a key and a TLS link
// of its own, but keeps its store in memory.
//
//   starling_bench_satellites COUNT < INVITATION
//
// Whenever something has changed, it prints how many are in sync, and how many have the newest
// value of the key "price:probe", followed by that value.

#include <fmt/core.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <deque>
#include <iostream>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "node/node.h"
#include "store/fetch_many.h"
#include "support/memory_store.h"
#include "transport/upstream_link.h"

namespace starling {
namespace {

using namespace std::chrono_literals;

class Satellite {
 public:
  Satellite(net::EventLoop& loop, net::WorkerPool& workers,
            const identity::SatelliteInvitation& invitation, std::uint64_t number)
      : loop_{loop}, workers_{workers}, number_{number} {
    enrolment_.emplace(
        loop, workers, *tls_, options(invitation, invitation.addresses()), prng_,
        transport::UpstreamLink::Callbacks{
            [this](const auto& answer, const auto&) { start(answer); }, [](const auto&) {}, {}});
  }

  bool is_in_sync() const {
    return node_ && node_->mirror()->status().state == satellite::MirrorStatus::State::in_sync;
  }
  core::Bytes probe() const {
    return store_.fetch(core::encode_key("price:probe"), ports::Want::values)->record.value;
  }

 private:
  transport::UpstreamLinkOptions options(
      decltype(transport::UpstreamLinkOptions::credential) credential,
      std::vector<std::string> addresses) const {
    transport::UpstreamLinkOptions options{
        std::move(credential), std::move(addresses), {.digest_version = merkle::digest_version}};
    options.hello.run = number_;
    options.hello.wanted_name = fmt::format("s{}", number_);
    // A member limits the handshakes of each address.
    const auto own_address = fmt::format("127.1.{}.{}:0", number_ / 250, 1 + number_ % 250);
    options.dial.from = net::SocketAddress::parse(own_address).value();
    return options;
  }

  void start(const wire::SatelliteAnswer& enrolled) {
    node::NodeOptions settings;
    settings.id = {number_};
    settings.name = enrolled.grant.name;
    settings.address = "unused:1";
    settings.cluster_secret = "unused";
    settings.is_satellite = true;
    settings.digest_key = enrolled.digest_key;
    node_ = std::make_unique<node::Node>(settings, node::Persisted{}, store_, prng_);
    node_->start(loop_.now());
    const transport::SatelliteSecrets secrets{enrolled.secret, enrolled.digest_key};
    link_.emplace(loop_, workers_, *tls_, options(secrets, enrolled.grant.addresses), prng_,
                  transport::UpstreamLink::Callbacks{
                      [](const auto&, const auto&) {}, [](const auto&) {},
                      [this](node::Event event) { deliver(std::move(event)); }});
    turn_.request();
  }

  void deliver(node::Event event) {
    node_->handle(std::move(event), loop_.now());
    turn_.request();
  }

  void end_turn() {
    for (auto effects = node_->end_turn(loop_.now()); !effects.empty();
         effects = node_->end_turn(loop_.now())) {
      for (auto& effect : effects) std::visit([this](auto& one) { perform(one); }, effect);
    }
    if (const auto deadline = node_->next_deadline()) timer_.arm(*deadline);
  }

  void answer(node::Event event) { node_->handle(std::move(event), loop_.now()); }
  void perform(node::SendOnSatelliteLink& effect) {
    link_->send(effect.link, std::get<satellite::Request>(effect.message));
  }
  void perform(node::DropSatelliteLink& effect) { link_->drop(effect.link, effect.reason); }
  void perform(node::WriteBatch& effect) {
    store_.write_blocking(effect.changes).value();
    answer(node::Written{effect.batch});
  }
  void perform(node::SyncStore& effect) {
    store_.sync().value();
    answer(node::Synced{effect.sync});
  }
  void perform(node::FetchRecords& effect) {
    auto found = store::fetch_many(store_, effect.keys, effect.want);
    answer(replica::answer_to(std::move(effect), std::move(found)).value());
  }
  void perform(auto& effect) {
    if constexpr (requires { effect.read(*store_.snapshot()); }) {
      auto found = effect.read(*store_.snapshot());
      answer(replica::answer_to(std::move(effect), std::move(found)).value());
    }
  }

  net::EventLoop& loop_;
  net::WorkerPool& workers_;
  const std::uint64_t number_;
  const core::Prng prng_{number_};
  const std::unique_ptr<identity::Tls> tls_ =
      identity::Tls::make(identity::NodeKey::make().value()).value();
  store::Disk disk_{prng_};
  store::MemoryStore store_{disk_};
  std::unique_ptr<node::Node> node_;
  std::optional<transport::UpstreamLink> enrolment_;
  std::optional<transport::UpstreamLink> link_;
  net::AtTurnEnd turn_{loop_, [this] { end_turn(); }};
  net::Timer timer_{loop_, [this] { deliver(node::TimePassed{}); }};
};

std::string summary_of(const std::deque<Satellite>& satellites) {
  std::map<core::Bytes, std::size_t> probes;
  for (const auto& one : satellites) ++probes[one.probe()];
  return fmt::format("{} {} {}", std::ranges::count_if(satellites, &Satellite::is_in_sync),
                     probes.rbegin()->second, probes.rbegin()->first);
}

void run(std::uint64_t count, const identity::SatelliteInvitation& invitation) {
  net::EventLoop loop;
  net::WorkerPool workers{loop, {.threads = 1, .jobs_max = 4 * count}};
  std::deque<Satellite> satellites;
  for (std::uint64_t number = 1; number <= count; ++number)
    satellites.emplace_back(loop, workers, invitation, number);
  std::string shown;
  std::optional<net::Timer> report;
  report.emplace(loop, [&] {
    if (auto summary = summary_of(satellites); std::exchange(shown, summary) != summary)
      std::cout << summary << std::endl;
    report->arm(loop.now().instant + 50ms);
  });
  report->arm(loop.now().instant);
  loop.run();
}

}
}

int main(int count, char** arguments) {
  if (count != 2) {
    std::puts("satellites.py starts this program");
    return 0;
  }
  std::string line;
  std::getline(std::cin, line);
  starling::run(std::stoull(arguments[1]),
                starling::identity::SatelliteInvitation::parse(line).value());
}
