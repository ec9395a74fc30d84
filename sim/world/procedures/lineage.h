// The properties `one-history` and `one-writer`, of clusters that share a history: a cluster, its standby, and those that
// are restored or recovered from them. It compares their reference models, with which each cluster's Judge compares
// its nodes.

#ifndef LOCKSTEP_SIM_WORLD_PROCEDURES_LINEAGE_H_
#define LOCKSTEP_SIM_WORLD_PROCEDURES_LINEAGE_H_

#include <array>
#include <cstdint>
#include <map>
#include <utility>

#include "net/proto/standby.pb.h"
#include "sim/world/cluster.h"

namespace lockstep::sim {

// What the step `tamper` writes.
inline constexpr char kStrayKey[] = "k-stray";
inline constexpr LeaseId kStrayLease = {888'888'888'888};
inline constexpr std::uint64_t kStrayFence = 0x5'7000'0001;

// Compares all that a switchover must preserve of users and roles.
bool HaveSameUsers(const ModelAuth& one, const ModelAuth& other);

class Lineage {
 public:
  // Does nothing if the cluster was added before. REQUIRES: it outlives this.
  void Add(Cluster& cluster, bool may_reuse_revisions = false);
  // Names the two clusters between which the operator may switch over. Neither has followed the other yet.
  void SetPair(Cluster& first, Cluster& second);
  // `restored` takes the place of the first one. REQUIRES: it was added.
  void ReplaceSource(Cluster& restored);

  // Checks the entries that the cluster has committed since the last call.
  void Check(Cluster& cluster);

  // ---- What the operator does that may give the pair two writers

  void PromotionRequested(const Cluster& cluster, bool is_forced) {
    is_forced_[cluster.number()] |= is_forced;
  }
  // Two writers are allowed until one of them is fenced, or with `is_lasting` for the rest of the run.
  void FenceIsLifted(bool is_lasting);

  // Clients cannot reach a cluster whose ports are closed.
  void SetPortsClosed(const Cluster& cluster, bool are_closed);
  bool has_closed_ports(const Cluster& cluster) const {
    return closed_at_.contains(cluster.number());
  }
  // Whether the cluster executes the writes of a client that reaches it.
  static bool IsWritable(const Cluster& cluster);
  static bool IsStandby(const Cluster& cluster);
  // Whether one of the pair has followed the other.
  bool is_linked() const { return is_linked_; }
  // Whether the operator or a fault has let one of the pair make revisions that the other cannot get.
  bool may_have_diverged() const { return may_have_diverged_; }
  // Whether `cluster` follows or replays to the other one, and the copy has a state that the original never had.
  bool HasForkedCopy(const Cluster& cluster) const;

 private:
  struct Member {
    Cluster* cluster = nullptr;
    Index checked;
    bool may_reuse_revisions = false;
    bool has_diverged = false;
    bool was_writable = true;
    bool was_tampered = false;     // it has made a revision that a replay must not continue
    bool has_stray_fence = false;  // and that came before any other
    std::pair<Revision, Revision> skipped =
        {};  // the revisions before and after its last promotion
    v1::StandbyLink link = {};
  };

  Cluster* OtherOfPair(const Cluster& cluster) const;
  void CheckRevision(Member& member, Revision revision, Index index);
  void CheckNewRevision(Member& member, Revision revision);
  void CheckModeChange(Member& member, Index index);
  void CheckLinkChange(Member& member, Index index);
  void CheckHandover(const Cluster& cluster, const Cluster& etcd, Index index) const;
  void CheckTakeover(const Cluster& cluster, const Cluster& source, Index index) const;

  std::map<std::uint16_t, Member> members_;  // by cluster, as are the other maps
  std::map<std::uint16_t, SimTime> closed_at_;
  std::map<std::uint16_t, bool> is_forced_;  // any of the promotions that were requested
  std::array<Cluster*, 2> pair_ = {};
  bool is_linked_ = false;
  bool allows_two_writers_ = false;
  bool always_allows_two_writers_ = false;
  bool may_have_diverged_ = false;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORLD_PROCEDURES_LINEAGE_H_
