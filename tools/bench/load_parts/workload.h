#pragma once
// The keys and values of the load generator. They are the same for every protocol.

#include <cstddef>
#include <cstdint>
#include <numeric>
#include <random>
#include <span>
#include <string>
#include <string_view>

namespace starling::load {

enum class Operation { get, put, hget, hset, incr, sadd };

// Its text is valid until the next call of Workload::next().
struct Request {
  std::string_view key;      // 16 bytes, and also a valid subject of NATS.
  std::string_view element;  // The field of a hash, or the member of a set.
  std::string_view value;    // 100 bytes of JSON, of which 22 are random digits.
};

class Workload {
 public:
  static constexpr std::size_t value_bytes = 100;
  static constexpr std::uint64_t fields_per_hash = 10;

  // A fill visits each of `records` once, in a scattered order. Otherwise they are chosen at
  // random. A record is a string, a field of a hash, a counter, or a whole set.
  Workload(Operation operation, std::uint64_t records, bool is_fill, std::uint64_t seed)
      : operation_(operation), records_(records), is_fill_(is_fill), random_(seed) {
    key_.replace(0, 4, prefix_of(operation));
    // Only a stride without a common factor reaches every record.
    while (std::gcd(stride_, records_) != 1) ++stride_;
  }

  Operation operation() const { return operation_; }
  bool is_fill() const { return is_fill_; }

  Request next() {
    position_ = is_fill_ ? (position_ + stride_) % records_ : random_() % records_;
    const bool is_hash = operation_ == Operation::hget || operation_ == Operation::hset;
    write_digits(std::span(key_).last(11), is_hash ? position_ / fields_per_hash : position_);
    if (is_hash) write_digits(element_, position_ % fields_per_hash);
    if (operation_ == Operation::sadd) write_digits(element_, random_());
    if (operation_ == Operation::put || operation_ == Operation::hset) change_value();
    return {.key = key_, .element = element_, .value = value_};
  }

 private:
  // '#' stands for a random digit.
  static constexpr std::string_view value_pattern =
      R"({"sku":"4############","price":1#.##,"currency":"EUR","stock":1#,)"
      R"("at":"2026-03-14T09:00:00.######Z"})";
  static_assert(value_pattern.size() == value_bytes);

  // Each type has its own keys, so that all of them fit into one store.
  static std::string_view prefix_of(Operation operation) {
    if (operation == Operation::hget || operation == Operation::hset) return "hash";
    if (operation == Operation::incr) return "hits";
    if (operation == Operation::sadd) return "tags";
    return "item";
  }

  static void write_digits(std::span<char> digits, std::uint64_t number) {
    for (auto digit = digits.rbegin(); digit != digits.rend(); ++digit) {
      *digit = static_cast<char>('0' + number % 10);
      number /= 10;
    }
  }

  void change_value() {
    std::uint64_t digits = 0;
    for (std::size_t i = 0; i < value_bytes; ++i) {
      if (value_pattern[i] != '#') continue;
      if (digits == 0) digits = random_();
      value_[i] = static_cast<char>('0' + digits % 10);
      digits /= 10;
    }
  }

  Operation operation_;
  std::uint64_t records_;
  bool is_fill_;
  std::mt19937_64 random_;
  std::uint64_t position_ = 0;
  std::uint64_t stride_ = 7919;
  std::string key_ = "item.00000000000";
  std::string element_ = "000000000000";
  std::string value_{value_pattern};
};

}
