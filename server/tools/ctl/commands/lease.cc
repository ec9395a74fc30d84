// `lockstepctl lease`: grants, revokes, lists, shows and renews leases.

#include <CLI/CLI.hpp>
#include <algorithm>
#include <chrono>
#include <cstdint>
#include <iostream>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/node/base/text.h"
#include "server/tools/ctl/command.h"
#include "server/tools/ctl/flags.h"
#include "server/tools/ctl/output/output.h"
#include "storage/status.h"

namespace lockstep::server::ctl {
namespace {

Json LeaseJson(std::int64_t lease, std::int64_t ttl) {
  return OkJson().Text("lease", LeaseDigits(lease)).Number("ttl", ttl);
}

// The JSON has "ok": true, because it is normal for a lease to expire.
Printed PrintLeaseNotFound(std::int64_t lease, bool json) {
  if (json) {
    return PrintJson(LeaseJson(lease, 0), ExitCode::kNotFound);
  }
  return {ExitCode::kNotFound, "",
          absl::StrCat("lockstepctl: there is no lease ", LeaseDigits(lease), "\n")};
}

class LeaseGrantCommand final : public Command {
 public:
  void DeclareFlags(CLI::App& app) override {
    app.add_option("TTL", ttl_text_, "Time to live, such as 60s.")->required();
    app.add_option("--id", lease_text_,
                   "ID of the new lease, in hexadecimal. Default: chosen by the cluster.")
        ->type_name("LEASE");
  }

  absl::Status Parse(const Context&) override {
    LOCKSTEP_ASSIGN_OR_RETURN(ttl_, ParseSeconds("lease grant: TTL", ttl_text_));
    LOCKSTEP_ASSIGN_OR_RETURN(lease_, ParseLease("lease grant --id", lease_text_));
    return absl::OkStatus();
  }

  Printed Run(const Context& context) override {
    pb::LeaseGrantRequest request;
    request.set_ttl(ttl_);
    request.set_id(lease_);
    const net::Outcome<pb::LeaseGrantResponse> outcome = context.client->LeaseGrant(request);
    if (!outcome.done()) {
      return PrintFailure(outcome, context.json);
    }
    const std::int64_t lease = outcome.value().id();
    const std::int64_t ttl = outcome.value().ttl();
    if (context.json) {
      return PrintJson(LeaseJson(lease, ttl));
    }
    Printed printed = PrintLine(LeaseDigits(lease));
    if (ttl != ttl_) {
      printed.err =
          absl::StrCat("lockstepctl: the TTL was raised to ", ttl, " s, the cluster's minimum\n");
    }
    return printed;
  }

 private:
  std::string ttl_text_;
  std::optional<std::string> lease_text_;
  std::int64_t ttl_ = 0;    // seconds
  std::int64_t lease_ = 0;  // 0: the cluster chooses
};

class LeaseRevokeCommand final : public Command {
 public:
  void DeclareFlags(CLI::App& app) override {
    app.add_option("LEASE", lease_texts_, "Lease IDs, in hexadecimal.")->required();
  }

  absl::Status Parse(const Context&) override {
    for (const std::string& text : lease_texts_) {
      LOCKSTEP_ASSIGN_OR_RETURN(leases_.emplace_back(), ParseLease("lease revoke", text));
    }
    return absl::OkStatus();
  }

  Printed Run(const Context& context) override {
    std::uint64_t revoked = 0;
    for (const std::int64_t lease : leases_) {
      const net::Outcome<pb::LeaseRevokeResponse> outcome = context.client->LeaseRevoke(lease);
      if (outcome.done()) {
        ++revoked;
      } else if (!outcome.Is(net::ErrorCause::kLeaseNotFound)) {
        return PrintIncomplete(*outcome.error(), revoked > 0, context.json);
      }
    }
    const ExitCode code = revoked == leases_.size() ? ExitCode::kOk : ExitCode::kNotFound;
    if (context.json) {
      return PrintJson(OkJson().Number("revoked", revoked), code);
    }
    return {code, absl::StrCat("revoked ", revoked, " of ", leases_.size(), "\n"), ""};
  }

 private:
  std::vector<std::string> lease_texts_;
  std::vector<std::int64_t> leases_;
};

class LeaseListCommand final : public Command {
 public:
  Printed Run(const Context& context) override {
    const net::Outcome<pb::LeaseLeasesResponse> outcome = context.client->LeaseLeases();
    if (!outcome.done()) {
      return PrintFailure(outcome, context.json);
    }
    if (context.json) {
      const auto to_json = [](const pb::LeaseStatus& one) {
        return JsonString(LeaseDigits(one.id()));
      };
      return PrintJson(OkJson().Raw("leases", JsonArray(outcome.value().leases(), to_json)));
    }
    Printed printed;
    for (const pb::LeaseStatus& one : outcome.value().leases()) {
      absl::StrAppend(&printed.out, LeaseDigits(one.id()), "\n");
    }
    return printed;
  }
};

class LeaseShowCommand final : public Command {
 public:
  void DeclareFlags(CLI::App& app) override {
    app.add_option("LEASE", lease_text_, "Lease ID, in hexadecimal.")->required();
  }

  absl::Status Parse(const Context&) override {
    LOCKSTEP_ASSIGN_OR_RETURN(lease_, ParseLease("lease show", lease_text_));
    return absl::OkStatus();
  }

  Printed Run(const Context& context) override {
    pb::LeaseTimeToLiveRequest request;
    request.set_id(lease_);
    request.set_keys(true);
    const net::Outcome<pb::LeaseTimeToLiveResponse> outcome =
        context.client->LeaseTimeToLive(request);
    if (!outcome.done()) {
      return PrintFailure(outcome, context.json);
    }
    const pb::LeaseTimeToLiveResponse& lease = outcome.value();
    if (lease.ttl() < 0) {
      return PrintLeaseNotFound(lease_, context.json);
    }
    if (context.json) {
      const auto to_json = [](const std::string& key) { return Json().Bytes("key", key).Object(); };
      return PrintJson(OkJson()
                           .Text("lease", LeaseDigits(lease.id()))
                           .Number("left", lease.ttl())
                           .Number("ttl", lease.grantedttl())
                           .Raw("keys", JsonArray(lease.keys(), to_json)));
    }
    Printed printed;
    printed.out = absl::StrCat(lease.ttl(), " s left of ", lease.grantedttl(), "\n");
    for (const std::string& key : lease.keys()) {
      absl::StrAppend(&printed.out, "key ", Quoted(key), "\n");
    }
    return printed;
  }

 private:
  std::string lease_text_;
  std::int64_t lease_ = 0;
};

class LeaseKeepAliveCommand final : public Command {
 public:
  void DeclareFlags(CLI::App& app) override {
    app.add_option("LEASE", lease_text_, "Lease ID, in hexadecimal.")->required();
    app.add_flag("--once", once_, "Renew the lease once and exit.");
  }

  absl::Status Parse(const Context&) override {
    LOCKSTEP_ASSIGN_OR_RETURN(lease_, ParseLease("lease keep-alive", lease_text_));
    return absl::OkStatus();
  }

  Printed Run(const Context& context) override {
    Duration timeout = context.timeout;
    std::chrono::steady_clock::time_point expires_at;
    while (true) {
      const auto sent_at = std::chrono::steady_clock::now();
      const net::Outcome<std::vector<std::int64_t>> outcome =
          context.client->LeaseKeepAlive({lease_}, {.timeout = timeout});
      if (!outcome.done()) {
        if (std::chrono::steady_clock::now() < expires_at) {
          continue;
        }
        return PrintFailure(outcome, context.json);
      }
      const std::int64_t ttl = outcome.value().front();
      if (ttl <= 0) {
        return PrintLeaseNotFound(lease_, context.json);
      }
      std::cout << (context.json ? LeaseJson(lease_, ttl).Line()
                                 : absl::StrCat("renewed for ", ttl, " s\n"))
                << std::flush;
      if (once_ || !std::cout) {
        return {};
      }
      // A member that does not respond must not use up the TTL.
      timeout = std::min(timeout, Seconds(ttl) / 3);
      expires_at = sent_at + std::chrono::seconds(ttl);
      std::this_thread::sleep_until(sent_at + std::chrono::milliseconds(ttl * 1000 / 3));
    }
  }

 private:
  std::string lease_text_;
  std::int64_t lease_ = 0;
  bool once_ = false;
};

}  // namespace

void AddLease(CLI::App& app, CommandSet& commands) {
  CLI::App& lease =
      commands.AddFamily(app, "lease", "Manage leases, which delete their keys when they expire.",
                         "one of grant, revoke, list, show and keep-alive; see --help");
  commands.Add<LeaseGrantCommand>(lease, "grant", "Grant a lease and print its ID.");
  commands.Add<LeaseRevokeCommand>(lease, "revoke", "Revoke leases and delete their keys.");
  commands.Add<LeaseListCommand>(lease, "list", "List all leases, in order of expiry.");
  commands.Add<LeaseShowCommand>(lease, "show", "Show a lease's remaining TTL and its keys.");
  commands.Add<LeaseKeepAliveCommand>(
      lease, "keep-alive", "Renew a lease continuously, until interrupted or the lease is gone.");
}

}  // namespace lockstep::server::ctl
