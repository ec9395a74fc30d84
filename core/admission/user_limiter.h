// Turns a user's limits into inputs of admission: whether a request is within its rate, which client it counts as, and
// whether the log may take its write. It also reports the use of all limits. The state machine checks bytes, keys and
// leases, because those are replicated.

#ifndef LOCKSTEP_CORE_ADMISSION_USER_LIMITER_H_
#define LOCKSTEP_CORE_ADMISSION_USER_LIMITER_H_

#include <cstdint>
#include <deque>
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
  // At a leader, returns a refusal if the command would make all other writes wait for long, or could cause an early
  // compaction, which costs all users their history. Proposed() must follow if the log takes the command.
  std::optional<Refusal> CheckWrite(const kv::CommandView& command,
                                    const kv::Credentials& credentials);
  void Proposed(const kv::CommandView& command, const kv::Credentials& credentials, Index index);

  // REQUIRES: the user exists.
  kv::UserUsage UsageOf(const std::string& name, kv::Work& work) const;

 private:
  struct PutBytes {
    std::uint64_t all = 0;
    std::uint64_t of_existing_keys = 0;
  };
  // A write of a user with a limit of bytes, which is not applied yet.
  struct Proposal {
    Index index;
    std::string user;
    PutBytes bytes;
  };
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
  void AddPuts(const kv::TransactionView& transaction, PutBytes& bytes) const;
  bool TakesTooMuchWork(const kv::CommandView& command, const kv::UserRow& user) const;
  bool TakesTooMuchHistory(const kv::TransactionView& transaction, const kv::UserRow& user) const;
  void RemoveAppliedProposals();

  const raft::Node& node_;
  const kv::Machine& machine_;
  const Watches& watches_;
  const Retention& retention_;
  std::map<std::string, Sender, std::less<>> senders_;
  std::uint64_t auth_revision_ = 0;  // when senders_ last had only users with limits
  std::deque<Proposal> proposals_;
  // Sums over proposals_.
  std::map<std::string, PutBytes, std::less<>> proposed_by_user_;
  std::uint64_t proposed_bytes_ = 0;
  Term term_;  // of the proposals
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_ADMISSION_USER_LIMITER_H_
