// Turns a user's limits into inputs of admission: whether a request is within its rate, which client it counts as, and
// whether it may add to the history. It also reports the use of all limits. The state machine checks bytes, keys and
// leases, because those are replicated.

#ifndef LOCKSTEP_CORE_ADMISSION_USER_LIMITER_H_
#define LOCKSTEP_CORE_ADMISSION_USER_LIMITER_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/kv/machine/machine.h"
#include "core/raft/node.h"
#include "core/replica/retention.h"
#include "core/replica/watches.h"
#include "core/request.h"

namespace lockstep {

class UserLimiter {
 public:
  // The arguments must outlive this.
  UserLimiter(const raft::Node& node, const kv::Machine& machine, const Watches& watches,
              const Retention& retention)
      : node_(node), machine_(machine), watches_(watches), retention_(retention) {}

  // Returns a refusal if the request exceeds its user's rate. If the user has a weight, its requests are spread over
  // that many values of `request.client`, and so get that many shares of every queue.
  std::optional<Refusal> Admit(Request& request, Instant now) {
    return machine_.auth().limited_users().empty() && senders_.empty() ? std::nullopt
                                                                       : AdmitLimited(request, now);
  }
  // Returns a refusal if the command could cause an early compaction, which would cost all users their history.
  std::optional<Refusal> CheckHistory(const kv::CommandView& command,
                                      const kv::Credentials& credentials) const;

  // REQUIRES: the user exists.
  kv::UserUsage UsageOf(const std::string& name, kv::Work& work) const;

 private:
  // What this member knows of a user's recent requests.
  struct Sender {
    // When it would have the whole burst again: the generic cell rate algorithm (ITU-T I.371).
    Instant idle_at;
    std::int64_t second = 0;  // of the last admitted request
    std::uint64_t in_second = 0;
    std::uint64_t in_previous_second = 0;
    std::uint64_t turn = 0;

    bool TryAdmit(std::uint64_t per_second, Instant now);
    std::uint64_t CountInSecondBefore(Instant now) const;
  };

  std::optional<Refusal> AdmitLimited(Request& request, Instant now);

  const raft::Node& node_;
  const kv::Machine& machine_;
  const Watches& watches_;
  const Retention& retention_;
  std::map<std::string, Sender, std::less<>> senders_;
  std::uint64_t auth_revision_ = 0;  // when senders_ last had only users with limits
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_ADMISSION_USER_LIMITER_H_
