#pragma once
// Just enough of the protocols of Redis, NATS and etcd to read and write keys. Client libraries
// differ in speed more than the servers do, and here they would share the servers' processors.

#include <charconv>
#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <stdexcept>
#include <string>
#include <string_view>

#include "workload.h"

namespace starling::load {

// The client's side of one connection, without the socket. An error reply or a missing key throws,
// because a server that refuses requests would look fast.
class Protocol {
 public:
  virtual ~Protocol() = default;

  // Appends `count` requests to `output`.
  virtual void encode(Workload& workload, std::size_t count) = 0;

  // Handles the first message of `input`. Returns its length, or 0 if it is incomplete.
  virtual std::size_t decode(std::string_view input) = 0;

  std::string output;       // The caller sends and clears it.
  std::size_t awaited = 0;  // Replies that have not arrived yet.

 protected:
  static constexpr std::string_view crlf = "\r\n";

  void append(std::initializer_list<std::string_view> pieces) {
    for (const auto piece : pieces) output += piece;
  }

  // With its line break. Empty if it is incomplete.
  static std::string_view first_line(std::string_view input) {
    const auto end = input.find('\n');
    return end == input.npos ? std::string_view() : input.substr(0, end + 1);
  }

  static std::size_t leading_number(std::string_view text) {
    std::size_t number = 0;
    std::from_chars(text.data(), text.data() + text.size(), number);
    return number;
  }

  [[noreturn]] static void reject(std::string_view reply) {
    throw std::runtime_error("unexpected reply: " + std::string(reply));
  }
};

class Redis : public Protocol {
 public:
  void encode(Workload& workload, std::size_t count) override {
    for (std::size_t i = 0; i < count; ++i) append_request(workload.operation(), workload.next());
    awaited += count;
  }

  std::size_t decode(std::string_view input) override {
    const auto line = first_line(input);
    if (line.empty()) return 0;
    if (line.starts_with('-')) reject(line);
    if (line.starts_with("$-1")) reject("no such key");
    auto length = line.size();
    if (line.starts_with('$')) length += leading_number(line.substr(1)) + crlf.size();
    if (input.size() < length) return 0;
    --awaited;
    return length;
  }

 private:
  void append_request(Operation operation, const Request& request) {
    switch (operation) {
      case Operation::get:
        return append_command({"GET", request.key});
      case Operation::put:
        return append_command({"SET", request.key, request.value});
      case Operation::hget:
        return append_command({"HGET", request.key, request.element});
      case Operation::hset:
        return append_command({"HSET", request.key, request.element, request.value});
      case Operation::incr:
        return append_command({"INCR", request.key});
      case Operation::sadd:
        return append_command({"SADD", request.key, request.element});
    }
  }

  void append_command(std::initializer_list<std::string_view> words) {
    append({"*", std::to_string(words.size()), crlf});
    for (const auto word : words) append({"$", std::to_string(word.size()), crlf, word, crlf});
  }
};

// Uses the JetStream key-value bucket "data", with direct gets, as the official clients do.
class Nats : public Protocol {
 public:
  // Replies are sent to `inbox`, which no other connection may use.
  explicit Nats(const std::string& inbox) : inbox_(inbox) {
    append({R"(CONNECT {"verbose":false,"headers":true,"no_responders":true})", crlf});
    append({"SUB ", inbox_, " 1", crlf});
  }

  void encode(Workload& workload, std::size_t count) override {
    is_reading_ = workload.operation() == Operation::get;
    const auto* subject = is_reading_ ? "$JS.API.DIRECT.GET.KV_data.$KV.data." : "$KV.data.";
    for (std::size_t i = 0; i < count; ++i) {
      const auto request = workload.next();
      const auto payload = is_reading_ ? std::string_view() : request.value;
      append({"PUB ", subject, request.key, " ", inbox_, " ", std::to_string(payload.size())});
      append({crlf, payload, crlf});
    }
    awaited += count;
  }

  std::size_t decode(std::string_view input) override {
    const auto line = first_line(input);
    if (line.starts_with("-ERR")) reject(line);
    if (line.starts_with("PING")) append({"PONG", crlf});
    if (!line.starts_with("MSG") && !line.starts_with("HMSG")) return line.size();

    // The last word of the line is the length of the headers and the payload.
    const auto body_bytes = leading_number(line.substr(line.rfind(' ') + 1));
    const auto length = line.size() + body_bytes + crlf.size();
    if (input.size() < length) return 0;
    const auto body = input.substr(line.size(), body_bytes);
    // A failed request has either no JSON at all, or an object with an error.
    if (!body.ends_with('}')) reject(body);
    if (!is_reading_ && body.contains("\"error\"")) reject(body);
    --awaited;
    return length;
  }

 private:
  std::string inbox_;
  bool is_reading_ = false;
};

// The service etcdserverpb.KV: Protocol Buffers in gRPC in HTTP/2 (RFC 9113).
class Etcd : public Protocol {
 public:
  // The default of etcd's --max-txn-ops. That many writes also fit into one frame.
  static constexpr std::size_t pipeline_max = 128;

  Etcd() {
    append({"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"});
    append_frame(settings, 0, 0, "");
    // Opens the window for replies once, for millions of them.
    append_frame(window_update, 0, 0, big_endian(0x7f00'0000, 4));
  }

  void encode(Workload& workload, std::size_t count) override {
    is_reading_ = workload.operation() == Operation::get;
    // Single writes would take many minutes to fill a store.
    if (workload.is_fill() && !is_reading_) return append_call("Txn", transaction(workload, count));
    for (std::size_t i = 0; i < count; ++i) {
      const auto request = workload.next();
      append_call(is_reading_ ? "Range" : "Put", is_reading_ ? range(request) : put(request));
    }
  }

  std::size_t decode(std::string_view input) override {
    if (input.size() < frame_header_bytes) return 0;
    const auto byte = [&](std::size_t i) -> std::size_t { return std::uint8_t(input[i]); };
    const auto payload_bytes = byte(0) << 16 | byte(1) << 8 | byte(2);
    if (input.size() < frame_header_bytes + payload_bytes) return 0;
    on_frame(FrameType(byte(3)), byte(4), input.substr(frame_header_bytes, payload_bytes));
    return frame_header_bytes + payload_bytes;
  }

 private:
  enum FrameType : std::uint8_t {
    data = 0,
    headers = 1,
    rst_stream = 3,
    settings = 4,
    ping = 6,
    goaway = 7,
    window_update = 8
  };
  static constexpr std::size_t frame_header_bytes = 9;
  static constexpr std::size_t ack = 1, end_stream = 1, end_headers = 4;  // Flags of a frame.

  static std::string big_endian(std::size_t number, std::size_t bytes) {
    std::string text;
    while (bytes-- > 0) text += static_cast<char>(number >> (8 * bytes));
    return text;
  }

  // Both Protocol Buffers and HPACK write a length below 127 as one byte, and ours all are.
  static std::string with_length(std::string_view text) {
    return big_endian(text.size(), 1).append(text);
  }

  static std::string field(std::size_t number, std::string_view bytes) {
    return big_endian(number << 3 | 2, 1) + with_length(bytes);
  }

  static std::string put(const Request& request) {
    return field(1, request.key) + field(2, request.value);
  }

  static std::string range(const Request& request) {
    constexpr auto serializable = "\x38\x01";  // A local read, as in the other systems.
    return field(1, request.key) + serializable;
  }

  static std::string transaction(Workload& workload, std::size_t count) {
    std::string message;
    // TxnRequest.success, and in it RequestOp.request_put.
    for (std::size_t i = 0; i < count; ++i) message += field(2, field(2, put(workload.next())));
    return message;
  }

  void append_frame(FrameType type, std::size_t flags, std::size_t stream, std::string_view body) {
    append({big_endian(body.size(), 3), big_endian(type, 1), big_endian(flags, 1),
            big_endian(stream, 4), body});
  }

  void append_call(const std::string& method, const std::string& message) {
    // The names are indexes into the static table of HPACK (RFC 7541, appendix A).
    std::string block = "\x83\x86";                               // :method POST, :scheme http
    block += "\x04" + with_length("/etcdserverpb.KV/" + method);  // :path
    block += "\x01" + with_length("etcd");                        // :authority
    block += "\x0f\x10" + with_length("application/grpc");        // content-type
    append_frame(headers, end_headers, next_stream_, block);
    // The first of the five bytes says that the message is not compressed.
    append_frame(data, end_stream, next_stream_, big_endian(message.size(), 5) + message);
    next_stream_ += 2;
    ++awaited;
  }

  void on_frame(FrameType type, std::size_t flags, std::string_view payload) {
    if (type == rst_stream || type == goaway) reject("the stream was reset");
    if (type == settings && !(flags & ack)) append_frame(settings, ack, 0, "");
    if (type == ping && !(flags & ack)) append_frame(ping, ack, 0, payload);
    if (type == data) {
      if (is_reading_ && payload.size() < Workload::value_bytes) reject("no such key");
      ++messages_before_trailers_;
    }
    if (type == headers && (flags & end_stream)) {
      // A failed call ends without a message. Its status would take a decoder for HPACK.
      if (messages_before_trailers_ == 0) reject("the call has failed");
      --messages_before_trailers_;
      --awaited;
    }
  }

  std::size_t next_stream_ = 1;
  std::size_t messages_before_trailers_ = 0;
  bool is_reading_ = false;
};

}
