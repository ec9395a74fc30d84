// Replicas that have applied the same entries must hold the same data. This finds one that does
// not, while it runs: bits that flipped in memory, and bugs, pass by every checksum on disk.
//
// Every replica notes its digest after the first entry of each term, at each multiple of
// ReplicaConfig::digest_interval and when idle, and sends the latest note. The leader counts:
// what a quorum of the voters notes of one index is the truth of that index, and goes along with
// what the leader sends. Whoever has another note of the same index has diverged there, or before;
// this may be the leader itself.
//
// Where digests differ and no quorum agrees, nobody can tell who is wrong: the index is disputed, and
// all members report that.

#ifndef LOCKSTEP_CORE_REPLICA_DIGEST_WATCH_H_
#define LOCKSTEP_CORE_REPLICA_DIGEST_WATCH_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "core/raft/membership.h"
#include "core/raft/message.h"
#include "core/types.h"

namespace lockstep {

class DigestWatch {
 public:
  // This replica's own digest, once it has applied `index`. Indexes increase, but for those of a
  // snapshot that was installed: a state of others.
  void Note(raft::StateDigest own);
  // Replaces the previous note of this kind: a lagging member still needs the regular ones.
  void NoteIdle(raft::StateDigest own);
  // This replica's state is another one than before.
  void Forget();
  // The latest note; index 0 if there is none.
  raft::StateDigest latest() const;

  // As a leader: a voter's note.
  void Reported(NodeId voter, raft::StateDigest digest);
  // As a leader: what a quorum of `membership` agrees on, this replica `self` among them; of the
  // latest such index. Index 0 before there is one.
  raft::StateDigest Agree(NodeId self, const raft::Membership& membership);
  // As a leader: the latest index after `agreed` at which the notes of members differ; 0 if none.
  Index Disputed(Index agreed, const raft::Membership& membership) const;
  // No leader any more, or one of another term.
  void ForgetReports();

  // A quorum's digest, as the leader tells.
  void Learned(raft::StateDigest agreed);

  // Why this replica has diverged, in words, once that is known.
  const std::optional<std::string>& diverged() const { return diverged_; }

  std::size_t size() const { return own_.size() + agreed_.size() + reports_.size(); }

 private:
  // So many indexes are remembered: replicas lag behind each other.
  static constexpr std::size_t kKept = 16;

  void Compare(Index index);

  std::map<Index, std::uint64_t> own_;
  Index idle_;
  std::map<Index, std::uint64_t> agreed_;
  std::map<Index, std::map<NodeId, std::uint64_t>> reports_;
  std::optional<std::string> diverged_;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_DIGEST_WATCH_H_
