#include "sim/satellite.h"

#include <algorithm>
#include <chrono>
#include <format>
#include <utility>

#include "wire/satellite_codec.h"

namespace starling::sim {
namespace {

using namespace std::chrono_literals;

Reporter with_name(const std::string& name, const Reporter& reporter) {
  return {.violated =
              [=](Violation violation) {
                violation.detail = std::format("{}: {}", name, violation.detail);
                reporter.violated(std::move(violation));
              },
          .tell = [=](const std::string& text) { reporter.tell(name + ": " + text); },
          .has_story = reporter.has_story};
}

}

Satellite::Satellite(Options options, Timeline& timeline, const Reporter& reporter, core::Prng prng)
    : options_{std::move(options)},
      timeline_{timeline},
      reporter_{with_name(options_.name, reporter)},
      prng_{prng},
      host_{{.name = options_.name}, options_.knobs, timeline, *this, prng.fork("host")},
      scopes_(options_.upstreams.size()) {
  set_prefixes(options_.scope.read);
}

// ---- life ---------------------------------------------------------------------------------------

void Satellite::enrol(const Host& member) {
  host_.put_image(nullptr);
  host_.become_satellite_of(member);
  ++enrolments_;
  book_.on_rolled_back();
}

void Satellite::start() {
  if (host_.is_up()) return;
  ++starts_;
  host_.start();
  host_.deliver(node::Combine{options_.rules, ~std::uint64_t{0}});
  book_.on_started();
  dial_later(0s);
}

void Satellite::lose_power() {
  if (host_.lose_power() > 0) book_.on_rolled_back();
}

void Satellite::put_image(const Host::Image& image) {
  host_.put_image(&image);
  book_.on_rolled_back();
}

void Satellite::on_restart_process(std::size_t, const std::string& reason) {
  reporter_.tell("restarts: " + reason);
  // Not within the host's own turn.
  timeline_.after(0s, [this] {
    if (!host_.is_up()) return;
    kill();
    start();
  });
}

void Satellite::on_notice(std::size_t, const core::Notice& notice) {
  reporter_.tell(std::format("{}: {}", notice.topic, notice.text));
  if (notice.topic == "miscount")
    reporter_.violated({Invariant::directory_follows_records, notice.text});
}

bool Satellite::is_in_sync() const {
  if (!host_.is_up()) return false;
  const auto present = status();
  return present.state == satellite::MirrorStatus::State::in_sync && *present.scope == scope();
}

// ---- the scope ----------------------------------------------------------------------------------

void Satellite::set_prefixes(std::vector<core::Bytes> prefixes, core::Duration lag) {
  auto& read = options_.scope.read;
  read.clear();
  std::ranges::sort(prefixes);
  for (auto& prefix : prefixes) {
    if (read.empty() || !prefix.starts_with(read.back())) read.push_back(std::move(prefix));
  }
  ++options_.scope.version.value;
  for (std::size_t upstream = 0; upstream < scopes_.size(); ++upstream) {
    if (upstream == 0 || lag == 0s) {
      tell_scope(upstream);
    } else {
      timeline_.after(lag, [this, upstream] { tell_scope(upstream); });
    }
  }
}

void Satellite::tell_scope(std::size_t upstream) {
  scopes_[upstream] = std::make_shared<const satellite::Scope>(options_.scope);
  if (link_ && &link_->upstream() == options_.upstreams[upstream]) link_->cut();
}

// ---- the link -----------------------------------------------------------------------------------

void Satellite::set_online(bool is_online) {
  is_online_ = is_online;
  if (!is_online) cut_link();
}

void Satellite::cut_link() {
  if (link_) link_->cut();
}

void Satellite::lose_uploads(bool loses) {
  options_.line.loses_uploads = loses;
  if (!loses && link_ && link_->has_lost_upload()) link_->cut();
}

void Satellite::dial_later(core::Duration pause) {
  if (std::exchange(is_dialling_, true)) return;
  // A handshake takes about three round trips.
  timeline_.after(pause + 6 * options_.line.delay, [this] { dial(); });
}

void Satellite::dial() {
  is_dialling_ = false;
  if (!host_.is_up()) return;
  const auto number = next_upstream_++ % scopes_.size();
  auto& upstream = *options_.upstreams[number];
  if (!is_online_ || !upstream.is_up() || upstream.cluster() != host_.cluster())
    return dial_later(500ms);

  reporter_.tell(std::format("links to host {}", upstream.index()));
  link_ = std::make_shared<SatelliteLink>(timeline_, options_.line, reporter_,
                                          core::Prng{prng_.next()}, upstream, scopes_[number]);
  const satellite::Sender sender{.name = options_.name, .is_name_reused = enrolments_ > 1};
  const auto id = host_.open_satellite_link(
      upstream,
      {.link = {},
       .scope = scopes_[number],
       .sender = sender,
       .has_other_upstreams = scopes_.size() > 1},
      {.send =
           [this](const satellite::Message& message) {
             const auto& request = std::get<satellite::Request>(message);
             if (std::holds_alternative<satellite::Resume>(request))
               resumed_at_.insert(link_->upstream().id());
             link_->send(wire::encode_satellite_request(request));
           },
       .on_ended = [this](const auto& reason) { on_link_ended(reason); }});
  link_->open(sender, {.on_reply = [this, id](auto reply) { host_.receive(id, std::move(reply)); },
                       .on_down = [this, id](const auto& reason) { on_link_down(id, reason); }});
}

// The satellite's own node has dropped the link, or its process has ended.
void Satellite::on_link_ended(const std::optional<std::string>& reason) {
  std::exchange(link_, nullptr)->close();
  if (!reason) return;
  reporter_.tell("drops its link: " + *reason);
  if (status().problem == satellite::LinkProblem::protocol)
    reporter_.violated({Invariant::protocol, "it drops its link: " + *reason});
  dial_later(1s);
}

void Satellite::on_link_down(satellite::LinkId id, const std::optional<std::string>& reason) {
  reporter_.tell("its link is down");
  if (reason) reporter_.violated({Invariant::protocol, "its upstream drops it: " + *reason});
  link_.reset();
  host_.close_satellite_link(id);
  dial_later(0s);
}

}
