#pragma once
// A non-owning reference to a callable, like C++26's std::function_ref. It never allocates. The
// callable must outlive the reference.

#include <type_traits>
#include <utility>

namespace starling::core {

template <typename Signature>
class FunctionRef;

template <typename Returned, typename... Arguments>
class FunctionRef<Returned(Arguments...)> {
 public:
  template <typename Function>
    requires std::is_invocable_r_v<Returned, const Function&, Arguments...>
  FunctionRef(const Function& function)
      : function_{&function}, call_{[](const void* called, Arguments... arguments) -> Returned {
          return (*static_cast<const Function*>(called))(std::forward<Arguments>(arguments)...);
        }} {}

  Returned operator()(Arguments... arguments) const {
    return call_(function_, std::forward<Arguments>(arguments)...);
  }

 private:
  const void* function_;
  Returned (*call_)(const void*, Arguments...);
};

}
