// Generates certificates in PEM files, for benchmarks and tests.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_CERTIFICATES_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_CERTIFICATES_H_

#include <string>

#include "server/shell/rpc/x509.h"

namespace lockstep::server::bench {

// A certificate authority. Failures throw std::runtime_error.
class Authority {
 public:
  // Writes the CA certificate to `directory`/`name`.pem.
  Authority(std::string directory, const std::string& name);

  const std::string& file() const { return file_; }

  // Writes a certificate for 127.0.0.1 and its key to `directory`/`name`.pem and .key. It expires `days` from now; a
  // negative number gives an expired certificate.
  void Issue(const std::string& name, int days = 365) const;

 private:
  void Write(const std::string& name, const rpc::CertifiedKey& issued) const;

  const std::string directory_;
  const std::string file_;
  const rpc::CertifiedKey ca_;
};

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_CERTIFICATES_H_
