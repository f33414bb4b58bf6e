#pragma once
// Encodes replies in RESP2 or RESP3, whichever the client selected with HELLO. In RESP2, newer
// types are downgraded as in Redis: a map becomes an array of twice its length, and null becomes
// `$-1`.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>

#include "core/bytes.h"
#include "resp/limits.h"

namespace starling::resp {

enum class Protocol : std::uint8_t { resp2 = 2, resp3 = 3 };

class Reply {
 public:
  // Values and headers beyond `bytes_max` are dropped, and is_cut() turns true.
  // `before`: earlier replies, to which this one is appended. They return with take().
  explicit Reply(Protocol protocol, std::size_t bytes_max = SIZE_MAX, core::Bytes before = {})
      : protocol_{protocol},
        bytes_max_{bytes_max},
        begin_{before.size()},
        out_{std::move(before)} {}

  void simple(core::BytesView text);  // One line.
  void ok() { simple("OK"); }
  // `text` begins with its code ("ERR …"). Line ends in it become spaces: they may come from an
  // argument that the text quotes.
  void error(core::BytesView text);
  void integer(std::int64_t number);
  void count(std::uint64_t number) { integer(static_cast<std::int64_t>(number)); }
  // A double; in RESP2 a bulk string.
  void number(double value);
  void bulk(core::BytesView bytes);
  void null();
  void null_array();
  // These write only the header. The caller writes the `count` items (of a map: pairs) next.
  void array(std::size_t count);
  void map(std::size_t count);
  void set(std::size_t count);
  // A whole array of bulk strings.
  template <typename Items>
  void bulks(const Items& items) {
    array(items.size());
    for (const auto& item : items) bulk(item);
  }
  // Writes the key of a map's entry. The caller writes its value next.
  Reply& field(core::BytesView name) {
    bulk(name);
    return *this;
  }
  // A message that answers no command: in RESP2 an array.
  void push(std::size_t count) { head(protocol_ == Protocol::resp3 ? '>' : '*', count); }
  // A text for people. RESP3 clients show it unescaped; in RESP2 it is a bulk string.
  void verbatim(core::BytesView text);
  // Appends a reply that is already encoded in this protocol version.
  void raw(core::BytesView encoded) { out_ += encoded; }
  // Inserts a header behind the first `size` bytes, when the number of items is known.
  void insert(std::size_t size, core::BytesView encoded) { out_.insert(begin_ + size, encoded); }
  // Gives this reply, which is still empty, the encoded bytes without copying them.
  void adopt(core::Bytes encoded) { begin_ == 0 ? out_ = std::move(encoded) : out_ += encoded; }

  Protocol protocol() const { return protocol_; }
  std::size_t size() const { return out_.size() - begin_; }
  bool is_cut() const { return is_cut_; }
  // Removes all that was written after the first `size` bytes.
  void cut_back(std::size_t size) {
    out_.resize(begin_ + size);
    is_cut_ = false;
  }
  core::BytesView view() const { return core::BytesView{out_}.substr(begin_); }
  // Frees the memory of large values that were cut, since the reply may wait for a slow client.
  core::Bytes take() {
    if (out_.capacity() > 2 * out_.size() + limits::client_free_bytes) out_.shrink_to_fit();
    return std::move(out_);
  }

 private:
  bool takes(std::size_t bytes);
  void head(char type, std::size_t count);
  void line(char type, std::int64_t number);

  Protocol protocol_;
  std::size_t bytes_max_;
  bool is_cut_ = false;
  std::size_t begin_;
  core::Bytes out_;
};

// Writes the error, for a function that then returns none.
inline std::nullopt_t reply_error(Reply& reply, core::BytesView error) {
  reply.error(error);
  return std::nullopt;
}

// A complete error reply, which is the same in both protocol versions.
core::Bytes encoded_error(core::BytesView text);

}
