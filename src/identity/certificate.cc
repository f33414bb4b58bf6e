#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <ctime>
#include <memory>

#include "core/assert.h"
#include "identity/node_key.h"
#include "identity/tls.h"

namespace starling::identity {
namespace {

using CertificatePointer = std::unique_ptr<X509, decltype(&X509_free)>;
using KeyPointer = std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)>;

bool is_ip_address(const std::string& name) {
  const auto is_of_number = [](char byte) { return (byte >= '0' && byte <= '9') || byte == '.'; };
  return name.contains(':') || std::ranges::all_of(name, is_of_number);
}

bool is_host_name(const std::string& name) {
  const auto may_stand = [](char byte) {
    return (byte >= '0' && byte <= '9') || (byte >= 'a' && byte <= 'z') ||
           (byte >= 'A' && byte <= 'Z') || byte == '.' || byte == '-';
  };
  return !name.empty() && std::ranges::all_of(name, may_stand);
}

bool add_extension(X509* certificate, int kind, const std::string& value) {
  X509V3_CTX context;
  X509V3_set_ctx(&context, certificate, certificate, nullptr, nullptr, 0);
  auto* const made = X509V3_EXT_conf_nid(nullptr, &context, kind, value.c_str());
  if (made == nullptr) return false;
  const bool is_added = X509_add_ext(certificate, made, -1) == 1;
  X509_EXTENSION_free(made);
  return is_added;
}

// In the form that OpenSSL takes for the field subjectAltName.
std::string listed(const std::vector<std::string>& names) {
  std::string list;
  for (const auto& name : names) {
    if (!is_ip_address(name) && !is_host_name(name)) continue;
    list += (list.empty() ? "" : ",") + std::string{is_ip_address(name) ? "IP:" : "DNS:"} + name;
  }
  return list;
}

template <typename Write>
core::Bytes to_pem(Write write) {
  const std::unique_ptr<BIO, decltype(&BIO_free)> text{BIO_new(BIO_s_mem()), BIO_free};
  STARLING_ASSERT(text && write(text.get()) == 1);
  core::Bytes bytes(BIO_ctrl_pending(text.get()), '\0');
  STARLING_ASSERT(BIO_read(text.get(), bytes.data(), static_cast<int>(bytes.size())) ==
                  static_cast<int>(bytes.size()));
  return bytes;
}

CertificatePointer first_of(core::BytesView chain) {
  const std::unique_ptr<BIO, decltype(&BIO_free)> text{
      BIO_new_mem_buf(chain.data(), static_cast<int>(chain.size())), BIO_free};
  return {PEM_read_bio_X509(text.get(), nullptr, nullptr, nullptr), X509_free};
}

}

bool is_certificate_for(core::BytesView chain, const std::string& host) {
  const auto found = first_of(chain);
  const bool is_named =
      found && (X509_check_ip_asc(found.get(), host.c_str(), 0) == 1 ||
                X509_check_host(found.get(), host.data(), host.size(), 0, nullptr) == 1);
  ERR_clear_error();
  return is_named;
}

std::optional<core::WallTime> end_of_certificate(core::BytesView chain) {
  const auto found = first_of(chain);
  tm ends{};
  if (!found || ASN1_TIME_to_tm(X509_get0_notAfter(found.get()), &ends) != 1) {
    ERR_clear_error();
    return std::nullopt;
  }
  return core::WallTime{std::int64_t{timegm(&ends)} * 1000};
}

core::Result<Certificate> make_certificate(const std::string& title,
                                           const std::vector<std::string>& names) {
  const KeyPointer key{EVP_EC_gen("P-256"), EVP_PKEY_free};
  const CertificatePointer made{X509_new(), X509_free};
  STARLING_ASSERT(key && made);
  auto* const certificate = made.get();
  auto* const subject = X509_get_subject_name(certificate);
  const auto number = random_bytes(8);
  const std::unique_ptr<BIGNUM, decltype(&BN_free)> serial{
      BN_bin2bn(reinterpret_cast<const unsigned char*>(number.data()), 8, nullptr), BN_free};
  const auto hosts = listed(names);
  const bool is_made =
      X509_set_version(certificate, X509_VERSION_3) == 1 &&
      BN_to_ASN1_INTEGER(serial.get(), X509_get_serialNumber(certificate)) != nullptr &&
      // A clock that is a day behind must not make it invalid.
      X509_gmtime_adj(X509_getm_notBefore(certificate), -24 * 60 * 60) != nullptr &&
      // The date that RFC 5280, 4.1.2.5 gives to certificates without an end.
      ASN1_TIME_set_string(X509_getm_notAfter(certificate), "99991231235959Z") == 1 &&
      X509_NAME_add_entry_by_txt(subject, "CN", MBSTRING_UTF8,
                                 reinterpret_cast<const unsigned char*>(title.c_str()), -1, -1,
                                 0) == 1 &&
      X509_set_issuer_name(certificate, subject) == 1 &&
      X509_set_pubkey(certificate, key.get()) == 1 &&
      add_extension(certificate, NID_basic_constraints, "critical,CA:FALSE") &&
      add_extension(certificate, NID_key_usage, "critical,digitalSignature") &&
      add_extension(certificate, NID_ext_key_usage, "serverAuth") &&
      add_extension(certificate, NID_subject_key_identifier, "hash") &&
      add_extension(certificate, NID_authority_key_identifier, "keyid") &&
      (hosts.empty() || add_extension(certificate, NID_subject_alt_name, hosts)) &&
      X509_sign(certificate, key.get(), EVP_sha256()) != 0;
  if (!is_made) {
    ERR_clear_error();
    return core::fail(core::Errc::unavailable,
                      "OpenSSL could not create a certificate for " + title);
  }
  return Certificate{
      to_pem([&](BIO* to) { return PEM_write_bio_X509(to, certificate); }), to_pem([&](BIO* to) {
        return PEM_write_bio_PKCS8PrivateKey(to, key.get(), nullptr, nullptr, 0, nullptr, nullptr);
      })};
}

}
