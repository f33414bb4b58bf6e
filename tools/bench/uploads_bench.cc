// Many satellites that upload, in one process, for uploads.py. Each has a key and a TLS link of its
// own, and sends what node::Uploader would. They have no stores, so that millions of rows cost only
// the office memory and processor time.
//
//   starling_bench_uploads FIRST_NUMBER COUNT
//
// It reads an invitation, and then one command for all satellites from each line:
//
//   load PAGES   uploads that many thousand rows: hashes of 99 fields
//   compare      compares them, page by page
//   order        makes one order a second, and uploads it as soon as the last upload is answered
//   sell         the same, and each upload also has a changed field
//   flood        sends the costliest uploads and comparisons without a pause
//   rest         ends the last three
//
// Twenty times a second, it prints a Report.

#include <fcntl.h>
#include <fmt/core.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdio>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/key.h"
#include "merkle/hash.h"
#include "satellite/limits.h"
#include "satellite/rows.h"
#include "transport/upstream_link.h"

namespace starling {
namespace {

using namespace std::chrono_literals;
using satellite::KeyRows;
using satellite::limits::upload_entries_max;

constexpr std::size_t fields_per_hash = 99;  // With its own row, a hash has 100.
constexpr std::size_t hashes_per_page = 10;
constexpr std::size_t hashes_per_upload = 2;
constexpr std::size_t flooded_keys = 2 * satellite::limits::page_rows;  // The most of one listing.

enum class Mode : std::uint8_t { rest, order, sell, flood };

// What has happened since the last one was printed.
struct Report {
  std::size_t uploads = 0;
  std::size_t checks = 0;
  std::size_t errors = 0;  // Lost links, refusals, and pages that should have been equal.
  std::string delays{};    // Microseconds from making each order until the office has confirmed it.
};

class Satellite {
 public:
  Satellite(net::EventLoop& loop, net::WorkerPool& workers, Report& report,
            const identity::SatelliteInvitation& invitation, std::uint64_t number)
      : loop_{loop}, workers_{workers}, report_{report}, number_{number} {
    enrolment_.emplace(
        loop, workers, *tls_, options(invitation, invitation.addresses()), prng_,
        transport::UpstreamLink::Callbacks{
            [this](const auto& answer, const auto&) { connect(answer); }, [](const auto&) {}, {}});
  }

  void obey(const std::string& command) {
    if (command.starts_with("load ")) {
      hashes_ = std::stoull(command.substr(5)) * hashes_per_page;
      compared_ = hashes_;
    } else if (command == "compare") {
      compared_ = 0;
    } else {
      mode_ = command == "order"   ? Mode::order
              : command == "sell"  ? Mode::sell
              : command == "flood" ? Mode::flood
                                   : Mode::rest;
      // The orders of different satellites are spread over the second.
      next_order_at_ = loop_.now().instant + std::chrono::microseconds{prng_.next() % 1'000'000};
      till_.arm(next_order_at_);
    }
    advance();
  }

  bool is_busy() const { return is_uploading_ || is_checking_ || !orders_.empty(); }
  bool is_comparing() const { return compared_ < hashes_; }

 private:
  // ---- the link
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

  void connect(const wire::SatelliteAnswer& enrolled) {
    const transport::SatelliteSecrets secrets{enrolled.secret, enrolled.digest_key};
    link_.emplace(
        loop_, workers_, *tls_, options(secrets, enrolled.grant.addresses), prng_,
        transport::UpstreamLink::Callbacks{[](const auto&, const auto&) {}, [](const auto&) {},
                                           [this](node::Event event) { on_event(event); }});
  }

  void on_event(const node::Event& event) {
    if (const auto* const up = std::get_if<node::SatelliteLinkUp>(&event)) {
      id_ = up->link;
      link_->send(id_, satellite::Poll{});
      link_->send(id_, satellite::Resume{});
    } else if (const auto* const received = std::get_if<node::SatelliteMessageReceived>(&event)) {
      std::visit([this](const auto& body) { on_reply(body); },
                 std::get<satellite::Reply>(received->message).body);
      advance();
    } else {
      ++report_.errors;
      is_uploading_ = is_checking_ = true;
    }
  }

  void on_reply(const auto&) { ++report_.errors; }
  void on_reply(const satellite::Changed& changed) {
    link_->send(id_, satellite::Poll{.after = changed.position});
  }
  void on_reply(const satellite::Resumed&) { is_uploading_ = is_checking_ = false; }

  void on_reply(const satellite::Uploaded& uploaded) {
    is_uploading_ = false;
    ++report_.uploads;
    if (uploaded != satellite::Uploaded{}) ++report_.errors;
    for (; sent_orders_ > 0; --sent_orders_, orders_.pop_front())
      report_.delays += fmt::format(" {}", (loop_.now().instant - orders_.front()) / 1us);
  }

  void on_reply(const satellite::Checked& checked) {
    is_checking_ = false;
    ++report_.checks;
    if (!is_comparing()) return;
    compared_ += hashes_per_page;
    if (checked.differing != 0 || checked.end != key_of(compared_)) ++report_.errors;
  }

  // ---- requests
  void make_order() {
    if (mode_ != Mode::order && mode_ != Mode::sell) return;
    orders_.push_back(std::exchange(next_order_at_, next_order_at_ + 1s));
    till_.arm(next_order_at_);
    advance();
  }

  void advance() {
    if (auto upload = is_uploading_ ? std::nullopt : next_upload()) {
      is_uploading_ = true;
      upload->number = ++upload_number_;
      link_->send(id_, *std::move(upload));
    }
    if (is_checking_ || (!is_comparing() && mode_ != Mode::flood)) return;
    is_checking_ = true;
    link_->send(id_, is_comparing() ? next_page() : wrong_page());
  }

  std::optional<satellite::Upload> next_upload() {
    satellite::Upload upload;
    if (loaded_ < hashes_) {
      while (upload.keys.size() < hashes_per_upload) upload.keys.push_back(hash_at(loaded_++));
    } else if (mode_ == Mode::flood) {
      upload.streams = {entries(upload_entries_max)};
      while (upload.keys.size() < upload_entries_max) {
        const auto index =
            (upload_number_ * upload_entries_max + upload.keys.size()) % flooded_keys;
        upload.keys.push_back({.key = key_of(index),
                               .type = crdt::Type::string,
                               .value = std::to_string(upload_number_)});
      }
    } else if (!orders_.empty()) {
      sent_orders_ = std::min(orders_.size(), upload_entries_max);
      upload.streams = {entries(sent_orders_)};
      if (mode_ != Mode::sell) return upload;
      upload.keys.push_back({.key = core::encode_key(prefix() + "till"),
                             .type = crdt::Type::hash,
                             .size = 1,
                             .elements = {{"sold", std::to_string(last_entry_)}}});
    } else {
      return std::nullopt;
    }
    return upload;
  }

  // Orders of 100 bytes.
  satellite::StreamEntries entries(std::size_t count) {
    satellite::StreamEntries part{.last_ordinal = last_entry_ + count};
    while (part.entries.size() < count) {
      const std::array<core::Bytes, 2> fields{
          "json", fmt::format("{:.<50}{:.<50}", prng_.next(), prng_.next())};
      part.entries.push_back({{.ms = ++last_entry_}, crdt::entry_payload({}, fields)});
    }
    return part;
  }

  std::string prefix() const { return fmt::format("stock:s{}:", number_); }
  core::Bytes key_of(std::size_t index) const {
    return core::encode_key(fmt::format("{}{:06}", prefix(), index));
  }

  KeyRows hash_at(std::size_t index) const {
    KeyRows rows{.key = key_of(index), .type = crdt::Type::hash, .size = fields_per_hash};
    for (std::size_t field = 0; field < fields_per_hash; ++field)
      rows.elements.push_back({fmt::format("{:04}", field), std::to_string(index + field)});
    return rows;
  }

  // As node::list_rows() hashes them.
  satellite::CheckRows next_page() const {
    std::vector<satellite::RowHash> hashes;
    for (auto index = compared_; index < compared_ + hashes_per_page; ++index) {
      const auto rows = hash_at(index);
      hashes.push_back(satellite::hash_row(rows.key, {}, 0, 2 * std::to_underlying(rows.type)));
      for (const auto& [name, value] : rows.elements)
        hashes.push_back(satellite::hash_row(satellite::name_of_row(rows.key, name), value, 0, 0));
    }
    return {{key_of(compared_), key_of(compared_ + hashes_per_page)},
            satellite::digests_of(hashes, hashes.size() / satellite::limits::rows_per_bucket)};
  }

  // The office reads each key with a call of its own, and returns all their hashes.
  satellite::CheckRows wrong_page() const { return {core::range_of_prefix(prefix()), {1}}; }

  net::EventLoop& loop_;
  net::WorkerPool& workers_;
  Report& report_;
  const std::uint64_t number_;
  core::Prng prng_{number_};
  const std::unique_ptr<identity::Tls> tls_ =
      identity::Tls::make(identity::NodeKey::make().value()).value();
  std::optional<transport::UpstreamLink> enrolment_;
  std::optional<transport::UpstreamLink> link_;
  satellite::LinkId id_{};
  // A request of that lane is open, or the link has yet to resume.
  bool is_uploading_ = true;
  bool is_checking_ = true;

  Mode mode_ = Mode::rest;
  core::Instant next_order_at_{};
  net::Timer till_{loop_, [this] { make_order(); }};
  std::deque<core::Instant> orders_;  // When each unconfirmed one was made.
  std::size_t sent_orders_ = 0;
  std::uint64_t last_entry_ = 0;
  std::uint64_t upload_number_ = 0;
  std::size_t hashes_ = 0;
  std::size_t loaded_ = 0;
  std::size_t compared_ = 0;
};

// Returns nothing if no line is waiting. uploads.py writes each line at once.
std::string read_line() {
  std::string line;
  for (char letter = 0; ::read(STDIN_FILENO, &letter, 1) == 1 && letter != '\n';) line += letter;
  return line;
}

void run(std::uint64_t first, std::uint64_t count) {
  const auto invitation = identity::SatelliteInvitation::parse(read_line()).value();
  ::fcntl(STDIN_FILENO, F_SETFL, O_NONBLOCK);
  net::EventLoop loop;
  net::WorkerPool workers{loop, {.threads = 1, .jobs_max = 4 * count}};
  Report report;
  std::deque<Satellite> satellites;
  for (auto number = first; number < first + count; ++number)
    satellites.emplace_back(loop, workers, report, invitation, number);
  std::size_t commands = 0;
  std::optional<net::Timer> timer;
  timer.emplace(loop, [&] {
    if (const auto command = read_line(); !command.empty()) {
      ++commands;
      for (auto& one : satellites) one.obey(command);
    }
    const auto [uploads, checks, errors, delays] = std::exchange(report, {});
    fmt::print("{} {} {} {} {} {}{}\n", commands,
               std::ranges::count_if(satellites, &Satellite::is_busy),
               std::ranges::count_if(satellites, &Satellite::is_comparing), uploads, checks, errors,
               delays);
    std::fflush(stdout);
    timer->arm(loop.now().instant + 50ms);
  });
  timer->arm(loop.now().instant);
  loop.run();
}

}
}

int main(int count, char** arguments) {
  if (count != 3) {
    std::puts("uploads.py starts this program");
    return 0;
  }
  starling::run(std::stoull(arguments[1]), std::stoull(arguments[2]));
}
