// Creates the key and certificate files of `lockstepctl cert`. A `stem` is a path without its ending, .key or .pem.
//
// An existing key is reused, and each file appears atomically, so an interrupted call can be repeated. The caller must
// exclude concurrent calls on the same files.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_PKI_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_PKI_H_

#include <string>

#include "absl/status/statusor.h"

namespace lockstep::server::ctl {

struct CertificateRequest {
  std::string stem;
  std::string common_name;
  int days = 0;
  std::string issuer_stem;        // empty for a CA
  std::string alternative_names;  // of a member, joined by commas
  bool keeps_names = false;       // an existing certificate's alternative names take precedence
};

// Returns "IP:HOST" or "DNS:HOST", or InvalidArgument.
absl::StatusOr<std::string> AlternativeNameOf(const std::string& host);

// Creates or renews a certificate, but only checks an existing CA. Returns "created", "renewed" or "kept".
absl::StatusOr<std::string> IssueCertificate(const CertificateRequest& request);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_PKI_H_
