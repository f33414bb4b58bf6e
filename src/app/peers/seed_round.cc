#include "app/peers/seed_round.h"

#include <algorithm>
#include <utility>

#include "app/limits.h"
#include "config/values.h"
#include "core/little_endian.h"
#include "node/api/options.h"

namespace starling::app {
namespace {

using membership::SeedAnswer;
using membership::SeedReport;

// A report is a list: these numbers, the node's name, and the names of the founders.
enum ReportField : std::size_t {
  stage_field,
  run_field,
  id_field,
  cluster_field,
  counts_asker_field,
  removal_field,  // The reason plus one; zero: none.
  needs_source_field,
  name_field,
};

SeedAnswer answer_of_failure(const std::string& address, const core::Error& error) {
  using enum SeedAnswer::Kind;
  if (error.code == core::Errc::unavailable) return {address, unreachable, {}, "no response"};
  if (error.code == core::Errc::io) return {address, inconclusive, {}, "the connection was lost"};
  return {address, refused, {}, error.detail};
}

}

core::Bytes encode_report(const SeedReport& report) {
  std::vector<core::Bytes> fields{
      core::little_endian(std::to_underlying(report.stage)),
      core::little_endian(report.run),
      core::little_endian(report.id.value),
      core::little_endian(report.cluster.value),
      core::little_endian(report.counts_asker),
      core::little_endian(report.removal ? std::to_underlying(*report.removal) + 1U : 0U) +
          static_cast<char>(report.way_back),  // Release 0.4 reads only the first eight bytes.
      core::little_endian(report.needs_source),
      report.name};
  fields.insert(fields.end(), report.founders.begin(), report.founders.end());
  return node::encode_meta_list(fields);
}

core::Result<SeedReport> decode_report(core::BytesView bytes) {
  const auto fields = node::decode_meta_list(bytes);
  const auto number = [&](ReportField field) { return core::from_little_endian(fields[field]); };
  if (fields.size() <= name_field || fields.size() > name_field + 1 + membership::founders_max ||
      !std::all_of(fields.begin() + name_field, fields.end(), config::is_name) ||
      number(stage_field) > std::to_underlying(SeedReport::Stage::open) ||
      number(removal_field) > std::to_underlying(stability::RemovalReason::expelled) + 1U) {
    return core::fail(core::Errc::malformed, "its report is malformed");
  }
  SeedReport report{.stage = static_cast<SeedReport::Stage>(number(stage_field)),
                    .run = number(run_field),
                    .name = fields[name_field],
                    .founders = {fields.begin() + name_field + 1, fields.end()},
                    .id = {number(id_field)},
                    .cluster = {number(cluster_field)},
                    .counts_asker = number(counts_asker_field) != 0,
                    .needs_source = number(needs_source_field) != 0};
  if (fields[removal_field].size() > sizeof(std::uint64_t))
    report.way_back = static_cast<SeedReport::WayBack>(fields[removal_field].back());
  if (const auto removal = number(removal_field); removal != 0)
    report.removal = static_cast<stability::RemovalReason>(removal - 1);
  return report;
}

SeedRound::SeedRound(net::EventLoop& loop, SecurePeers& peers, Options options, core::Prng prng,
                     std::function<void(const Answers&)> done)
    : loop_{loop},
      peers_{peers},
      options_{std::move(options)},
      prng_{prng},
      done_{std::move(done)} {
  for (const auto& seed : options_.seeds) {
    if (options_.skipped.contains(seed)) continue;
    if (net::SocketAddress::parse(seed)) {
      resolved_.insert(seed);
    } else if (const auto name = net::parse_host_port(seed)) {
      lookups_[seed] = std::make_unique<net::NameLookup>(
          loop_, *name, [this, &seed](auto resolved) { on_resolved(seed, resolved); });
    }
  }
  next_step_.arm(loop_.now().instant);
}

bool SeedRound::suspects_stale_dns() const {
  return has_dns_answer_ && std::ranges::any_of(answers_, [](const auto& answer) {
           return answer.kind != SeedAnswer::Kind::reported;
         });
}

void SeedRound::on_resolved(const std::string& seed, const net::NameLookup::Resolved& resolved) {
  // A proxy may know a name that this host cannot resolve, and may allow only names.
  const bool has_proxy = options_.proxy != nullptr && options_.proxy->applies_to(seed);
  if (has_proxy) resolved_.insert(seed);
  if (resolved || resolved.error().code == core::Errc::refused) has_dns_answer_ = true;
  if (resolved) {
    for (const auto& address : *resolved) resolved_.insert(address.to_text());
  } else {
    answers_.push_back({seed, SeedAnswer::Kind::inconclusive, {}, resolved.error().detail});
  }
  next_step_.arm(loop_.now().instant);
  lookups_.erase(seed);
}

void SeedRound::on_answer(const std::string& address,
                          const core::Result<SecurePeers::Probed>& answer) {
  const auto report = answer ? decode_report(answer->report) : std::unexpected(answer.error());
  if (report || report.error().code != core::Errc::unavailable) connected_.insert(address);
  if (!report) {
    answers_.push_back(answer_of_failure(address, report.error()));
  } else if (report->run != options_.self.run) {
    answers_.push_back({.address = address, .report = *report, .is_signed = answer->is_signed});
  }
  next_step_.arm(loop_.now().instant);
  probes_.erase(address);
}

void SeedRound::advance() {
  if (!lookups_.empty()) return;
  for (const auto& address : options_.skipped) resolved_.erase(address);
  if (!resolved_.empty()) {
    unasked_ =
        prng_.sample(std::vector(resolved_.begin(), resolved_.end()), options_.addresses_max);
    resolved_.clear();
  }
  for (; !unasked_.empty() && probes_.size() < limits::seed_probes_max; unasked_.pop_back()) {
    const auto& address = unasked_.back();
    probes_[address] = peers_.probe(address, options_.self, prng_,
                                    [this, address](auto answer) { on_answer(address, answer); });
  }
  if (probes_.empty()) std::exchange(done_, nullptr)(prng_.sample(answers_, answers_.size()));
}

}
