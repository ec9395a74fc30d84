#include "server/tools/bench/certificates.h"

#include <openssl/pem.h>

#include <cstdio>
#include <stdexcept>
#include <utility>

namespace lockstep::server::bench {
namespace {

void Expect(bool holds, const char* what) {
  if (!holds) {
    throw std::runtime_error(std::string("certificates: ") + what);
  }
}

// Replaces the file atomically, as tools for certificate renewal do.
template <class Writer>
void WriteFile(const std::string& path, const Writer& write) {
  const std::string next = path + ".next";
  std::FILE* const file = std::fopen(next.c_str(), "w");
  Expect(file != nullptr && write(file) == 1, path.c_str());
  Expect(std::fclose(file) == 0, path.c_str());
  Expect(std::rename(next.c_str(), path.c_str()) == 0, path.c_str());
}

}  // namespace

Authority::Authority(std::string directory, const std::string& name)
    : directory_(std::move(directory)),
      file_(directory_ + "/" + name + ".pem"),
      ca_(rpc::MakeCertificate({.name = name}, nullptr)) {
  Write(name, ca_);
}

void Authority::Issue(const std::string& name, int days) const {
  Write(name, rpc::MakeCertificate(
                  {.name = name, .hosts = {"127.0.0.1", "localhost"}, .days = days}, &ca_));
}

void Authority::Write(const std::string& name, const rpc::CertifiedKey& issued) const {
  Expect(issued.key != nullptr, "cannot be made");
  WriteFile(directory_ + "/" + name + ".key", [&issued](std::FILE* file) {
    return PEM_write_PrivateKey(file, issued.key.get(), nullptr, nullptr, 0, nullptr, nullptr);
  });
  WriteFile(directory_ + "/" + name + ".pem",
            [&issued](std::FILE* file) { return PEM_write_X509(file, issued.certificate.get()); });
}

}  // namespace lockstep::server::bench
