#include "server/node/standby/ports.h"

#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "server/node/base/protection.h"
#include "server/node/base/tls_inspector.h"
#include "server/node/rpc/invoke.h"
#include "server/node/rpc/method_table.h"

namespace lockstep::server::standby {
namespace {

constexpr Duration kPortSurveyTimeout = Seconds(2);

Limits LimitsOfStatus(const v1::StatusResponse& status) {
  Limits limits;
  for (const v1::SettingValue& setting : status.shared_settings()) {
    std::uint64_t* const limit = setting.name() == "key-bytes-max"       ? &limits.key_bytes_max
                                 : setting.name() == "value-bytes-max"   ? &limits.value_bytes_max
                                 : setting.name() == "request-bytes-max" ? &limits.request_bytes_max
                                                                         : nullptr;
    if (std::uint64_t value = 0; limit != nullptr && absl::SimpleAtoi(setting.value(), &value)) {
      *limit = value;
    }
  }
  return limits;
}

// Calls `ask` with each address, and appends the responses to `ports`. Returns the first error.
template <class Ask>
absl::Status SurveyPorts(const Local& local, const std::vector<std::string>& addresses,
                         const Ask& ask, std::vector<MemberPort>* ports) {
  std::vector<absl::StatusOr<MemberPort>> results(addresses.size());
  std::vector<std::unique_ptr<net::Task>> tasks;
  tasks.reserve(addresses.size());
  for (std::size_t i = 0; i < addresses.size(); ++i) {
    tasks.push_back(local.node().environment->Spawn("standby-port",
                                                    [&, i] { results[i] = ask(addresses[i]); }));
  }
  tasks.clear();
  absl::Status error;
  for (absl::StatusOr<MemberPort>& result : results) {
    error.Update(result.status());
    if (result.ok()) {
      ports->push_back(*std::move(result));
    }
  }
  return error;
}

}  // namespace

absl::StatusOr<std::vector<MemberPort>> OwnPorts(const Local& local) {
  const ServiceContext& node = local.node();
  std::vector<MemberPort> ports = {{absl::StrCat("node ", node.settings->node_id.value),
                                    ClientPortOf(*node.settings), node.settings->core.limits}};
  if (node.tls_inspector != nullptr) {
    node.tls_inspector->AddOwnCertificates(&ports.front().port);
  }
  std::vector<std::string> addresses;
  for (const PeerLinkStats& link : node.links()) {
    if (link.connected) {
      addresses.push_back(link.address);
    }
  }
  v1::StatusRequest request;
  request.set_with_certificates(true);
  const auto ask = [&](const std::string& address) -> absl::StatusOr<MemberPort> {
    LOCKSTEP_ASSIGN_OR_RETURN(
        const auto status,
        rpc::Invoke<v1::StatusResponse>(
            *node.peer_transport, address, methods::kNativeStatus.path, request,
            {.deadline = node.Now() + kPortSurveyTimeout, .cancelled = local.is_canceled()}));
    if (status.shared_settings().empty()) {
      return absl::UnavailableError("it has not described its settings");
    }
    return MemberPort{absl::StrCat("node ", status.node_id()), ClientPortOf(status),
                      LimitsOfStatus(status)};
  };
  SurveyPorts(local, addresses, ask, &ports).IgnoreError();
  LOCKSTEP_RETURN_IF_ERROR(local.CheckCanceled());
  return ports;
}

absl::StatusOr<std::vector<MemberPort>> OtherPorts(const Local& local, const Link& link) {
  LOCKSTEP_ASSIGN_OR_RETURN(const Endpoints endpoints, EndpointsOf(link));
  std::vector<MemberPort> ports;
  if (!endpoints.uses_tls) {
    ports.push_back({absl::StrCat("the member at ", endpoints.addresses.front()), {}});
    ports.front().port.set_plaintext(true);
    return ports;
  }
  const auto ask = [&local](const std::string& address) -> absl::StatusOr<MemberPort> {
    LOCKSTEP_ASSIGN_OR_RETURN(v1::ClientPort port,
                              local.node().tls_inspector->Probe(address, local.is_canceled()));
    return MemberPort{absl::StrCat("the member at ", address), std::move(port)};
  };
  const absl::Status error = SurveyPorts(local, endpoints.addresses, ask, &ports);
  LOCKSTEP_RETURN_IF_ERROR(ports.empty() ? error : local.CheckCanceled());
  return ports;
}

}  // namespace lockstep::server::standby
