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

// Puts the new file in the old one's place, as those who renew certificates do.
template <class Writer>
void WriteFile(const std::string& path, const Writer& write) {
  const std::string next = path + ".next";
  std::FILE* const file = std::fopen(next.c_str(), "w");
  Expect(file != nullptr && write(file) == 1, path.c_str());
  Expect(std::fclose(file) == 0, path.c_str());
  Expect(std::rename(next.c_str(), path.c_str()) == 0, path.c_str());
}

}  // namespace

Authority::Authority(std::string folder, const std::string& name)
    : folder_(std::move(folder)),
      file_(folder_ + "/" + name + ".pem"),
      own_(rpc::MakeCertificate({.name = name}, nullptr)) {
  Write(name, own_);
}

void Authority::Issue(const std::string& name, int days) const {
  Write(name, rpc::MakeCertificate(
                  {.name = name, .hosts = {"127.0.0.1", "localhost"}, .days = days}, &own_));
}

void Authority::Write(const std::string& name, const rpc::CertifiedKey& made) const {
  Expect(made.key != nullptr, "cannot be made");
  WriteFile(folder_ + "/" + name + ".key", [&made](std::FILE* file) {
    return PEM_write_PrivateKey(file, made.key.get(), nullptr, nullptr, 0, nullptr, nullptr);
  });
  WriteFile(folder_ + "/" + name + ".pem",
            [&made](std::FILE* file) { return PEM_write_X509(file, made.certificate.get()); });
}

}  // namespace lockstep::server::bench
