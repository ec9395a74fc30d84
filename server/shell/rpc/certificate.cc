#include "server/shell/rpc/certificate.h"

#include <arpa/inet.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <array>
#include <cstdint>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"

namespace lockstep::server::rpc {
namespace {

constexpr long kDay = 24 * 3600;

bool IsIpAddress(const std::string& host) {
  std::array<unsigned char, sizeof(in6_addr)> address;
  return inet_pton(AF_INET, host.c_str(), address.data()) == 1 ||
         inet_pton(AF_INET6, host.c_str(), address.data()) == 1;
}

// Returns a subjectAltName in OpenSSL's comma-separated syntax.
std::string AlternativeNames(const std::vector<std::string>& hosts) {
  std::string names;
  for (const std::string& host : hosts) {
    const bool is_plain = std::all_of(host.begin(), host.end(), [](char letter) {
      return absl::ascii_isalnum(static_cast<unsigned char>(letter)) || letter == '.' ||
             letter == '-' || letter == ':' || letter == '_';
    });
    if (is_plain && !host.empty()) {
      absl::StrAppend(&names, names.empty() ? "" : ",", IsIpAddress(host) ? "IP:" : "DNS:", host);
    }
  }
  return names;
}

bool AddExtension(X509* certificate, X509* issuer, int kind, const std::string& value) {
  X509V3_CTX context;
  X509V3_set_ctx(&context, issuer, certificate, nullptr, nullptr, 0);
  X509_EXTENSION* const extension =
      X509V3_EXT_conf_nid(nullptr, &context, kind, const_cast<char*>(value.c_str()));
  const bool added = extension != nullptr && X509_add_ext(certificate, extension, -1) == 1;
  X509_EXTENSION_free(extension);
  return added;
}

// Clients reject two certificates with the same issuer and serial number.
bool SetRandomSerial(X509* certificate) {
  std::uint64_t number = 0;
  return RAND_bytes(reinterpret_cast<unsigned char*>(&number), sizeof(number)) == 1 &&
         ASN1_INTEGER_set_uint64(X509_get_serialNumber(certificate), number >> 1) == 1;
}

}  // namespace

CertifiedKey MakeCertificate(const CertificateSpec& spec, const CertifiedKey* issuer) {
  CertifiedKey result{.certificate = {X509_new(), {}}, .key = {EVP_EC_gen("P-256"), {}}};
  X509* const certificate = result.certificate.get();
  if (certificate == nullptr || result.key == nullptr || !SetRandomSerial(certificate)) {
    return {};
  }
  X509* const signed_by = issuer != nullptr ? issuer->certificate.get() : certificate;
  X509_set_version(certificate, X509_VERSION_3);
  // Backdated for clock skew, and so that notBefore precedes notAfter in an expired certificate too.
  X509_gmtime_adj(X509_getm_notBefore(certificate), std::min(spec.days - 1, -1) * kDay);
  X509_gmtime_adj(X509_getm_notAfter(certificate), spec.days * kDay);
  X509_set_pubkey(certificate, result.key.get());
  X509_NAME_add_entry_by_txt(X509_get_subject_name(certificate), "CN", MBSTRING_UTF8,
                             reinterpret_cast<const unsigned char*>(spec.name.c_str()), -1, -1, 0);
  X509_set_issuer_name(certificate, X509_get_subject_name(signed_by));
  const bool has_extension =
      spec.hosts.empty()
          ? AddExtension(certificate, signed_by, NID_basic_constraints, "critical,CA:TRUE")
          : AddExtension(certificate, signed_by, NID_subject_alt_name,
                         AlternativeNames(spec.hosts));
  EVP_PKEY* const signing = issuer != nullptr ? issuer->key.get() : result.key.get();
  if (!has_extension || X509_sign(certificate, signing, EVP_sha256()) == 0) {
    return {};
  }
  return result;
}

}  // namespace lockstep::server::rpc
