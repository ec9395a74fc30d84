// Certificates for nodes that are measured or tested, in PEM files.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_CERTIFICATES_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_CERTIFICATES_H_

#include <string>

#include "server/shell/rpc/certificate.h"

namespace lockstep::server::bench {

// Signs certificates. What cannot be done throws std::runtime_error.
class Authority {
 public:
  // Writes its own certificate to `folder`/`name`.pem.
  Authority(std::string folder, const std::string& name);

  const std::string& file() const { return file_; }

  // A certificate for 127.0.0.1 that is good for so many days from now on, or has expired for so
  // many: `folder`/`name`.pem and .key.
  void Issue(const std::string& name, int days = 365) const;

 private:
  void Write(const std::string& name, const rpc::CertifiedKey& made) const;

  const std::string folder_;
  const std::string file_;
  const rpc::CertifiedKey own_;
};

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_CERTIFICATES_H_
