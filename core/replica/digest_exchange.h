// Replicas tell each other the digests of their data with Raft's own messages, and compare them
// (core/replica/digest_watch.h).

#ifndef LOCKSTEP_CORE_REPLICA_DIGEST_EXCHANGE_H_
#define LOCKSTEP_CORE_REPLICA_DIGEST_EXCHANGE_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/kv/machine/machine.h"
#include "core/raft/message.h"
#include "core/raft/node.h"
#include "core/replica/digest_watch.h"
#include "core/types.h"

namespace lockstep {

class DigestExchange {
 public:
  // Digests are noted at the indexes that are multiples of `interval`, which is not 0.
  explicit DigestExchange(std::uint64_t interval) : interval_(interval) {}

  void EntryApplied(const raft::Entry& entry, const kv::Machine& machine);
  // Notes the current digest once nothing has been applied for a heartbeat interval: the members of a quiet cluster
  // are all at this index. To be called with each message.
  void NoteIfIdle(const kv::Machine& machine, const raft::Node& node);
  // The state is now that of a snapshot.
  void SnapshotApplied() { watch_.Forget(); }

  // Reads what `message` says of digests, once `node` has received it.
  void Receive(const raft::Message& message, const raft::Node& node);

  // Adds to what `node` sends what there is to say of digests.
  void AddTo(std::vector<raft::Message>& messages, const raft::Node& node);

  // Why this replica has diverged, in words, once that is known.
  const std::optional<std::string>& diverged() const { return watch_.diverged(); }

  // Where digests differ and none has a quorum, according to the last leader; 0 if nowhere.
  Index disputed() const { return disputed_; }

  std::size_t size() const { return watch_.size(); }

 private:
  std::uint64_t interval_;
  DigestWatch watch_;
  Term reports_of_;           // the term in which followers reported
  raft::StateDigest agreed_;  // what this leader tells
  Index disputed_;
  Index idle_at_;
  Instant idle_since_;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_DIGEST_EXCHANGE_H_
