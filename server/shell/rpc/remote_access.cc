#include "server/shell/rpc/remote_access.h"

#include <algorithm>
#include <filesystem>
#include <memory>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "server/shell/os/read_file.h"
#include "server/shell/rpc/client_connection.h"
#include "server/shell/rpc/pooled_transport.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

// Kubernetes keeps a Secret's files in a directory whose name begins with two dots. Their default mode is 0644, but
// only the pod can reach them.
bool IsReadableByAll(const std::string& path) {
  namespace fs = std::filesystem;
  std::error_code error;
  const fs::path file = fs::canonical(path, error);
  return !error && !file.parent_path().filename().string().starts_with("..") &&
         (fs::status(file, error).permissions() & fs::perms::others_read) != fs::perms::none;
}

absl::Status ReadUserFile(const std::string& path, RemoteAccess* access) {
  const auto refuse = [](const auto&... cause) {
    return absl::InvalidArgumentError(absl::StrCat("standby-user-file: ", cause...));
  };
  const absl::StatusOr<std::string> text = ReadTextFile(path);
  if (!text.ok()) {
    return refuse(text.status().message());
  }
  if (IsReadableByAll(path)) {
    return refuse(path,
                  ": all users can read this password: give the file to the user of lockstepd, "
                  "with mode 0600");
  }
  const std::vector<std::string> lines =
      absl::StrSplit(*text, absl::ByAnyChar("\r\n"), absl::SkipWhitespace());
  const std::size_t colon = lines.size() == 1 ? lines.front().find(':') : std::string::npos;
  if (colon == 0 || colon == std::string::npos) {
    return refuse(path, ": expected one line of NAME:PASSWORD");
  }
  access->user = lines.front().substr(0, colon);
  access->password = lines.front().substr(colon + 1);
  return absl::OkStatus();
}

// The addresses come from a request, which any client of a cluster without authentication may send. So only the
// settings can vouch for them.
absl::Status CheckMayGetPassword(const Settings& settings,
                                 const std::vector<std::string>& addresses) {
  for (const std::string& address : addresses) {
    const auto is_same = [&](const Address& trusted) { return trusted.ToString() == address; };
    if (settings.standby_trusted_ca_file.empty() &&
        std::ranges::none_of(settings.standby_trusted_addresses, is_same)) {
      return absl::InvalidArgumentError(
          absl::StrCat("this member sends the password of standby-user-file only to servers that "
                       "its settings trust: set standby-trusted-ca-file, or add ",
                       address, " to standby-trusted-address"));
    }
  }
  return absl::OkStatus();
}

}  // namespace

bool AcceptsConnections(const std::string& address, Duration timeout) {
  const absl::StatusOr<Address> parsed = ParseAddress(address);
  return parsed.ok() &&
         rpc::ClientConnection::Open(
             *parsed, timeout, nullptr, [](rpc::ClientCall&) {}, [] { return false; })
             .ok();
}

bool HasRemoteTlsSettings(const Settings& settings) {
  return !settings.standby_trusted_ca_file.empty() || !settings.standby_cert_file.empty() ||
         !settings.standby_key_file.empty();
}

absl::StatusOr<std::shared_ptr<const rpc::TlsClient>> LoadRemoteTls(const Settings& settings,
                                                                    bool uses_tls) {
  if (!uses_tls && HasRemoteTlsSettings(settings)) {
    return absl::InvalidArgumentError(
        "standby-trusted-ca-file or standby-cert-file is set, so the URLs must begin with "
        "https://");
  }
  if (settings.standby_cert_file.empty() != settings.standby_key_file.empty()) {
    return absl::InvalidArgumentError(
        "set both standby-cert-file and standby-key-file, or neither");
  }
  auto tls = rpc::TlsClient::Load({.enabled = uses_tls,
                                   .ca_file = settings.standby_trusted_ca_file,
                                   .cert_file = settings.standby_cert_file,
                                   .key_file = settings.standby_key_file},
                                  {.version_min = settings.tls_version_min,
                                   .version_max = settings.tls_version_max,
                                   .cipher_suites = settings.cipher_suites});
  if (!tls.ok()) {
    return absl::InvalidArgumentError(
        absl::StrCat("standby-trusted-ca-file, standby-cert-file or standby-key-file: ",
                     tls.status().message()));
  }
  return tls;
}

absl::StatusOr<RemoteAccess> LoadRemoteAccess(const Settings& settings,
                                              const std::vector<std::string>& addresses,
                                              bool uses_tls) {
  LOCKSTEP_ASSIGN_OR_RETURN(const auto tls, LoadRemoteTls(settings, uses_tls));
  RemoteAccess access{.transport = std::make_shared<rpc::PooledTransport>(tls)};
  if (!settings.standby_user_file.empty()) {
    LOCKSTEP_RETURN_IF_ERROR(CheckMayGetPassword(settings, addresses));
    LOCKSTEP_RETURN_IF_ERROR(ReadUserFile(settings.standby_user_file, &access));
  }
  return access;
}

}  // namespace lockstep::server
