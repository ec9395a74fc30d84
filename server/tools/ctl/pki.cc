#include "server/tools/ctl/pki.h"

#include <arpa/inet.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "server/node/datadir/directory.h"
#include "server/shell/os/system_host.h"
#include "server/shell/rpc/x509.h"
#include "server/tools/ctl/flags.h"
#include "server/tools/ctl/output/output.h"
#include "storage/status.h"

namespace lockstep::server::ctl {
namespace {

struct KeyPair {
  rpc::SharedCertificate certificate;
  std::shared_ptr<EVP_PKEY> key;
};

// A dangling link is not absent: its target may be on a volume that is not mounted.
bool IsAbsent(const std::string& path) {
  return absl::IsNotFound(SystemFileSystem().StatLink(path).status());
}

absl::StatusOr<KeyPair> ReadAuthority(const std::string& stem) {
  LOCKSTEP_ASSIGN_OR_RETURN(const auto certificates, rpc::ReadCertificates(stem + ".pem"));
  LOCKSTEP_ASSIGN_OR_RETURN(const auto key, rpc::ReadPrivateKey(stem + ".key"));
  for (const rpc::SharedCertificate& each : certificates) {  // two while a CA is being replaced
    if (X509_check_private_key(each.get(), key.get()) == 1 && X509_check_ca(each.get()) != 0 &&
        X509_cmp_current_time(X509_get0_notAfter(each.get())) > 0) {
      return KeyPair{each, key};
    }
  }
  return Invalid(stem + ".pem has no unexpired CA certificate for " + stem + ".key");
}

absl::Status WritePem(const std::string& path, std::uint32_t mode, auto encode) {
  const std::unique_ptr<BIO, decltype(&BIO_free)> pem(BIO_new(BIO_s_mem()), &BIO_free);
  char* data = nullptr;
  const long size = pem && encode(pem.get()) == 1 ? BIO_get_mem_data(pem.get(), &data) : 0;
  if (size <= 0) {
    return absl::InternalError(path + ": OpenSSL cannot encode it");
  }
  FileSystem& files = SystemFileSystem();
  const std::string fresh = path + ".new";
  if (!IsAbsent(fresh)) {
    LOCKSTEP_RETURN_IF_ERROR(files.Remove(fresh));  // it would keep its mode
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const std::unique_ptr<File> file, files.Create(fresh, mode));
  absl::Status written = file->Write(0, {data, static_cast<std::size_t>(size)});
  written.Update(file->Sync());
  written.Update(file->Close());
  if (!written.ok()) {
    written.Update(files.Remove(fresh));
    return written;
  }
  return MoveFile(files, fresh, path);
}

// Sets the key and the extensions that RFC 5280 requires, and signs. `names_of` may be null.
bool SignCertificate(const CertificateRequest& request, const KeyPair& own, const KeyPair& issuer,
                     const X509* names_of) {
  X509* const certificate = own.certificate.get();
  X509V3_CTX context{};
  X509V3_set_ctx(&context, issuer.certificate.get(), certificate, nullptr, nullptr, 0);
  const auto add = [&](int kind, const char* value) {
    X509_EXTENSION* const extension = X509V3_EXT_conf_nid(nullptr, &context, kind, value);
    const bool added = extension != nullptr && X509_add_ext(certificate, extension, -1) == 1;
    X509_EXTENSION_free(extension);
    return added;
  };
  while (X509_EXTENSION* const extension = X509_delete_ext(certificate, 0)) {
    X509_EXTENSION_free(extension);
  }
  const bool is_ca = request.issuer_stem.empty();
  const bool is_member = !request.alternative_names.empty();
  const int kept = names_of ? X509_get_ext_by_NID(names_of, NID_subject_alt_name, -1) : -1;
  return X509_set_pubkey(certificate, own.key.get()) == 1 &&
         X509_set_issuer_name(certificate, X509_get_subject_name(issuer.certificate.get())) == 1 &&
         add(NID_basic_constraints, is_ca ? "critical,CA:TRUE,pathlen:0" : "critical,CA:FALSE") &&
         add(NID_key_usage, is_ca ? "critical,keyCertSign,cRLSign" : "critical,digitalSignature") &&
         add(NID_subject_key_identifier, "hash") &&
         (is_ca || add(NID_authority_key_identifier, "keyid,issuer")) &&
         (is_ca || add(NID_ext_key_usage, is_member ? "serverAuth,clientAuth" : "clientAuth")) &&
         (kept >= 0 ? X509_add_ext(certificate, X509_get_ext(names_of, kept), -1) == 1
                    : !is_member || add(NID_subject_alt_name, request.alternative_names.c_str())) &&
         X509_sign(certificate, issuer.key.get(), EVP_sha256()) > 0;
}

}  // namespace

absl::StatusOr<std::string> AlternativeNameOf(const std::string& host) {
  in6_addr address;
  if (inet_pton(AF_INET, host.c_str(), &address) == 1 ||
      inet_pton(AF_INET6, host.c_str(), &address) == 1) {
    return "IP:" + host;
  }
  const auto is_plain = [](unsigned char c) {
    return absl::ascii_isalnum(c) || c == '-' || c == '_';
  };
  bool is_valid = host.size() <= 253 && host.find_first_not_of("0123456789.") != std::string::npos;
  for (const absl::string_view label : absl::StrSplit(absl::StripPrefix(host, "*."), '.')) {
    is_valid &= !label.empty() && std::ranges::all_of(label, is_plain);
  }
  if (!is_valid) {
    return Invalid(Quoted(host) + " is not a DNS name or an IP address without a port or brackets");
  }
  return "DNS:" + host;
}

absl::StatusOr<std::string> IssueCertificate(const CertificateRequest& request) {
  const std::string path = request.stem + ".pem";
  const std::string key_path = request.stem + ".key";
  const bool exists = !IsAbsent(path);
  if (exists && request.issuer_stem.empty()) {
    LOCKSTEP_RETURN_IF_ERROR(ReadAuthority(request.stem).status());
    return "kept";
  }
  rpc::CertifiedKey draft = rpc::MakeCertificate(
      {.name = request.common_name, .hosts = {}, .days = request.days}, nullptr);
  KeyPair own{std::move(draft.certificate), std::move(draft.key)};
  const bool has_key = !IsAbsent(key_path);
  if (has_key) {
    LOCKSTEP_ASSIGN_OR_RETURN(own.key, rpc::ReadPrivateKey(key_path));
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const KeyPair issuer,
                            request.issuer_stem.empty() ? own : ReadAuthority(request.issuer_stem));
  std::vector<rpc::SharedCertificate> previous = {nullptr};
  if (exists && request.keeps_names) {
    LOCKSTEP_ASSIGN_OR_RETURN(previous, rpc::ReadCertificates(path));
  }
  if (!own.certificate || !SignCertificate(request, own, issuer, previous.front().get())) {
    return absl::InternalError(path + ": OpenSSL cannot sign it");
  }
  if (ASN1_TIME_compare(X509_get0_notAfter(own.certificate.get()),
                        X509_get0_notAfter(issuer.certificate.get())) > 0) {
    Log("warning: " + request.issuer_stem + ".pem expires first: replace that CA in time");
  }
  LOCKSTEP_RETURN_IF_ERROR(
      MakeDirectories(SystemFileSystem(), std::filesystem::path(path).parent_path()));
  if (!has_key) {
    LOCKSTEP_RETURN_IF_ERROR(WritePem(key_path, 0600, [&](BIO* to) {
      return PEM_write_bio_PrivateKey(to, own.key.get(), nullptr, nullptr, 0, nullptr, nullptr);
    }));
  }
  LOCKSTEP_RETURN_IF_ERROR(
      WritePem(path, 0644, [&](BIO* to) { return PEM_write_bio_X509(to, own.certificate.get()); }));
  return exists ? "renewed" : "created";
}

}  // namespace lockstep::server::ctl
