#pragma once
// A std::variant whose constructors, assignments and destructor are compiled only once, in
// large_variant.cc. With dozens of alternatives, these consist of thousands of template instances,
// which every source file that moves such a variant would otherwise generate again.
//
// std::get, std::get_if, std::holds_alternative and std::visit work as usual. Unlike std::variant,
// it converts only from its exact alternatives, and their moves must not throw.

#include <cstddef>
#include <type_traits>
#include <utility>
#include <variant>

namespace starling::node {

template <typename Variant>
class LargeVariant;

template <typename... Alternatives>
class LargeVariant<std::variant<Alternatives...>> : public std::variant<Alternatives...> {
 public:
  using Variant = std::variant<Alternatives...>;

  // The position of `T` among the alternatives, or their number if it is none of them.
  template <typename T>
  static constexpr std::size_t index_of = [] {
    std::size_t index = 0;
    static_cast<void>(((std::is_same_v<T, Alternatives> || (++index, false)) || ...));
    return index;
  }();

  LargeVariant();
  template <typename T>
    requires(index_of<T> < sizeof...(Alternatives))
  LargeVariant(T&& value) : LargeVariant(index_of<T>, &value) {}
  template <typename T>
    requires(index_of<T> < sizeof...(Alternatives))
  LargeVariant(const T& value) : LargeVariant(T(value)) {}

  LargeVariant(LargeVariant&& other) noexcept;
  LargeVariant& operator=(LargeVariant&& other) noexcept;
  LargeVariant(const LargeVariant& other)
    requires std::is_copy_constructible_v<Variant>;
  LargeVariant& operator=(const LargeVariant& other)
    requires std::is_copy_constructible_v<Variant>;
  ~LargeVariant();

 private:
  // Moves from `value`, which points to an object of the alternative with this index.
  LargeVariant(std::size_t index, void* value);
};

}
