#include "net/name_lookup.h"

#include <sys/socket.h>
#include <uv.h>

#include <algorithm>
#include <utility>

#include "net/native_address.h"

namespace starling::net {

struct NameLookup::Impl {
  uv_getaddrinfo_t request;
  std::string host;
  std::uint16_t port;
  std::move_only_function<void(Resolved)> callback;  // Null: the look-up was cancelled.
  bool answered = false;

  static void on_answer(uv_getaddrinfo_t* request, int status, addrinfo* list) noexcept {
    auto* const impl = static_cast<Impl*>(request->data);
    auto callback = std::move(impl->callback);
    if (!callback) {  // Cancelled: this request is the last owner.
      uv_freeaddrinfo(list);
      const std::unique_ptr<Impl> last{impl};
      return;
    }
    impl->callback = nullptr;
    impl->answered = true;
    auto answer = impl->read(status, list);
    uv_freeaddrinfo(list);
    callback(std::move(answer));
  }

  Resolved read(int status, const addrinfo* list) const {
    std::vector<SocketAddress> found;
    for (const auto* entry = list; entry != nullptr; entry = entry->ai_next) {
      const auto address = from_native(*entry->ai_addr);
      if (!address) continue;
      const SocketAddress with_port{address->ip(), port};
      if (!std::ranges::contains(found, with_port)) found.push_back(with_port);
    }
    if (!found.empty()) return found;
    const std::string why = status == 0 ? "no usable address" : uv_strerror(status);
    const bool is_unknown = status == UV_EAI_NONAME || status == UV_EAI_NODATA;
    return core::fail(is_unknown ? core::Errc::refused : core::Errc::unavailable,
                      "cannot resolve '" + host + "': " + why);
  }
};

void NameLookup::Forget::operator()(Impl* impl) const {
  if (impl->answered) {
    const std::unique_ptr<Impl> last{impl};
    return;
  }
  impl->callback = nullptr;
  uv_cancel(reinterpret_cast<uv_req_t*>(&impl->request));  // Fails when it is being answered.
}

NameLookup::NameLookup(EventLoop& loop, const HostPort& asked,
                       std::move_only_function<void(Resolved)> callback)
    : impl_{std::make_unique<Impl>().release()} {
  impl_->host = asked.host;
  impl_->port = asked.port;
  impl_->callback = std::move(callback);
  impl_->request.data = impl_.get();
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;  // Otherwise each address is returned once per socket type.
  hints.ai_flags = AI_ADDRCONFIG;
  const int status = uv_getaddrinfo(static_cast<uv_loop_t*>(loop.native()), &impl_->request,
                                    &Impl::on_answer, impl_->host.c_str(), nullptr, &hints);
  if (status == 0) return;
  // The name is not valid. If the look-up is cancelled before the task runs, the task is the last
  // owner.
  loop.post([last = std::unique_ptr<Impl>{impl_.get()}, status]() mutable {
    Impl::on_answer(&last.release()->request, status, nullptr);
  });
}

}
