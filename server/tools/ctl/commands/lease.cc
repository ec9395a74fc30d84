#include "server/tools/ctl/commands/lease.h"

#include <algorithm>
#include <chrono>
#include <iostream>
#include <string>
#include <thread>

#include "absl/strings/str_cat.h"
#include "server/node/base/text.h"
#include "server/tools/ctl/cluster.h"
#include "server/tools/ctl/output/json.h"

namespace lockstep::server::ctl {
namespace {

std::uint64_t Number(std::int64_t seconds) { return static_cast<std::uint64_t>(seconds); }

// No error: a lease that has ended is what leases are for.
Printed PrintGone(std::int64_t lease, bool json) {
  if (json) {
    return {
        ExitCode::kNotFound,
        Json().Bool("ok", true).Text("lease", LeaseDigits(lease)).Number("ttl", 0).Object() + "\n",
        ""};
  }
  return {ExitCode::kNotFound, "",
          absl::StrCat("lockstepctl: there is no lease ", LeaseDigits(lease), "\n")};
}

}  // namespace

Printed Run(const LeaseGrantCommand& command, const Invocation& invocation, net::Client& client) {
  pb::LeaseGrantRequest request;
  request.set_ttl(command.time_to_live);
  request.set_id(command.lease);
  const net::Outcome<pb::LeaseGrantResponse> outcome = client.LeaseGrant(request);
  if (!outcome.done()) {
    return PrintFailure(outcome, invocation.json);
  }
  const std::string lease = LeaseDigits(outcome.value().id());
  const std::int64_t ttl = outcome.value().ttl();
  Printed printed;
  if (invocation.json) {
    printed.out =
        Json().Bool("ok", true).Text("lease", lease).Number("ttl", Number(ttl)).Object() + "\n";
    return printed;
  }
  printed.out = lease + "\n";
  if (ttl != command.time_to_live) {
    printed.err =
        absl::StrCat("lockstepctl: the TTL was raised to ", ttl, " s, the cluster's minimum\n");
  }
  return printed;
}

Printed Run(const LeaseRevokeCommand& command, const Invocation& invocation, net::Client& client) {
  std::uint64_t revoked = 0;
  for (const std::int64_t lease : command.leases) {
    const net::Outcome<pb::LeaseRevokeResponse> outcome = client.LeaseRevoke(lease);
    if (outcome.done()) {
      ++revoked;
    } else if (!outcome.Is(net::ErrorCause::kLeaseNotFound)) {
      return PrintIncomplete(*outcome.error(), revoked > 0, invocation.json);
    }
  }
  const ExitCode code = revoked == command.leases.size() ? ExitCode::kOk : ExitCode::kNotFound;
  if (invocation.json) {
    return {code, Json().Bool("ok", true).Number("revoked", revoked).Object() + "\n", ""};
  }
  return {code, absl::StrCat("revoked ", revoked, " of ", command.leases.size(), "\n"), ""};
}

Printed Run(const LeaseListCommand&, const Invocation& invocation, net::Client& client) {
  const net::Outcome<pb::LeaseLeasesResponse> outcome = client.LeaseLeases();
  if (!outcome.done()) {
    return PrintFailure(outcome, invocation.json);
  }
  Printed printed;
  if (invocation.json) {
    const auto to_json = [](const pb::LeaseStatus& one) {
      return JsonString(LeaseDigits(one.id()));
    };
    printed.out = Json()
                      .Bool("ok", true)
                      .Raw("leases", JsonArray(outcome.value().leases(), to_json))
                      .Object() +
                  "\n";
    return printed;
  }
  for (const pb::LeaseStatus& one : outcome.value().leases()) {
    absl::StrAppend(&printed.out, LeaseDigits(one.id()), "\n");
  }
  return printed;
}

Printed Run(const LeaseShowCommand& command, const Invocation& invocation, net::Client& client) {
  pb::LeaseTimeToLiveRequest request;
  request.set_id(command.lease);
  request.set_keys(true);
  const net::Outcome<pb::LeaseTimeToLiveResponse> outcome = client.LeaseTimeToLive(request);
  if (!outcome.done()) {
    return PrintFailure(outcome, invocation.json);
  }
  const pb::LeaseTimeToLiveResponse& lease = outcome.value();
  if (lease.ttl() < 0) {
    return PrintGone(command.lease, invocation.json);
  }
  Printed printed;
  if (invocation.json) {
    const auto to_json = [](const std::string& key) { return Json().Bytes("key", key).Object(); };
    printed.out = Json()
                      .Bool("ok", true)
                      .Text("lease", LeaseDigits(lease.id()))
                      .Number("left", Number(lease.ttl()))
                      .Number("ttl", Number(lease.grantedttl()))
                      .Raw("keys", JsonArray(lease.keys(), to_json))
                      .Object() +
                  "\n";
    return printed;
  }
  printed.out = absl::StrCat(lease.ttl(), " s left of ", lease.grantedttl(), "\n");
  for (const std::string& key : lease.keys()) {
    absl::StrAppend(&printed.out, "key ", Quoted(key), "\n");
  }
  return printed;
}

Printed Run(const LeaseKeepAliveCommand& command, const Invocation& invocation,
            net::Client& client) {
  Duration timeout = invocation.timeout;
  std::chrono::steady_clock::time_point ends;  // unless it is renewed
  while (true) {
    const auto asked = std::chrono::steady_clock::now();
    const net::Outcome<std::vector<std::int64_t>> outcome =
        client.LeaseKeepAlive({command.lease}, {.timeout = timeout});
    if (!outcome.done()) {
      if (std::chrono::steady_clock::now() < ends) {
        continue;
      }
      return PrintFailure(outcome, invocation.json);
    }
    const std::int64_t ttl = outcome.value().front();
    if (ttl <= 0) {
      return PrintGone(command.lease, invocation.json);
    }
    std::cout << (invocation.json ? Json().Bool("ok", true)
                                            .Text("lease", LeaseDigits(command.lease))
                                            .Number("ttl", Number(ttl))
                                            .Object() +
                                        "\n"
                                  : absl::StrCat("renewed for ", ttl, " s\n"))
              << std::flush;
    if (command.once || !std::cout) {
      return {};
    }
    // A member that does not respond must not use up the TTL.
    timeout = std::min(timeout, Seconds(ttl) / 3);
    ends = asked + std::chrono::seconds(ttl);
    std::this_thread::sleep_until(asked + std::chrono::milliseconds(ttl * 1000 / 3));
  }
}

}  // namespace lockstep::server::ctl
