#include "server/shell/rpc/x509.h"

#include <arpa/inet.h>
#include <openssl/bio.h>
#include <openssl/bn.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "absl/status/status.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "core/base/parsing.h"
#include "server/shell/os/read_file.h"
#include "storage/status.h"

namespace lockstep::server::rpc {
namespace {

using Bio = std::unique_ptr<BIO, decltype(&BIO_free)>;

absl::Status PemError(const std::string& path, const std::string& cause) {
  ERR_clear_error();
  return absl::InvalidArgumentError(absl::StrCat(path, ": ", cause));
}

absl::StatusOr<std::string> ReadPemFile(const std::string& path) {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string bytes, ReadFile(path));
  absl::StatusOr<std::string> text = DecodeText(bytes, path);
  if (!text.ok() && bytes.starts_with('\x30')) {  // an ASN.1 sequence
    return PemError(path, "the file is DER or PKCS #12: convert it to PEM");
  }
  return text;
}

// Strips empty lines and indentation, which OpenSSL does not accept.
Bio OpenPem(const std::string& bytes) {
  Bio bio(BIO_new(BIO_s_mem()), &BIO_free);
  for (const absl::string_view line : absl::StrSplit(bytes, '\n')) {
    if (const std::string text(absl::StripAsciiWhitespace(line)); !text.empty()) {
      BIO_write(bio.get(), (text + "\n").data(), static_cast<int>(text.size() + 1));
    }
  }
  return bio;
}

std::string ExplainMissingBlock(const std::string& bytes, const std::string& kind) {
  const auto has = [&bytes](const char* text) { return absl::StrContains(bytes, text); };
  if (bytes.empty()) {
    return "the file is empty";
  }
  if (bytes.starts_with("LS0tLS1")) {
    return "the file is PEM in base64: decode it with 'base64 -d'";
  }
  if (!has("-----BEGIN ")) {
    return "the file is not PEM";
  }
  const bool wants_key = kind == "private key";
  if (wants_key && has("ENCRYPTED")) {
    return "the key has a passphrase: remove that with 'openssl pkey'";
  }
  if (has("PRIVATE KEY-----") != has("CERTIFICATE-----") && has("PRIVATE KEY-----") != wants_key) {
    return absl::StrCat("the file has no ", kind, ", but a ",
                        wants_key ? "certificate" : "private key", ": the two may be swapped");
  }
  return absl::StrCat("the file has no readable ", kind);
}

// Keeps OpenSSL from prompting on the terminal.
int NoPassphrase(char*, int, int, void*) { return -1; }

std::string ToHex(const ASN1_INTEGER* serial) {
  const std::unique_ptr<BIGNUM, decltype(&BN_free)> number(ASN1_INTEGER_to_BN(serial, nullptr),
                                                           &BN_free);
  char* const digits = BN_bn2hex(number.get());
  std::string text = digits;
  OPENSSL_free(digits);
  return text;
}

// Whether reading stopped at the end of the input, and not at a corrupt block.
bool IsAtEnd() {
  const bool is_at_end = ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
  ERR_clear_error();
  return is_at_end;
}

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

absl::StatusOr<std::vector<SharedCertificate>> ReadCertificates(const std::string& path) {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string bytes, ReadPemFile(path));
  const Bio bio = OpenPem(bytes);
  std::vector<SharedCertificate> certificates;
  while (X509* const next = PEM_read_bio_X509_AUX(bio.get(), nullptr, &NoPassphrase, nullptr)) {
    certificates.emplace_back(next, &X509_free);
  }
  if (!IsAtEnd()) {
    return PemError(
        path, absl::StrCat("certificate ", certificates.size() + 1, " is corrupt or truncated"));
  }
  if (certificates.empty()) {
    return PemError(path, ExplainMissingBlock(bytes, "certificate"));
  }
  return certificates;
}

absl::StatusOr<std::shared_ptr<EVP_PKEY>> ReadPrivateKey(const std::string& path) {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string bytes, ReadPemFile(path));
  EVP_PKEY* const key =
      PEM_read_bio_PrivateKey(OpenPem(bytes).get(), nullptr, &NoPassphrase, nullptr);
  if (key == nullptr) {
    return PemError(path, ExplainMissingBlock(bytes, "private key"));
  }
  return std::shared_ptr<EVP_PKEY>(key, &EVP_PKEY_free);
}

absl::StatusOr<std::shared_ptr<EVP_PKEY>> ReadPublicKey(const std::string& path) {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string bytes, ReadPemFile(path));
  EVP_PKEY* key = nullptr;
  if (absl::StrContains(bytes, "PUBLIC KEY-----")) {
    key = PEM_read_bio_PUBKEY(OpenPem(bytes).get(), nullptr, &NoPassphrase, nullptr);
  } else if (X509* const certificate =
                 PEM_read_bio_X509_AUX(OpenPem(bytes).get(), nullptr, &NoPassphrase, nullptr)) {
    key = X509_get_pubkey(certificate);
    X509_free(certificate);
  }
  if (key == nullptr) {
    return PemError(path, ExplainMissingBlock(bytes, "public key or certificate"));
  }
  return std::shared_ptr<EVP_PKEY>(key, &EVP_PKEY_free);
}

absl::StatusOr<std::set<std::string>> ReadRevokedSerials(const std::string& path) {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string bytes, ReadFile(path));
  std::vector<std::unique_ptr<X509_CRL, decltype(&X509_CRL_free)>> lists;
  const auto* der = reinterpret_cast<const unsigned char*>(bytes.data());
  if (X509_CRL* const list = d2i_X509_CRL(nullptr, &der, static_cast<long>(bytes.size()))) {
    lists.emplace_back(list, &X509_CRL_free);
  } else {
    LOCKSTEP_ASSIGN_OR_RETURN(const std::string text, DecodeText(bytes, path));
    const Bio bio = OpenPem(text);
    while (X509_CRL* const next =
               PEM_read_bio_X509_CRL(bio.get(), nullptr, &NoPassphrase, nullptr)) {
      lists.emplace_back(next, &X509_CRL_free);
    }
    if (!IsAtEnd() || lists.empty()) {
      return PemError(path, "the file is not a certificate revocation list in DER or PEM");
    }
  }
  std::set<std::string> serials;
  for (const auto& list : lists) {
    const STACK_OF(X509_REVOKED)* const revoked = X509_CRL_get_REVOKED(list.get());
    for (int i = 0; i < sk_X509_REVOKED_num(revoked); ++i) {
      serials.insert(ToHex(X509_REVOKED_get0_serialNumber(sk_X509_REVOKED_value(revoked, i))));
    }
  }
  return serials;
}

std::string SerialOf(const X509* certificate) { return ToHex(X509_get0_serialNumber(certificate)); }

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
