#include "server/shell/daemon/listeners.h"

#include <string>
#include <utility>

#include "absl/strings/str_cat.h"

namespace lockstep::server {

std::optional<StartFailure> Listeners::Bind(Address* first, const std::vector<Address>& more) {
  std::vector<Address> addresses = {*first};
  addresses.insert(addresses.end(), more.begin(), more.end());
  for (const Address& address : addresses) {
    absl::StatusOr<std::unique_ptr<Listener>> bound = Listener::Bind(address);
    if (!bound.ok()) {
      return CannotListen(bound.status());
    }
    listeners_.push_back(*std::move(bound));
  }
  *first = listeners_.front()->address();
  return std::nullopt;
}

std::optional<StartFailure> Listeners::Start(const std::function<void(int)>& serve) {
  for (const std::unique_ptr<Listener>& listener : listeners_) {
    if (const absl::Status started = listener->Start(kept_descriptors_, serve); !started.ok()) {
      return CannotListen(started);
    }
  }
  return std::nullopt;
}

void Listeners::Stop() {
  for (const std::unique_ptr<Listener>& listener : listeners_) {
    listener->Stop();
  }
}

std::uint64_t Listeners::refused() const {
  std::uint64_t refused = 0;
  for (const std::unique_ptr<Listener>& listener : listeners_) {
    refused += listener->refused();
  }
  return refused;
}

StartFailure Listeners::CannotListen(const absl::Status& why) const {
  return {ExitCode::kAddressInUse, absl::StrCat(setting_, ": ", std::string(why.message()))};
}

}  // namespace lockstep::server
