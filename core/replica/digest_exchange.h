// Detects divergence: replicas piggyback the digests of their data on Raft messages, and compare them.

#ifndef LOCKSTEP_CORE_REPLICA_DIGEST_EXCHANGE_H_
#define LOCKSTEP_CORE_REPLICA_DIGEST_EXCHANGE_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/kv/machine/machine.h"
#include "core/raft/message.h"
#include "core/raft/node.h"
#include "core/replica/digest_watch.h"
#include "core/types.h"

namespace lockstep {

class DigestExchange {
 public:
  // Records a digest at each index that is a multiple of `interval`. REQUIRES: interval > 0.
  explicit DigestExchange(std::uint64_t interval) : interval_(interval) {}

  void EntryApplied(const raft::Entry& entry, const kv::Machine& machine);
  // Records the current digest once nothing has been applied for a heartbeat interval, since all members of an idle
  // cluster are at the same index. Call it for each message.
  void RecordIfIdle(const kv::Machine& machine, const raft::Node& node);
  // Discards the recorded digests.
  void SnapshotApplied() { checker_.Forget(); }

  // Processes the digest in `message`. REQUIRES: `node` has received the message.
  void Receive(const raft::Message& message, const raft::Node& node);

  // Attaches digests to the outgoing messages of `node`.
  void AttachDigests(std::vector<raft::Message>& messages, const raft::Node& node);

  // Describes the divergence, once this replica is known to have diverged.
  const std::optional<std::string>& diverged() const { return checker_.diverged(); }

  // The index at which digests differ and none has a quorum, according to the last leader; 0 if there is none.
  Index disputed() const { return disputed_; }

  std::size_t size() const { return checker_.size(); }

 private:
  std::uint64_t interval_;
  DigestWatch checker_;
  Term reports_term_;         // the term in which followers reported
  raft::StateDigest agreed_;  // the quorum's digest, which this leader sends
  Index disputed_;
  std::pair<Term, std::uint64_t> heard_;  // the leader's latest term and round
  Index idle_at_;                         // the applied index, unchanged since idle_since_
  Instant idle_since_;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_DIGEST_EXCHANGE_H_
