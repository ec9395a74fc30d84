// The properties `one-history` and `one-writer`, of clusters that share a history: a cluster, its standby, and those that
// are restored or recovered from them. It compares their reference models, with which each cluster's Judge compares
// its nodes.

#ifndef LOCKSTEP_SIM_WORLD_PROCEDURES_LINEAGE_H_
#define LOCKSTEP_SIM_WORLD_PROCEDURES_LINEAGE_H_

#include <array>
#include <cstdint>
#include <map>

#include "sim/world/cluster.h"

namespace lockstep::sim {

// Compares all that a switchover must preserve of users and roles.
bool HaveSameUsers(const ModelAuth& one, const ModelAuth& other);

class Lineage {
 public:
  // Does nothing if the cluster was added before. REQUIRES: it outlives this.
  void Add(Cluster& cluster, bool may_reuse_revisions = false);
  // Names the two clusters between which the operator may switch over.
  void SetPair(Cluster& first, Cluster& second);

  // Checks the entries that the cluster has committed since the last call.
  void Check(Cluster& cluster);

  // ---- What the operator does that may give the pair two writers

  void PromotionRequested(const Cluster& cluster) { promotion_requested_[cluster.number()] = true; }
  // Two writers are allowed until one of them is fenced, or with `is_lasting` for the rest of the run.
  void FenceIsLifted(bool is_lasting);

  // Clients cannot reach a cluster whose ports are closed.
  void SetPortsClosed(const Cluster& cluster, bool are_closed);
  bool has_closed_ports(const Cluster& cluster) const {
    return closed_at_.contains(cluster.number());
  }
  // Whether the cluster executes the writes of a client that reaches it.
  static bool IsWritable(const Cluster& cluster);
  // Whether one of the pair has followed the other.
  bool is_linked() const { return is_linked_; }
  // Whether the operator or a fault has let one of the pair make revisions that the other cannot get.
  bool may_have_diverged() const { return may_have_diverged_; }

 private:
  struct Member {
    Cluster* cluster = nullptr;
    Index checked;
    bool may_reuse_revisions = false;
    bool has_diverged = false;
    bool was_writable = true;
  };

  Cluster* OtherOfPair(const Cluster& cluster) const;
  void CheckRevision(Member& member, Revision revision, Index index);
  void CheckNewRevision(Member& member, Revision revision);
  void CheckModeChange(Cluster& cluster, Index index);
  void CheckTakeover(const Cluster& cluster, const Cluster& source, Index index) const;

  std::map<std::uint16_t, Member> members_;  // by cluster, as are the other maps
  std::map<std::uint16_t, SimTime> closed_at_;
  std::map<std::uint16_t, bool> promotion_requested_;
  std::array<Cluster*, 2> pair_ = {};
  bool is_linked_ = false;
  bool allows_two_writers_ = false;
  bool always_allows_two_writers_ = false;
  bool may_have_diverged_ = false;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORLD_PROCEDURES_LINEAGE_H_
