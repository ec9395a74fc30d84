// All that judges one node: it listens to the machine. What concerns several nodes goes on to the
// judge, what is a node's own to an oracle of its own.

#ifndef LOCKSTEP_SIM_ORACLES_NODE_ORACLES_H_
#define LOCKSTEP_SIM_ORACLES_NODE_ORACLES_H_

#include <optional>
#include <set>
#include <span>
#include <string>

#include "core/raft/membership.h"
#include "core/raft/message.h"
#include "core/replica.h"
#include "core/types.h"
#include "sim/base/probes.h"
#include "sim/base/quiet.h"
#include "sim/machine/node.h"
#include "sim/machine/node_listener.h"
#include "sim/oracles/bootstrap.h"
#include "sim/oracles/campaign_rule.h"
#include "sim/oracles/check_quorum.h"
#include "sim/oracles/commit_news.h"
#include "sim/oracles/judge.h"
#include "sim/oracles/leftovers.h"
#include "sim/oracles/overdue_requests.h"
#include "sim/oracles/preference.h"
#include "sim/oracles/promotions.h"
#include "sim/oracles/reign.h"
#include "sim/oracles/restarts.h"
#include "sim/oracles/space_rule.h"
#include "sim/oracles/stale_replies.h"
#include "sim/oracles/stalled_disk.h"
#include "sim/oracles/traffic.h"
#include "sim/oracles/transfer_rule.h"
#include "sim/oracles/watch_answers.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {

class NodeOracles : public NodeListener {
 public:
  // REQUIRES: everything named outlives this.
  NodeOracles(NodeId id, const Settings& settings, Judge& judge, const Quiet& quiet,
              ProbeCounts& probes);

  void Loaded(const SimNode& node, const StoredState& stored) override;
  void Started(const SimNode& node) override;
  void Stops(const SimNode& node, bool power_cut) override;
  void ClockChanged(const SimNode& node) override;
  void IdentityChanged(const SimNode& node) override;
  void DataAltered(const SimNode& node) override;
  void TrialEnds(const SimNode& node) override;
  void DiskEmptied(const SimNode& node) override;

  void BeforeInput(const SimNode& node, Instant local) override;
  void MessageArrives(const SimNode& node, const raft::Message& message) override;
  void MessageHandled(const SimNode& node, const raft::Message& message) override;
  void MessageDone(const SimNode& node, const raft::Message& message) override;
  void ConnectionRefused(const SimNode& node, NodeId peer) override;
  void RequestArrives(const SimNode& node, const Request& request) override;
  void RequestHandled(const SimNode& node, RequestId id) override;
  void WatchArrives(const SimNode& node, WatchStreamId stream,
                    const WatchRequest& request) override;
  void WatchEnds(const SimNode& node, WatchStreamId stream) override;
  void DidWhatWasDue(const SimNode& node) override;
  void SawSpace(const SimNode& node, const DiskSpace& space) override;
  void MeasuredSpace(const SimNode& node, const DiskSpace& space) override;

  void EffectsTaken(const SimNode& node, const Effects& effects) override;
  void Sends(const SimNode& node, const raft::Message& message, std::uint64_t number) override;
  void Answers(const SimNode& node, const Reply& reply) override;
  void Rested(const SimNode& node) override;
  void Diverged(const SimNode& node, const std::string& why) override;
  void Expelled(const SimNode& node) override;

  void StoresLog(const SimNode& node, std::span<const raft::Write> writes) override;
  void LogStored(const SimNode& node, WriteId last) override;
  void LogReported(const SimNode& node, WriteId last) override;
  void StoresState(const SimNode& node, const StateWork& work) override;
  void StateStored(const SimNode& node, const StateWork& work, const PartOutcome& outcome) override;
  void StateNotStored(const SimNode& node) override;
  void FilesLowered(const SimNode& node) override;
  void PartRead(const SimNode& node, const PartWanted& part) override;
  void ViewClosed(const SimNode& node) override;
  void StorageFailed(const SimNode& node, const absl::Status& status, const char* what) override;

 private:
  // A request that the replica is about to handle.
  struct Submitted {
    Index last;                     // entry of the log before
    bool is_done_once_applied;      // not so a change of members, which takes two entries
    std::optional<bool> adds_data;  // of a transaction or a lease
  };

  void Notice(const SimNode& node, const raft::Event& event);
  void NoticeMembership(const SimNode& node);
  // Whether nothing has gone wrong anywhere for so long that its consequences are over.
  bool IsQuiet(const SimNode& node) const;

  void CheckNoErrorWasSwallowed(const SimNode& node) const;

  const NodeId id_;
  const Settings settings_;
  Judge& judge_;
  const Quiet& quiet_;
  ProbeCounts& probes_;

  CampaignRule campaign_rule_;
  CheckQuorum check_quorum_;
  TransferRule transfer_rule_;
  Preference preference_;
  StalledDisk stalled_disk_;
  SpaceRule space_rule_;
  OverdueRequests overdue_requests_;
  CommitNews commit_news_;
  Traffic traffic_;
  Reign reign_;
  Promotions promotions_;
  Leftovers leftovers_;
  std::set<NodeId> twins_;  // the members whose twins it has heard from
  WatchAnswers watch_answers_;
  bool keeps_history_ = false;  // at the last step
  Revision compacted_;          // as of compacted_at_
  SimTime compacted_at_;
  Restarts restarts_;
  Bootstrap bootstrap_;

  std::uint64_t write_errors_ = 0;  // of the disk, when the last save began
  bool must_not_start_ = false;     // on the files that were loaded last
  std::uint64_t reverts_ = 0;       // of its disk, at the last start

  raft::MembershipAt stored_membership_;  // in the files on which it last started
  raft::MembershipAt membership_before_;  // the last change
  // Of the message and the request that are being handled.
  bool led_ = false;
  std::optional<StaleReplies> stale_replies_;
  Submitted submitted_{};
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_ORACLES_NODE_ORACLES_H_
