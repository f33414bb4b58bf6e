#include "tools/starling/client/client.h"

#include <fcntl.h>
#include <fmt/core.h>
#include <hiredis/hiredis.h>
#include <hiredis/hiredis_ssl.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <poll.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <cstring>
#include <fstream>
#include <ranges>

#include "api/legacy.h"
#include "tools/starling/client/daemon.h"
#include "tools/starling/copy/exported.h"

namespace starling::cli {
namespace {

// Nothing if the option has this value anyway.
std::string option_text(const std::string& flag, const std::string& value, const char* variable,
                        std::string_view standard = "") {
  const char* const set = std::getenv(variable);
  return value == (set != nullptr ? set : standard) ? "" : " " + flag + " " + shell_word(value);
}

using Clock = std::chrono::steady_clock;
constexpr Milliseconds breath{200};
constexpr int keep_alive_seconds = 15;  // A silent connection is found broken after twice that.
constexpr std::size_t password_bytes_max = 1024;
// Requests without a reply must fit into the buffers of a socket: a server that waits for us to
// read its replies may stop reading our requests.
constexpr std::size_t unanswered_request_bytes_max = 32 << 10;
constexpr std::size_t framing_bytes = 8;  // Of one word.

timeval timeval_of(Milliseconds time) {
  timeval value{};
  value.tv_sec = time.count() / 1000;
  value.tv_usec = time.count() % 1000 * 1000;
  return value;
}

// hiredis takes replies of any depth, and calls itself for each level when it frees one. With this,
// a reply that is nested deeper than any server makes them breaks the connection.
void limit_depth(redisReader& reader) {
  static constexpr int depth_max = 128;
  static const auto standard = *reader.fn;
  static auto limited = [] {
    auto functions = standard;
    functions.createArray = [](const redisReadTask* task, std::size_t elements) -> void* {
      int depth = 0;
      for (const auto* outer = task; outer != nullptr; outer = outer->parent) ++depth;
      return depth > depth_max ? nullptr : standard.createArray(task, elements);
    };
    return functions;
  }();
  reader.fn = &limited;
}

Reply copied(const redisReply& from) {
  switch (from.type) {
    case REDIS_REPLY_STRING:
    case REDIS_REPLY_STATUS:
      return {Reply::Kind::text, {from.str, from.len}, 0, {}, from.type == REDIS_REPLY_STATUS};
    case REDIS_REPLY_ERROR:
      return {Reply::Kind::error, {from.str, from.len}};
    case REDIS_REPLY_INTEGER:
      return {Reply::Kind::integer, {}, from.integer};
    case REDIS_REPLY_MAP:  // The reply to HELLO 3.
    case REDIS_REPLY_ARRAY: {
      Reply reply{Reply::Kind::array, {}};
      reply.elements.reserve(from.elements);
      for (std::size_t at = 0; at < from.elements; ++at) {
        reply.elements.push_back(copied(*from.element[at]));
      }
      return reply;
    }
    default:
      return {};
  }
}

std::string remedy_of_connect(const Address& address, int error) {
  if (error == EACCES)
    return "ls -l " + address.socket + "   (shows which group may use the socket)";
  const auto is_standard = address.socket == standard_address;
  if (is_standard && is_unconfigured()) {
    return "as root, starling init on the first host, or starling join INVITATION on any other";
  }
  return std::string{
             "check that starlingd is running there (to start it: systemctl start starlingd)"} +
         (is_standard ? ", or specify another node: --addr PATH or --addr HOST:PORT" : "");
}

Outcome<std::string> read_password(const std::string& path) {
  std::ifstream file{path, std::ios::binary};
  std::string line;
  if (!file || !std::getline(file, line)) {
    return failure("cannot read a password from " + path, "ls -l " + path);
  }
  if (line.ends_with('\r')) line.pop_back();
  if (line.empty() || line.size() > password_bytes_max) {
    return failure(path + ": the first line must be a password of 1 to 1024 bytes");
  }
  return line;
}

// The certificate of the node must be in the file, or signed by one that is, and name this host.
Outcome<void> secure(redisContext* context, const Access& access) {
  const std::unique_ptr<SSL_CTX, decltype(&SSL_CTX_free)> settings{SSL_CTX_new(TLS_client_method()),
                                                                   SSL_CTX_free};
  if (!settings || SSL_CTX_load_verify_file(settings.get(), access.certificate_file.c_str()) != 1) {
    return failure("cannot read a certificate from " + access.certificate_file,
                   "ls -l " + access.certificate_file);
  }
  SSL_CTX_set_verify(settings.get(), SSL_VERIFY_PEER, nullptr);
  std::unique_ptr<SSL, decltype(&SSL_free)> tls{SSL_new(settings.get()), SSL_free};
  const auto* const host = access.address.host.c_str();
  if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(tls.get()), host) != 1) {
    SSL_set1_host(tls.get(), host);
    SSL_set_tlsext_host_name(tls.get(), host);
  }
  if (redisInitiateSSL(context, tls.get()) == REDIS_OK) {
    static_cast<void>(tls.release());  // The context owns it now.
    return {};
  }
  const auto verdict = SSL_get_verify_result(tls.get());
  return failure(
      "could not establish a TLS connection to " + access.address.to_text() + ": " +
          (verdict == X509_V_OK ? context->errstr : X509_verify_cert_error_string(verdict)),
      "check that --cacert points to the node's clients.crt, and that [resp] tls is enabled on the "
      "node");
}

}

void Client::Close::operator()(redisContext* context) const { redisFree(context); }

Client::Client(redisContext* context, Access access)
    : context_{context}, access_{std::move(access)} {}

std::string node_options(const Access& access) {
  return option_text("--addr", access.address.to_text(), "STARLING_ADDR", standard_address) +
         option_text("--password-file", access.password_file, "STARLING_PASSWORD_FILE") +
         option_text("--user", access.user, "STARLING_USER") +
         option_text("--cacert", access.certificate_file, "STARLING_CACERT");
}

std::string database_option(const Access& access) {
  if (!access.database) return "";
  return option_text("--db", std::to_string(*access.database), "STARLING_DB", "0");
}

Outcome<Client> Client::connect(const Access& access) {
  const auto& address = access.address;
  const auto timeout = timeval_of(access.timeout);
  redisOptions options{};
  if (address.socket.empty()) {
    REDIS_OPTIONS_SET_TCP(&options, address.host.c_str(), address.port);
  } else {
    REDIS_OPTIONS_SET_UNIX(&options, address.socket.c_str());
  }
  options.connect_timeout = &timeout;
  options.command_timeout = &timeout;
  errno = 0;
  auto* const context = redisConnectWithOptions(&options);
  const int error = errno;
  if (context == nullptr) return failure("out of memory while connecting");
  Client client{context, access};
  if (context->err != 0) {
    return failure("could not connect to " + address.to_text() + ": " + context->errstr,
                   remedy_of_connect(address, error));
  }
  limit_depth(*context->reader);
  fcntl(context->fd, F_SETFD, FD_CLOEXEC);  // Not for the command of `watch`.
  const bool is_tcp = address.socket.empty();
  if (is_tcp) redisEnableKeepAliveWithInterval(context, keep_alive_seconds);
  if (is_tcp && !access.certificate_file.empty()) {
    STARLING_TRY(secure(context, access));
  }
  if (!access.password_file.empty()) {
    const auto password = STARLING_TRY(read_password(access.password_file));
    STARLING_TRY(access.user.empty() ? client.ask({"AUTH", password})
                                     : client.ask({"AUTH", access.user, password}));
  } else if (!access.user.empty()) {
    STARLING_TRY(client.ask({"AUTH", access.user, ""}));
  }
  if (access.database.value_or(0) != 0) {
    STARLING_TRY(client.ask({"SELECT", std::to_string(*access.database)}));
  }
  return client;
}

Outcome<Reply> Client::ask(const std::vector<std::string>& words) {
  STARLING_TRY(send(words));
  auto reply = receive();
  if (reply && reply->kind == Reply::Kind::error) {
    return std::unexpected(failure_of_error(reply->text));
  }
  return reply;
}

Outcome<std::vector<Reply>> Client::ask_all(const std::vector<std::vector<std::string>>& commands) {
  std::vector<Reply> replies;
  while (replies.size() < commands.size()) {
    auto end = replies.size();
    for (std::size_t bytes = 0; end < commands.size(); ++end) {
      for (const auto& word : commands[end]) bytes += word.size() + framing_bytes;
      if (bytes > unanswered_request_bytes_max && end > replies.size()) break;
      STARLING_TRY(send(commands[end]));
    }
    while (replies.size() < end) {
      replies.push_back(STARLING_TRY(receive()));
    }
  }
  return replies;
}

Outcome<void> Client::send(const std::vector<std::string>& words) {
  // hiredis formats each length with sprintf, which slows down an import.
  const auto request = command_of_words(words);
  if (redisAppendFormattedCommand(context_.get(), request.data(), request.size()) != REDIS_OK)
    return broken();
  return {};
}

Outcome<Reply> Client::receive(const std::function<void()>& while_waiting) {
  auto reply = STARLING_TRY(receive_within(access_.timeout, while_waiting));
  if (reply) return *std::move(reply);
  return failure(fmt::format("no response from {} within {}", access_.address.to_text(),
                             took_text(access_.timeout)),
                 "a longer timeout: --timeout 60s");
}

Outcome<std::optional<Reply>> Client::receive_within(Milliseconds timeout,
                                                     const std::function<void()>& while_waiting) {
  auto* const context = context_.get();
  for (int is_sent = 0; is_sent == 0;) {
    if (redisBufferWrite(context, &is_sent) != REDIS_OK) return broken();
  }
  const auto deadline = Clock::now() + timeout;
  for (;;) {
    void* raw = nullptr;
    if (redisGetReplyFromReader(context, &raw) != REDIS_OK) return broken();
    if (raw != nullptr) {
      const std::unique_ptr<void, decltype(&freeReplyObject)> reply{raw, &freeReplyObject};
      return copied(*static_cast<const redisReply*>(raw));
    }
    pollfd watched{context->fd, POLLIN, 0};
    const int ready = poll(&watched, 1, static_cast<int>(std::min(breath, timeout).count()));
    if (ready < 0 && errno != EINTR) return failure(std::string{"poll: "} + std::strerror(errno));
    if (ready > 0 && redisBufferRead(context) != REDIS_OK) return broken();
    while_waiting();
    if (ready <= 0 && Clock::now() > deadline) return std::nullopt;
  }
}

std::unexpected<Failure> Client::broken() const {
  const bool may_want_tls = access_.address.socket.empty() && access_.certificate_file.empty();
  return std::unexpected(Failure{
      .what = fmt::format("the connection to {} was lost: {}", access_.address.to_text(),
                          context_->errstr),
      .remedy = may_want_tls ? "--cacert FILE, if that address requires TLS"
                             : "starling status   (shows whether the node is still running)",
      .is_disconnected = true});
}

Outcome<Reply> ask(const Access& access, const std::vector<std::string>& words) {
  auto client = STARLING_TRY(Client::connect(access));
  return client.ask(words);
}

Outcome<bool> enable_codes(Client& client) {
  STARLING_TRY(client.send({"CLIENT", "REPLY", "CODES"}));
  const auto reply = STARLING_TRY(client.receive());
  return reply.kind != Reply::Kind::error;
}

Outcome<api::CodedText> coded_text(const Reply& reply, bool has_codes) {
  if (const auto& parts = reply.elements; parts.size() == 3)
    return api::CodedText{parts[0].text, api::Code<api::Reason>{parts[1].text}, parts[2].text};
  const auto coded = has_codes ? api::CodedText{reply.text} : api::from_legacy_text(reply.text);
  // Without codes, the demand for a vote is an error reply.
  if (reply.kind != Reply::Kind::error || coded.code == api::Reason::needs_vote) return coded;
  return std::unexpected(failure_of_error(reply.text));
}

Outcome<api::CodedText> ask_with_code(Client& client, const std::vector<std::string>& words) {
  const bool has_codes = STARLING_TRY(enable_codes(client));
  STARLING_TRY(client.send(words));
  const auto reply = STARLING_TRY(client.receive());
  return coded_text(reply, has_codes);
}

Outcome<api::CodedText> ask_with_code(const Access& access, const std::vector<std::string>& words) {
  auto client = STARLING_TRY(Client::connect(access));
  return ask_with_code(client, words);
}

Failure failure_of_error(const std::string& error) {
  // The server may be hostile. A node has escaped the names in its texts already.
  std::string text;
  for (const auto part : error | std::views::split('\\'))
    text += escaped(std::string_view{part}) + '\\';
  if (!text.empty()) text.pop_back();
  const auto starts = [&](std::string_view prefix) { return text.starts_with(prefix); };
  if (starts("NOAUTH")) {
    return {"the node requires a password",
            "--password-file FILE, or connect to its unix socket: --addr PATH"};
  }
  if (starts("WRONGPASS"))
    return {"the node rejected the password", "check --user and the contents of --password-file"};
  if (starts("NOPERM User "))
    return {"the node replied: " + text, "another --user, or the unix socket: --addr PATH"};
  if (starts("ERR this host is a satellite; this command works only on a member")) {
    return {"this host is a satellite, and this command works only on a member",
            "starling status   (shows the member that is its upstream)"};
  }
  // Release 0.4 gives the reason in its reply.
  if (starts("LOADING starling ")) return {"not ready: " + text.substr(8), "starling status"};
  if (starts("LOADING ")) {
    return {.what = "the node is not ready: it is loading its data",
            .remedy = "starling status",
            .is_loading = true};
  }
  if (starts("ERR unknown command 'STARLING'") || starts("ERR unknown command 'starling'")) {
    return {"the server at this address is not starlingd", "check --addr"};
  }
  // The arguments of an unknown command may include a password.
  const auto said = text.substr(0, text.find(", with args beginning with"));
  return {"the node replied: " + (starts("ERR ") ? said.substr(4) : said), ""};
}

}
