#include "server/tools/ctl/hold_command.h"

#include <algorithm>
#include <chrono>
#include <iostream>
#include <memory>
#include <thread>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "server/node/base/text.h"
#include "server/shell/os/interrupt.h"
#include "server/tools/ctl/cluster.h"
#include "server/tools/ctl/job.h"
#include "server/tools/ctl/json.h"
#include "server/tools/ctl/key_variables.h"
#include "server/tools/ctl/lease_keeper.h"
#include "server/tools/ctl/program.h"

namespace lockstep::server::ctl {
namespace {

using Clock = std::chrono::steady_clock;

constexpr std::chrono::milliseconds kLookEvery(20);

// The lock service reports every error as UNKNOWN, as etcd's does. An error is taken for permanent if it ends
// this many attempts in a row, each within kImmediately, although leases are granted in between.
constexpr int kRepeatedErrorsMax = 10;
constexpr std::chrono::seconds kImmediately(2);

// What is held, and by which lease.
struct Held {
  std::int64_t lease = 0;
  std::int64_t revision = 0;  // grows from one holder to the next
  std::string key;
  std::unique_ptr<LeaseKeeper> keeper;
};

// A job gets SIGTERM when a quarter of the TTL is left, and SIGKILL shortly before the lease expires.
JobDeadlines DeadlinesOf(const LeaseKeeper& keeper) {
  const std::chrono::nanoseconds ttl = keeper.time_to_live();
  const Clock::time_point expiry =
      keeper.lost() ? std::min(keeper.expiry(), Clock::now() + ttl / 4) : keeper.expiry();
  return {.terminate = expiry - ttl / 4, .kill = expiry - ttl / 20};
}

bool MustStop(const LeaseKeeper& keeper) {
  return keeper.lost() || Clock::now() >= DeadlinesOf(keeper).terminate;
}

class Holder {
 public:
  Holder(const HoldCommand& command, const Invocation& invocation)
      : command_(command),
        json_(invocation.json),
        what_(command.value ? "the leadership" : "the lock"),
        client_(ClusterOf(invocation)),
        cluster_(ClusterOf(invocation)) {}

  Printed Run() {
    std::variant<Held, Printed> taken = Take();
    if (auto* const printed = std::get_if<Printed>(&taken)) {
      return *printed;
    }
    const Held held = std::get<Held>(std::move(taken));
    Printed printed = command_.program.empty() ? Wait(held) : RunProgram(held);
    if (lost_ || held.keeper->lost()) {
      Tell(what_ +
           " was lost before the end: the lease was not renewed in time or was revoked, or the key "
           "was deleted");
      if (printed.code == ExitCode::kOk) {
        printed.code = ExitCode::kUnknown;
      }
    }
    // A lease that could not be renewed is about to expire; trying to revoke it would only delay the exit.
    if (Clock::now() < held.keeper->expiry() - held.keeper->time_to_live() / 4) {
      Release(held.lease, Clock::now());
    }
    return printed;
  }

 private:
  bool IsOver() const {
    return bench::InterruptedBy() != 0 || (give_up_at_ && Clock::now() >= *give_up_at_);
  }

  // Asks for a place in the queue until it is this one's turn. Each time with another lease: of a
  // place whose member was lost, nobody knows whether it is still there, or for how long.
  std::variant<Held, Printed> Take() {
    std::string last_error;
    int repeated = 0;
    while (true) {
      const Clock::time_point asked = Clock::now();
      pb::LeaseGrantRequest request;
      request.set_ttl(command_.time_to_live);
      const net::Outcome<pb::LeaseGrantResponse> granted = client_.LeaseGrant(request);
      if (!granted.done()) {
        return PrintFailure(granted, json_);
      }
      // --wait limits the time in the queue; --timeout limits the search for a working member.
      if (command_.wait && !give_up_at_) {
        give_up_at_ = Clock::now() + std::chrono::nanoseconds(command_.wait->ns);
      }
      Held held{.lease = granted.value().id(), .revision = 0, .key = "", .keeper = nullptr};
      held.keeper = std::make_unique<LeaseKeeper>(cluster_, held.lease,
                                                  Seconds(granted.value().ttl()), asked);
      const Clock::time_point queued = Clock::now();
      std::optional<net::Error> error = Queue(&held);
      const bool has_waited = Clock::now() - queued > kImmediately;
      if (!error && !MustStop(*held.keeper)) {
        held.keeper->Watch(held.key);
        return held;
      }
      if (!error || held.keeper->lost()) {
        error = net::UnknownError("the lease was not renewed in time");
      }
      const Clock::time_point expiry = held.keeper->expiry();
      held.keeper = nullptr;
      Release(held.lease, expiry);
      if (const int signal = bench::InterruptedBy(); signal != 0) {
        return Printed{static_cast<ExitCode>(128 + signal), "", ""};
      }
      if (IsOver()) {
        return Print(net::NotDone{net::ErrorKind::kDeadline,
                                  "the time to wait was over, and somebody else holds it"},
                     json_);
      }
      repeated = !has_waited && error->text == last_error ? repeated + 1 : 1;
      last_error = error->text;
      if (error->kind == net::ErrorKind::kInvalid || repeated == kRepeatedErrorsMax) {
        return Print(net::NotDone{net::ErrorKind::kInvalid, error->text}, json_);
      }
      if (repeated == 1) {
        Tell(absl::StrCat("lost the place in the queue, queuing again: ", error->text));
      }
      std::this_thread::sleep_for(kLookEvery);
    }
  }

  // Nullopt: it is held.
  std::optional<net::Error> Queue(Held* held) {
    const auto give_up = [this, held] { return IsOver() || held->keeper->lost(); };
    if (command_.value) {
      v3electionpb::CampaignRequest request;
      request.set_name(command_.name);
      request.set_lease(held->lease);
      request.set_value(*command_.value);
      const net::Outcome<v3electionpb::CampaignResponse> outcome =
          client_.Campaign(request, give_up);
      if (outcome.done()) {
        held->key = outcome.value().leader().key();
        held->revision = outcome.value().leader().rev();
      }
      return ErrorOf(outcome);
    }
    v3lockpb::LockRequest request;
    request.set_name(command_.name);
    request.set_lease(held->lease);
    const net::Outcome<v3lockpb::LockResponse> outcome = client_.Lock(request, give_up);
    if (outcome.done()) {
      held->key = outcome.value().key();
      held->revision = outcome.value().header().revision();
    }
    return ErrorOf(outcome);
  }

  Printed Wait(const Held& held) {
    std::cout << (json_ ? Json()
                              .Bool("ok", true)
                              .Bytes("key", held.key)
                              .Text("lease", LeaseDigits(held.lease))
                              .Number("revision", static_cast<std::uint64_t>(held.revision))
                              .Object()
                        : Quoted(held.key))
              << "\n"
              << std::flush;
    while (bench::InterruptedBy() == 0 && !lost_) {
      std::this_thread::sleep_for(kLookEvery);
      lost_ = MustStop(*held.keeper);
    }
    return {};
  }

  Printed RunProgram(const Held& held) {
    Program::Variables variables = KeyVariables(held.key);
    variables.emplace_back("LOCKSTEP_LEASE", LeaseDigits(held.lease));
    variables.emplace_back("LOCKSTEP_REVISION", std::to_string(held.revision));
    const absl::StatusOr<int> status = RunJob(
        command_.program, variables, [&held] { return DeadlinesOf(*held.keeper); },
        [this](JobEvent event) {
          if (event == JobEvent::kTerminated) {
            lost_ = true;
            Tell("cannot keep " + what_ + ": stopping the command with SIGTERM, then SIGKILL");
          } else if (event == JobEvent::kLingering) {
            Tell("keeping " + what_ + " until the command's background processes have exited");
          }
        });
    if (!status.ok()) {
      return {static_cast<ExitCode>(kProgramNotRun), "",
              absl::StrCat("lockstepctl: ", std::string(status.status().message()), "\n")};
    }
    return {static_cast<ExitCode>(*status), "", ""};
  }

  void Release(std::int64_t lease, Clock::time_point retry_until) {
    do {
      const std::optional<net::Error> error = ErrorOf(client_.LeaseRevoke(lease));
      if (!error || error->kind == net::ErrorKind::kInvalid) {
        return;
      }
      std::this_thread::sleep_for(kLookEvery);
    } while (Clock::now() < retry_until && !IsOver());
    Tell(absl::StrCat("could not release ", what_, ": it expires within ", command_.time_to_live,
                      " s"));
  }

  const HoldCommand& command_;
  const bool json_;
  const std::string what_;
  EtcdClient client_;
  const EtcdClientOptions cluster_;
  std::optional<Clock::time_point> give_up_at_;
  bool lost_ = false;
};

}  // namespace

Printed Run(const HoldCommand& command, const Invocation& invocation) {
  bench::CatchInterrupts();
  return Holder(command, invocation).Run();
}

}  // namespace lockstep::server::ctl
