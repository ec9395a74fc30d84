#include "server/shell/rpc/node_transport.h"

#include "absl/status/status.h"
#include "absl/strings/escaping.h"
#include "net/srv.h"
#include "net/status.h"
#include "net/system_environment.h"
#include "server/node/base/address.h"
#include "server/shell/rpc/client_connection.h"

namespace lockstep::server::rpc {
namespace {

net::CallResult FailedCall(const absl::Status& status, bool was_sent) {
  return {{.code = status.code(), .text = std::string(status.message()), .was_sent = was_sent}};
}

}  // namespace

net::CallResult NodeTransport::Call(const std::string& address, std::string_view method,
                                    std::string_view request,
                                    const net::CallParameters& parameters) {
  const absl::StatusOr<Address> parsed = ParseAddress(address);
  if (!parsed.ok()) {
    return FailedCall(absl::UnavailableError(parsed.status().message()), false);
  }
  const Instant now = net::SystemEnvironment().Now();
  if (parameters.deadline <= now) {
    return FailedCall(absl::DeadlineExceededError(address + ": timed out"), false);
  }
  InvokeOptions options{.timeout = parameters.deadline - now,
                        .tls = tls_.get(),
                        .connect_timeout = parameters.connect_deadline - now};
  if (parameters.cancelled != nullptr) {
    options.cancelled = parameters.cancelled;
  }

  ClientCall call;
  call.SetRequest(request);
  call.WantHeader(net::kErrorMetadataKey);
  if (parameters.deadline != Instant::Never()) {
    call.SetTimeout(options.timeout);
  }
  for (const auto& [name, value] : parameters.headers) {
    call.SetHeader(name, value);
  }

  if (const CallOutcome outcome = RunCall(*parsed, method, options, &call); !outcome.status.ok()) {
    return FailedCall(outcome.status, outcome.was_sent);
  }
  if (call.status().ok()) {
    return {.status = {}, .response = std::string(call.response())};
  }
  net::CallResult result = FailedCall(call.status(), true);
  if (!absl::Base64Unescape(call.wanted_header(), &result.status.detail)) {
    result.status.detail.clear();
  }
  return result;
}

absl::StatusOr<std::vector<std::string>> NodeTransport::LookUp(const std::string& service,
                                                               const std::string& domain,
                                                               Duration timeout) {
  return net::LookUpService(service, domain, {.server = dns_server_, .timeout = timeout});
}

}  // namespace lockstep::server::rpc
