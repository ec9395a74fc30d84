// Certificates, keys and revocation lists from files. InvalidArgument names the file and the cause.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_PEM_FILES_H_
#define LOCKSTEP_SERVER_SHELL_RPC_PEM_FILES_H_

#include <openssl/evp.h>
#include <openssl/x509.h>

#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"

namespace lockstep::server::rpc {

using SharedCertificate = std::shared_ptr<X509>;

// At least one, in the order of the file.
absl::StatusOr<std::vector<SharedCertificate>> ReadCertificates(const std::string& path);

// Without a passphrase.
absl::StatusOr<std::shared_ptr<EVP_PKEY>> ReadPrivateKey(const std::string& path);

// The first public key, also in PKCS #1 form, or else the key of the first certificate.
absl::StatusOr<std::shared_ptr<EVP_PKEY>> ReadPublicKey(const std::string& path);

// As SerialOf() gives them. The file is DER, or PEM with one list or more.
absl::StatusOr<std::set<std::string>> ReadRevokedSerials(const std::string& path);

// In hexadecimal digits.
std::string SerialOf(const X509* certificate);

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_PEM_FILES_H_
