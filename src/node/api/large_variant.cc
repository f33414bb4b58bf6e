#include "node/api/large_variant.h"

#include <cstddef>
#include <type_traits>
#include <utility>
#include <variant>

#include "node/api/effect.h"
#include "node/api/event.h"
#include "node/api/local_api.h"
#include "node/api/messages.h"

namespace starling::node {

template <typename... Alternatives>
LargeVariant<std::variant<Alternatives...>>::LargeVariant() = default;

template <typename... Alternatives>
LargeVariant<std::variant<Alternatives...>>::LargeVariant(std::size_t index, void* value) {
  using Emplace = void (*)(Variant&, void*);
  static constexpr Emplace by_index[] = {[](Variant& into, void* from) {
    into.template emplace<Alternatives>(std::move(*static_cast<Alternatives*>(from)));
  }...};
  by_index[index](*this, value);
}

template <typename... Alternatives>
LargeVariant<std::variant<Alternatives...>>::LargeVariant(LargeVariant&& other) noexcept
    : Variant(static_cast<Variant&&>(other)) {}

template <typename... Alternatives>
auto LargeVariant<std::variant<Alternatives...>>::operator=(LargeVariant&& other) noexcept
    -> LargeVariant& {
  Variant::operator=(static_cast<Variant&&>(other));
  return *this;
}

template <typename... Alternatives>
LargeVariant<std::variant<Alternatives...>>::LargeVariant(const LargeVariant& other)
  requires std::is_copy_constructible_v<Variant>
    : Variant(static_cast<const Variant&>(other)) {}

template <typename... Alternatives>
auto LargeVariant<std::variant<Alternatives...>>::operator=(const LargeVariant& other)
    -> LargeVariant&
  requires std::is_copy_constructible_v<Variant>
{
  return *this = LargeVariant(other);
}

template <typename... Alternatives>
LargeVariant<std::variant<Alternatives...>>::~LargeVariant() = default;

template class LargeVariant<Effect::Variant>;
template class LargeVariant<Event::Variant>;
template class LargeVariant<LocalReply::Variant>;
template class LargeVariant<StreamBody::Variant>;

}
