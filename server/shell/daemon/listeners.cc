#include "server/shell/daemon/listeners.h"

#include <string>
#include <utility>

#include "absl/strings/str_cat.h"

namespace lockstep::server {

std::optional<StartFailure> Listeners::Bind(Address* first, const std::vector<Url>& urls) {
  const Address wanted = *first;
  // Without URLs, the port's TLS settings decide.
  for (const Url& url :
       urls.empty() ? std::vector<Url>{{.is_encrypted = true, .address = wanted}} : urls) {
    absl::StatusOr<std::unique_ptr<Listener>> bound =
        url.socket_path.empty() ? Listener::Bind(url.address) : Listener::BindUnix(url.socket_path);
    if (!bound.ok()) {
      return CannotListen(bound.status());
    }
    if (url.address == wanted) {
      *first = (*bound)->address();
    }
    listeners_.push_back({*std::move(bound), !url.is_encrypted});
  }
  return std::nullopt;
}

std::optional<StartFailure> Listeners::Start(const std::function<void(int, bool)>& serve) {
  for (const Bound& each : listeners_) {
    const absl::Status started = each.listener->Start(
        kept_descriptors_, [serve, is_plaintext = each.is_plaintext](int connection) {
          serve(connection, is_plaintext);
        });
    if (!started.ok()) {
      return CannotListen(started);
    }
  }
  return std::nullopt;
}

void Listeners::Stop() {
  for (const Bound& each : listeners_) {
    each.listener->Stop();
  }
}

std::uint64_t Listeners::refused() const {
  std::uint64_t refused = 0;
  for (const Bound& each : listeners_) {
    refused += each.listener->refused();
  }
  return refused;
}

StartFailure Listeners::CannotListen(const absl::Status& why) const {
  return {ExitCode::kAddressInUse, absl::StrCat(setting_, ": ", std::string(why.message()))};
}

}  // namespace lockstep::server
