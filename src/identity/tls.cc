#include "identity/tls.h"

#include <openssl/buffer.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <sys/auxv.h>

#include <array>
#include <ctime>
#include <deque>
#include <map>
#include <mutex>
#include <utility>

#include "core/assert.h"
#include "core/limits.h"

namespace starling::identity {
namespace {

using ContextPointer = std::unique_ptr<SSL_CTX, decltype(&SSL_CTX_free)>;
using BioPointer = std::unique_ptr<BIO, decltype(&BIO_free)>;
using X509Pointer = std::unique_ptr<X509, decltype(&X509_free)>;
using SessionPointer = std::unique_ptr<SSL_SESSION, decltype(&SSL_SESSION_free)>;

constexpr long session_seconds = 24 * 60 * 60;
constexpr std::size_t resumption_id_bytes = 16;
constexpr std::size_t resumption_secret_bytes = 48;
constexpr std::size_t record_bytes = 16 * 1024;

core::Error take_error(const std::string& what) {
  const auto code = ERR_peek_last_error();
  const char* const reason = ERR_reason_error_string(code);
  ERR_clear_error();
  return {core::Errc::refused, what + (reason == nullptr ? "" : std::string{": "} + reason)};
}

bool has_aes_instructions() {
#if defined(__x86_64__)
  return __builtin_cpu_supports("aes") != 0;
#elif defined(__aarch64__)
  return (getauxval(AT_HWCAP) & (1 << 3)) != 0;  // HWCAP_AES
#else
  return false;
#endif
}

// Every key is accepted here, because the owner of the link compares it with the roster when the
// handshake is over. A resumed session would not call this function.
int accept_key(int, X509_STORE_CTX*) { return 1; }

core::Bytes export_secret(SSL* ssl, const char* use, std::size_t size) {
  core::Bytes secret(size, '\0');
  const std::string label = std::string{"EXPORTER-starling-"} + use;
  const auto done =
      SSL_export_keying_material(ssl, reinterpret_cast<unsigned char*>(secret.data()),
                                 secret.size(), label.data(), label.size(), nullptr, 0, 0);
  STARLING_ASSERT(done == 1);
  return secret;
}

// The two ends of a connection name its secret differently, and each accepts only the other's name.
// Otherwise a node whose dial is routed back to it would resume with itself, and take itself for
// the peer (the "Selfie" attack, RFC 9257).
core::Bytes id_at_other_end(core::Bytes id) {
  if (!id.empty()) id.back() = static_cast<char>(id.back() ^ 1);
  return id;
}

core::Bytes resumption_id(SSL* ssl) {
  const auto id = export_secret(ssl, "resumption id", resumption_id_bytes);
  return SSL_is_server(ssl) == 1 ? id_at_other_end(id) : id;
}

bool configure(SSL_CTX* context, const NodeKey& key) {
  constexpr std::array<unsigned char, 1> raw_keys{TLSEXT_cert_type_rpk};
  const auto* const suites = has_aes_instructions()
                                 ? "TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256"
                                 : "TLS_CHACHA20_POLY1305_SHA256:TLS_AES_256_GCM_SHA384";
  SSL_CTX_set_options(context, SSL_OP_NO_TICKET | SSL_OP_PRIORITIZE_CHACHA |
                                   SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_NO_RENEGOTIATION);
  SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_AUTO_RETRY);
  SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, accept_key);
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  static constexpr std::array<unsigned char, 8> purpose{'s', 't', 'a', 'r', 'l', 'i', 'n', 'g'};
  return SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) == 1 &&
         SSL_CTX_set_max_proto_version(context, TLS1_3_VERSION) == 1 &&
         SSL_CTX_set1_groups_list(context, "X25519MLKEM768") == 1 &&
         SSL_CTX_set1_sigalgs_list(context, "mldsa65") == 1 &&
         SSL_CTX_set1_client_sigalgs_list(context, "mldsa65") == 1 &&
         SSL_CTX_set_ciphersuites(context, suites) == 1 &&
         SSL_CTX_set1_server_cert_type(context, raw_keys.data(), raw_keys.size()) == 1 &&
         SSL_CTX_set1_client_cert_type(context, raw_keys.data(), raw_keys.size()) == 1 &&
         SSL_CTX_set_session_id_context(context, purpose.data(), purpose.size()) == 1 &&
         SSL_CTX_set_num_tickets(context, 0) == 1 &&
         SSL_CTX_use_PrivateKey(context, key.handle()) == 1;
}

BioPointer reader_of(core::BytesView pem) {
  return {BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())), BIO_free};
}

// The first certificate is that of this host; those of its issuers follow.
bool use_chain(SSL_CTX* context, core::BytesView pem) {
  const auto reader = reader_of(pem);
  const X509Pointer own{PEM_read_bio_X509(reader.get(), nullptr, nullptr, nullptr), X509_free};
  if (!own || SSL_CTX_use_certificate(context, own.get()) != 1) return false;
  while (auto* const issuer = PEM_read_bio_X509(reader.get(), nullptr, nullptr, nullptr)) {
    if (SSL_CTX_add0_chain_cert(context, issuer) != 1) return false;  // Takes it over.
  }
  ERR_clear_error();  // The end of the text counts as an error.
  return true;
}

bool use_key(SSL_CTX* context, core::BytesView pem) {
  const auto no_password = [](char*, int, int, void*) { return 0; };
  const std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)> key{
      PEM_read_bio_PrivateKey(reader_of(pem).get(), nullptr, no_password, nullptr), EVP_PKEY_free};
  return key && SSL_CTX_use_PrivateKey(context, key.get()) == 1;
}

}

// ---- one connection -----------------------------------------------------------------------------

// The secrets that connections have left, shared by all connections of a node. Used on workers,
// too. TLS's own tickets would serve one direction only, and the last one is often lost with the
// link.
class Resumption {
 public:
  // After a handshake. The new secret replaces nothing: the peer may not know it yet.
  void keep(SSL* ssl, const std::string& address) {
    const auto id = resumption_id(ssl);
    const auto secret = export_secret(ssl, "resumption", resumption_secret_bytes);
    SessionPointer session{SSL_SESSION_dup(SSL_get0_session(ssl)), SSL_SESSION_free};
    const auto* const key = reinterpret_cast<const unsigned char*>(secret.data());
    if (!session || SSL_SESSION_set1_master_key(session.get(), key, secret.size()) != 1) return;
    SSL_SESSION_set_time_ex(session.get(), std::time(nullptr));
    const std::lock_guard lock{mutex_};
    if (order_.size() >= 2 * core::limits::links_max) {
      sessions_.erase(order_.front());
      order_.pop_front();
    }
    if (sessions_.insert_or_assign(id, std::move(session)).second) order_.push_back(id);
    if (!address.empty()) point(address, id);
  }
  void resume_at(const std::string& address, SSL* ssl) {
    const auto id = resumption_id(ssl);
    const std::lock_guard lock{mutex_};
    point(address, id);
  }

  // OpenSSL asks for these, and frees the session.
  static int use(SSL* ssl, const EVP_MD* digest, const unsigned char** id, std::size_t* id_bytes,
                 SSL_SESSION** session);
  static int find(SSL* ssl, const unsigned char* id, std::size_t id_bytes, SSL_SESSION** session);

 private:
  void point(const std::string& address, const core::Bytes& id) {
    if (addresses_.size() >= 2 * core::limits::links_max) addresses_.clear();
    addresses_.insert_or_assign(address, id);
  }
  SSL_SESSION* copy_of(const core::Bytes& id) {
    const auto found = sessions_.find(id);
    if (found == sessions_.end()) return nullptr;
    const auto age = std::time(nullptr) - SSL_SESSION_get_time_ex(found->second.get());
    return age < session_seconds ? SSL_SESSION_dup(found->second.get()) : nullptr;
  }

  std::mutex mutex_;
  std::map<core::Bytes, SessionPointer> sessions_;  // By id.
  std::deque<core::Bytes> order_;                   // The oldest first.
  std::map<std::string, core::Bytes> addresses_;
};

struct TlsSession::Impl {
  Impl(SSL_CTX* context, std::string with)
      : ssl{SSL_new(context), SSL_free}, address{std::move(with)} {
    STARLING_ASSERT(ssl != nullptr);
    received = BIO_new(BIO_s_mem());
    sent = BIO_new(BIO_s_mem());
    STARLING_ASSERT(received != nullptr && sent != nullptr);
    SSL_set_bio(ssl.get(), received, sent);  // Takes both over.
    SSL_set_app_data(ssl.get(), this);
  }

  // A buffer of OpenSSL never shrinks, so each idle connection would keep the memory of its largest
  // message.
  void renew_if_large(BIO*& buffer, void (*install)(SSL*, BIO*)) {
    constexpr std::size_t kept_bytes_max = 8 * 1024;
    if (!is_established || BIO_ctrl_pending(buffer) > 0) return;
    BUF_MEM* memory = nullptr;
    BIO_get_mem_ptr(buffer, &memory);
    if (memory->max <= kept_bytes_max) return;
    buffer = BIO_new(BIO_s_mem());
    STARLING_ASSERT(buffer != nullptr);
    install(ssl.get(), buffer);  // Frees the old one.
  }

  std::unique_ptr<SSL, decltype(&SSL_free)> ssl;
  std::string address;  // Of the peer, if this side connected.
  BIO* received = nullptr;
  BIO* sent = nullptr;
  std::shared_ptr<Resumption> resumption;
  core::Bytes shown;                 // The id of the earlier connection, while the handshake lasts.
  bool is_with_application = false;  // It shows no key.
  bool is_established = false;
  core::Bytes peer_key;
};

int Resumption::use(SSL* ssl, const EVP_MD*, const unsigned char** id, std::size_t* id_bytes,
                    SSL_SESSION** session) {
  auto& link = *static_cast<TlsSession::Impl*>(SSL_get_app_data(ssl));
  auto& self = *link.resumption;
  const std::lock_guard lock{self.mutex_};
  const auto found = self.addresses_.find(link.address);
  *session = found == self.addresses_.end() ? nullptr : self.copy_of(found->second);
  if (*session == nullptr) return 1;
  link.shown = found->second;
  *id = reinterpret_cast<const unsigned char*>(link.shown.data());
  *id_bytes = link.shown.size();
  return 1;
}

int Resumption::find(SSL* ssl, const unsigned char* id, std::size_t id_bytes,
                     SSL_SESSION** session) {
  auto& self = *static_cast<TlsSession::Impl*>(SSL_get_app_data(ssl))->resumption;
  const std::lock_guard lock{self.mutex_};
  *session = self.copy_of(id_at_other_end({reinterpret_cast<const char*>(id), id_bytes}));
  return 1;
}

TlsSession::TlsSession(std::unique_ptr<Impl> impl) : impl_{std::move(impl)} {}
TlsSession::~TlsSession() = default;

void TlsSession::receive(core::BytesView bytes) {
  const auto taken = BIO_write(impl_->received, bytes.data(), static_cast<int>(bytes.size()));
  STARLING_ASSERT(taken == static_cast<int>(bytes.size()));
}

core::Bytes TlsSession::take_output() {
  core::Bytes bytes(BIO_ctrl_pending(impl_->sent), '\0');
  if (bytes.empty()) return bytes;
  const auto taken = BIO_read(impl_->sent, bytes.data(), static_cast<int>(bytes.size()));
  STARLING_ASSERT(taken == static_cast<int>(bytes.size()));
  impl_->renew_if_large(impl_->sent, SSL_set0_wbio);
  return bytes;
}

core::Result<void> TlsSession::shake_hands() {
  auto* const ssl = impl_->ssl.get();
  ERR_clear_error();
  const auto done = SSL_do_handshake(ssl);
  if (done != 1) {
    if (SSL_get_error(ssl, done) == SSL_ERROR_WANT_READ) return {};
    return std::unexpected{take_error("the TLS handshake failed")};
  }
  impl_->peer_key = hash_of_key(SSL_get0_peer_rpk(ssl));
  if (impl_->peer_key.empty() && !impl_->is_with_application) {
    return core::fail(core::Errc::refused, "the peer did not present an ML-DSA-65 key");
  }
  impl_->is_established = true;
  if (impl_->resumption) impl_->resumption->keep(ssl, impl_->address);
  return {};
}

bool TlsSession::is_established() const { return impl_->is_established; }

core::Result<void> TlsSession::read(const std::function<bool(core::BytesView)>& take) {
  std::array<char, record_bytes> plain;
  ERR_clear_error();
  for (;;) {
    std::size_t size = 0;
    const auto done = SSL_read_ex(impl_->ssl.get(), plain.data(), plain.size(), &size);
    if (done == 1) {
      if (!take({plain.data(), size})) return {};
      continue;
    }
    switch (SSL_get_error(impl_->ssl.get(), done)) {
      case SSL_ERROR_WANT_READ:
        impl_->renew_if_large(impl_->received, SSL_set0_rbio);
        return {};
      case SSL_ERROR_ZERO_RETURN:
        return core::fail(core::Errc::unavailable, "closed by the peer");
      default:
        return std::unexpected{take_error("the encrypted link failed")};
    }
  }
}

bool TlsSession::has_ended() const {
  return (SSL_get_shutdown(impl_->ssl.get()) & SSL_RECEIVED_SHUTDOWN) != 0;
}

core::Result<void> TlsSession::write(core::BytesView plain) {
  if (plain.empty()) return {};
  ERR_clear_error();
  std::size_t size = 0;
  const auto done = SSL_write_ex(impl_->ssl.get(), plain.data(), plain.size(), &size);
  if (done == 1 && size == plain.size()) return {};
  return std::unexpected{take_error("the encrypted link failed")};
}

const core::Bytes& TlsSession::peer_key() const { return impl_->peer_key; }
bool TlsSession::was_resumed() const { return SSL_session_reused(impl_->ssl.get()) == 1; }

std::string TlsSession::group() const {
  const char* const name = SSL_get0_group_name(impl_->ssl.get());
  return name == nullptr ? "" : name;
}

core::Bytes TlsSession::shared_secret(const char* use, std::size_t size) const {
  return export_secret(impl_->ssl.get(), use, size);
}

core::Bytes TlsSession::binding() const {
  auto* const ssl = impl_->ssl.get();
  const auto own_key = hash_of_key(SSL_get_privatekey(ssl));
  STARLING_ASSERT(!own_key.empty());
  const auto keys = SSL_is_server(ssl) == 1 ? peer_key() + own_key : own_key + peer_key();
  return export_secret(ssl, "binding", key_hash_bytes) + keys;
}

void TlsSession::resume_at(const std::string& address) const {
  if (impl_->resumption) impl_->resumption->resume_at(address, impl_->ssl.get());
}

std::string TlsSession::signature() const {
  const auto* const key = SSL_get0_peer_rpk(impl_->ssl.get());
  const char* const name = key == nullptr ? nullptr : EVP_PKEY_get0_type_name(key);
  return name == nullptr ? "" : name;
}

// ---- connections with applications --------------------------------------------------------------

struct ServerTls::Impl {
  ContextPointer accepting{SSL_CTX_new(TLS_server_method()), SSL_CTX_free};
};

ServerTls::ServerTls(std::unique_ptr<Impl> impl) : impl_{std::move(impl)} {}
ServerTls::~ServerTls() = default;

core::Result<std::unique_ptr<ServerTls>> ServerTls::make(const Certificate& certificate) {
  auto made = std::make_unique<ServerTls>(std::make_unique<Impl>());
  STARLING_TRY(made->use(certificate));
  return made;
}

core::Result<void> ServerTls::use(const Certificate& certificate) {
  auto fresh = std::make_unique<Impl>();
  auto* const context = fresh->accepting.get();
  STARLING_ASSERT(context != nullptr);
  ERR_clear_error();
  SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_AUTO_RETRY);
  if (SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) != 1 ||
      !use_chain(context, certificate.chain) || !use_key(context, certificate.key) ||
      SSL_CTX_check_private_key(context) != 1) {
    return std::unexpected{take_error("the certificate and key cannot be used")};
  }
  impl_ = std::move(fresh);
  return {};
}

std::shared_ptr<TlsSession> ServerTls::accept() {
  auto impl = std::make_unique<TlsSession::Impl>(impl_->accepting.get(), "");
  impl->is_with_application = true;
  SSL_set_accept_state(impl->ssl.get());
  return std::make_shared<TlsSession>(std::move(impl));
}

// ---- connections with peers ------------------------------------------------------------------

struct Tls::Impl {
  ContextPointer accepting{SSL_CTX_new(TLS_server_method()), SSL_CTX_free};
  ContextPointer connecting{SSL_CTX_new(TLS_client_method()), SSL_CTX_free};
  std::shared_ptr<Resumption> resumption = std::make_shared<Resumption>();

  std::shared_ptr<TlsSession> session(SSL_CTX* context, void (*set_side)(SSL*),
                                      const std::string& address,
                                      const std::string& server_name = {}) const {
    auto made = std::make_unique<TlsSession::Impl>(context, address);
    made->resumption = resumption;
    set_side(made->ssl.get());
    if (!server_name.empty()) SSL_set_tlsext_host_name(made->ssl.get(), server_name.c_str());
    return std::make_shared<TlsSession>(std::move(made));
  }
};

Tls::Tls(std::unique_ptr<Impl> impl) : impl_{std::move(impl)} {}
Tls::~Tls() = default;

core::Result<std::unique_ptr<Tls>> Tls::make(const NodeKey& key) {
  auto impl = std::make_unique<Impl>();
  auto* const accepting = impl->accepting.get();
  auto* const connecting = impl->connecting.get();
  if (accepting == nullptr || connecting == nullptr || !configure(accepting, key) ||
      !configure(connecting, key)) {
    return std::unexpected{take_error("OpenSSL 3.5 or later is required")};
  }
  SSL_CTX_set_psk_find_session_callback(accepting, Resumption::find);
  SSL_CTX_set_psk_use_session_callback(connecting, Resumption::use);
  return std::make_unique<Tls>(std::move(impl));
}

std::shared_ptr<TlsSession> Tls::accept() {
  return impl_->session(impl_->accepting.get(), SSL_set_accept_state, "");
}

std::shared_ptr<TlsSession> Tls::connect(const std::string& address,
                                         const std::string& server_name) {
  return impl_->session(impl_->connecting.get(), SSL_set_connect_state, address, server_name);
}

}
