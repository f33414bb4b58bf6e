// One load generator for Redis, NATS and etcd; `usage` describes it. peers.py runs it.
// It uses nothing of src/, so it also compiles alone: g++ -std=c++23 -O2 load_bench.cc

#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <charconv>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <exception>
#include <limits>
#include <memory>
#include <random>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <system_error>
#include <thread>
#include <vector>

#include "load_parts/protocols.h"
#include "load_parts/workload.h"

namespace {

using namespace starling::load;
using Clock = std::chrono::steady_clock;
using Seconds = std::chrono::duration<double>;

constexpr auto usage = R"(Usage: starling_bench_load [fill] OPERATION [OPTION...]

Each client sends a round of requests, waits for all replies, and sends the next round. The result
is one line of JSON; its latencies are those of a round. An error or a missing key ends the run.

Operations (only get and put for NATS and etcd):
  get, put     strings of 100 bytes
  hget, hset   fields of 100 bytes; ten records make a hash
  incr         counters
  sadd         adds a new member to a set; with --records 1, a single set grows
  fill ...     visits each record once instead of at random: "fill put" prepares for "get"

Options:
  --protocol redis|nats|etcd   default: redis; NATS needs a key-value bucket named "data"
  --port N        on 127.0.0.1; default: 7379
  --records N     default: 1000000
  --clients N     default: 50
  --pipeline N    requests in a round; default: 1; a fill of etcd makes each round a transaction
  --seconds S     default: 5, or no limit with fill or --requests
  --requests N    stop after this many
  --rate N        at most this many requests a second; needs --clients 1
  --seed N        default: random, so that a second run does not find its keys in a cache
)";

constexpr int reply_timeout_ms = 120'000;  // etcd accepts connections long before it has loaded.
constexpr auto unlimited = std::numeric_limits<std::uint64_t>::max();

struct Options {
  Operation operation = Operation::get;
  bool is_fill = false;
  std::string_view protocol = "redis";
  std::uint16_t port = 7379;
  std::uint64_t records = 1'000'000;
  std::size_t clients = 50;
  std::size_t pipeline = 1;
  double seconds = 0;  // 0: no limit.
  std::uint64_t requests = unlimited;
  double rate = 0;  // 0: no limit.
  std::uint64_t seed = std::random_device()();
};

[[noreturn]] void refuse(const std::string& reason) {
  throw std::invalid_argument(reason + "; see --help");
}

template <typename Number>
void parse_positive(std::string_view text, Number& number) {
  const auto* end = text.data() + text.size();
  const auto result = std::from_chars(text.data(), end, number);
  const bool is_number = result.ec == std::errc() && result.ptr == end;
  if (!is_number || number <= 0) refuse("'" + std::string(text) + "' is not a positive number");
}

Operation parse_operation(std::string_view name) {
  if (name == "get") return Operation::get;
  if (name == "put") return Operation::put;
  if (name == "hget") return Operation::hget;
  if (name == "hset") return Operation::hset;
  if (name == "incr") return Operation::incr;
  if (name == "sadd") return Operation::sadd;
  refuse("unknown operation '" + std::string(name) + "'");
}

void set_option(Options& options, std::string_view name, std::string_view value) {
  if (name == "--port") return parse_positive(value, options.port);
  if (name == "--records") return parse_positive(value, options.records);
  if (name == "--clients") return parse_positive(value, options.clients);
  if (name == "--pipeline") return parse_positive(value, options.pipeline);
  if (name == "--seconds") return parse_positive(value, options.seconds);
  if (name == "--requests") return parse_positive(value, options.requests);
  if (name == "--rate") return parse_positive(value, options.rate);
  if (name == "--seed") return parse_positive(value, options.seed);
  if (name != "--protocol") refuse("unknown option '" + std::string(name) + "'");
  options.protocol = value;
}

Options parse_options(std::span<const std::string_view> words) {
  Options options;
  options.is_fill = !words.empty() && words.front() == "fill";
  if (options.is_fill) words = words.subspan(1);
  if (words.empty()) refuse("the operation is missing");
  options.operation = parse_operation(words.front());
  for (std::size_t i = 1; i < words.size(); i += 2) {
    if (i + 1 == words.size()) refuse(std::string(words[i]) + " needs a value");
    set_option(options, words[i], words[i + 1]);
  }
  if (options.is_fill) options.requests = std::min(options.requests, options.records);
  if (options.requests == unlimited && options.seconds == 0) options.seconds = 5;

  const bool is_string = options.operation == Operation::get || options.operation == Operation::put;
  if (!is_string && options.protocol != "redis") refuse("this operation needs --protocol redis");
  if (options.rate > 0 && options.clients > 1) refuse("--rate needs --clients 1");
  if (options.protocol == "etcd" && options.pipeline > Etcd::pipeline_max) {
    refuse("the pipeline is too long for etcd");
  }
  return options;
}

std::unique_ptr<Protocol> make_protocol(std::string_view name, std::size_t client) {
  if (name == "redis") return std::make_unique<Redis>();
  if (name == "etcd") return std::make_unique<Etcd>();
  if (name != "nats") refuse("unknown protocol '" + std::string(name) + "'");
  return std::make_unique<Nats>("_INBOX." + std::to_string(getpid()) + "." +
                                std::to_string(client));
}

template <typename Number>
Number checked(Number result, const char* call) {
  if (result < 0) throw std::system_error(errno, std::generic_category(), call);
  return result;
}

// One connection. Its socket blocks, and stays open until the program ends.
struct Client {
  int socket;
  std::unique_ptr<Protocol> protocol;
  std::string input = {};
  Clock::time_point round_began = {};

  void flush() {
    for (std::string_view rest = protocol->output; !rest.empty();) {
      const auto sent = checked(send(socket, rest.data(), rest.size(), MSG_NOSIGNAL), "send");
      rest.remove_prefix(static_cast<std::size_t>(sent));
    }
    protocol->output.clear();
  }

  void receive() {
    std::array<char, 65536> buffer;
    const auto received = checked(recv(socket, buffer.data(), buffer.size(), 0), "recv");
    if (received == 0) throw std::runtime_error("the server has closed the connection");
    input.append(buffer.data(), static_cast<std::size_t>(received));
    std::string_view rest = input;
    while (const auto length = protocol->decode(rest)) rest.remove_prefix(length);
    input.erase(0, input.size() - rest.size());
  }
};

int connect_to(std::uint16_t port) {
  const int connection = checked(socket(AF_INET, SOCK_STREAM, 0), "socket");
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(port);
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  checked(connect(connection, reinterpret_cast<sockaddr*>(&address), sizeof address), "connect");
  const int on = 1;
  checked(setsockopt(connection, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on), "setsockopt");
  return connection;
}

// Drives all clients from one thread, which leaves the other processors to the server.
class Generator {
 public:
  explicit Generator(const Options& options)
      : options_(options),
        workload_(options.operation, options.records, options.is_fill, options.seed) {
    for (std::size_t i = 0; i < options.clients; ++i) {
      clients_.push_back(
          {.socket = connect_to(options.port), .protocol = make_protocol(options.protocol, i)});
      epoll_event event{.events = EPOLLIN, .data = {.u64 = i}};
      checked(epoll_ctl(epoll_, EPOLL_CTL_ADD, clients_.back().socket, &event), "epoll_ctl");
    }
  }

  void run() {
    began_ = Clock::now();
    for (auto& client : clients_) begin_round(client);
    std::array<epoll_event, 64> events;
    while (open_rounds_ > 0) {
      const int ready =
          checked(epoll_wait(epoll_, events.data(), events.size(), reply_timeout_ms), "epoll_wait");
      if (ready == 0) throw std::runtime_error("the server does not reply");
      for (const auto& event : std::span(events).first(static_cast<std::size_t>(ready))) {
        on_readable(clients_[event.data.u64]);
      }
    }
    print_result(Clock::now() - began_);
  }

 private:
  bool is_done() const {
    if (sent_ == options_.requests) return true;
    if (sent_ == 0 || options_.seconds == 0) return false;
    return Clock::now() - began_ >= Seconds(options_.seconds);
  }

  void begin_round(Client& client) {
    if (is_done()) return;
    if (options_.rate > 0) {
      std::this_thread::sleep_until(began_ + Seconds(static_cast<double>(sent_) / options_.rate));
    }
    const auto count = std::min<std::uint64_t>(options_.pipeline, options_.requests - sent_);
    client.protocol->encode(workload_, count);
    sent_ += count;
    ++open_rounds_;
    client.round_began = Clock::now();
    client.flush();
  }

  void on_readable(Client& client) {
    const bool was_waiting = client.protocol->awaited > 0;
    client.receive();
    if (was_waiting && client.protocol->awaited == 0) {
      latencies_.push_back(Clock::now() - client.round_began);
      --open_rounds_;
      begin_round(client);
    }
    client.flush();  // The protocol may have answered a ping.
  }

  void print_result(Seconds elapsed) {
    std::ranges::sort(latencies_);
    const auto percentile_us = [&](std::size_t percent) {
      return Seconds(latencies_[latencies_.size() * percent / 100]).count() * 1e6;
    };
    const auto requests = static_cast<double>(sent_);
    std::printf(R"({"requests": %.0f, "per_second": %.1f, "p50_us": %.1f, "p99_us": %.1f})"
                "\n",
                requests, requests / elapsed.count(), percentile_us(50), percentile_us(99));
  }

  Options options_;
  Workload workload_;
  int epoll_ = checked(epoll_create1(0), "epoll_create1");
  std::vector<Client> clients_;
  Clock::time_point began_;
  std::uint64_t sent_ = 0;
  std::size_t open_rounds_ = 0;
  std::vector<Clock::duration> latencies_;
};

}

int main(int count, char** arguments) {
  const std::vector<std::string_view> words(arguments + 1, arguments + count);
  if (std::ranges::contains(words, "--help")) {
    std::fputs(usage, stdout);
    return 0;
  }
  try {
    Generator(parse_options(words)).run();
  } catch (const std::exception& error) {
    std::fprintf(stderr, "starling_bench_load: %s\n", error.what());
    return 1;
  }
}
