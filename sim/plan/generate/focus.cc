// Focused plans. Each repeats one rare situation in an otherwise healthy cluster: in a general plan, other faults mostly
// keep the cluster from reaching it, or excuse its result.

#include <algorithm>
#include <initializer_list>
#include <vector>

#include "core/base/buggify.h"
#include "sim/base/pick.h"
#include "sim/plan/generate/draft.h"

namespace lockstep::sim::generate {
namespace {

class Focus {
 public:
  Focus(Random random, Draft& plan) : random_(random), plan_(plan), settings_(plan.settings) {}

  void Draw() {
    settings_.nodes = 3;
    settings_.spares = settings_.repair = settings_.upgrade = settings_.data_bytes_max = 0;
    settings_.own_limits = settings_.tiny_thresholds = 0;
    settings_.pending_requests_max = Settings().pending_requests_max;
    settings_.uncommitted_bytes_max = Settings().uncommitted_bytes_max;
    settings_.fault_phase_us = 24 * timeout_;
    static constexpr void (Focus::*kFocuses[])() = {&Focus::SnapshotsUnderReaders,
                                                    &Focus::SnapshotWhileIdle,
                                                    &Focus::SnapshotsOnFullDisks,
                                                    &Focus::InterleavedSlices,
                                                    &Focus::Divergence,
                                                    &Focus::InterruptedUpgrade,
                                                    &Focus::FailedSyncs,
                                                    &Focus::LargeRevision,
                                                    &Focus::IdleInspection,
                                                    &Focus::ClocksGoBack,
                                                    &Focus::UncommittedConfigurations,
                                                    &Focus::VolumeLostTwice,
                                                    &Focus::FullSessionTable,
                                                    &Focus::ForeignMember,
                                                    &Focus::FullSendQueues,
                                                    &Focus::FullLog,
                                                    &Focus::CompactedScans,
                                                    &Focus::ContendedLocks,
                                                    &Focus::ReplacedPromotion,
                                                    &Focus::ForgottenRenewals,
                                                    &Focus::RenewalsWithoutEntries,
                                                    &Focus::AbandonedLeases,
                                                    &Focus::AllDisksPause};
    if (random_.Child(1).Chance(1, 16)) {
      ResumedWatches();
    } else {
      (this->*kFocuses[random_.Below(std::size(kFocuses))])();
    }
    if (!stays_idle_) {
      const std::int64_t phase = LivenessLoadBegins(settings_).ns / 1000 / timeout_ + 1;
      Load({Action::kPut, Action::kGet}, 3, phase, phase + 1);
    }
  }

 private:
  using Action = ClientAction;
  using enum FaultKind;

  // Returns a time between two numbers of election timeouts.
  std::int64_t Time(std::int64_t first, std::int64_t last) {
    return random_.Between(first * timeout_ + 1, last * timeout_ - 1);
  }
  std::uint64_t AnyNode() { return 1 + random_.Below(InitialMemberCount(settings_)); }

  FaultKind AnyOf(std::initializer_list<FaultKind> kinds) {
    return kinds.begin()[random_.Below(kinds.size())];
  }

  // Adds `count` operations of each kind, in the same interval as Time().
  void Load(std::initializer_list<Action> actions, int count, std::int64_t first = 2,
            std::int64_t last = 24, Consistency consistency = Consistency::kLinearizable) {
    for (const Action action : actions) {
      for (int i = 0; i < count; ++i) {
        PlannedOperation& added = plan_.Add(action, Time(first, last), random_);
        added.consistency = consistency;
        added.max_age = Microseconds(consistency == Consistency::kBoundedStaleness ? timeout_ : 0);
      }
    }
  }

  // Repeats a fault that lasts up to `timeouts` election timeouts.
  void Repeat(FaultKind kind, int count, std::int64_t timeouts) {
    for (int i = 0; i < count; ++i) {
      const std::int64_t at_us = Time(3, 24);
      const std::uint64_t node = AnyNode();
      plan_.Add(kind, at_us, node, Time(0, timeouts));
    }
  }

  void KeepNoLog() {
    settings_.checkpoint_entries = 1;
    settings_.entries_retained = settings_.snapshot_log_bytes_max = settings_.spills_log = 0;
  }

  void SnapshotsUnderReaders() {
    KeepNoLog();
    settings_.cache_bytes = 0;
    settings_.value_bytes = 80;
    settings_.load_spread_us = timeout_ / 5;
    settings_.snapshot_part_bytes = 1 << 20;
    settings_.in_order = 0;
    settings_.tail_permille = 100;
    settings_.delay_tail_us = timeout_;
    Repeat(kIsolate, 8, 2);
    Load({Action::kWatch}, 6, 2, 5);
    Load({Action::kPut, Action::kMixedTransaction, Action::kCompact}, 50);
    Load({Action::kGet}, 200, 2, 24, Consistency::kSerializable);
  }

  // A follower may have the last entry, unacknowledged. No later entry prompts the leader to send.
  void SnapshotWhileIdle() {
    stays_idle_ = true;
    KeepNoLog();
    settings_.session_permille = settings_.history_age_us = 0;
    settings_.cut_loses_in_flight = 1;
    settings_.delay_min_us = timeout_ / 20;
    for (std::int64_t turn = 6; turn < 20; turn += 6) {
      const std::uint64_t node = AnyNode();
      plan_.Add(kOneWay, turn * timeout_, 1, 2 * timeout_).group = std::uint64_t{1} << (node - 1);
      plan_.Add(kIsolate, turn * timeout_, node, 3 * timeout_).trigger = Probe::kCheckpointStored;
      Load({Action::kPut}, turn == 18 ? 4 : 1, turn, turn + 1);
    }
  }

  // A follower rejects chunks for lack of space, perhaps after it has unloaded its data for the last one.
  void SnapshotsOnFullDisks() {
    SnapshotsUnderReaders();
    settings_.snapshot_part_bytes = Pick(random_, {100, 1 << 20});
    settings_.buggify |= 1 << static_cast<int>(BuggifyPoint::kUnloadData);
    for (const Fault& absence : std::vector(plan_.faults)) {
      Fault& shortage = plan_.Add(kDiskShort, absence.at.ns / 1000, absence.node, Time(2, 5));
      shortage.amount = settings_.page_bytes * Pick(random_, {32, 64, 128}) / 1024;
    }
  }

  void InterleavedSlices() {
    settings_.keys = 10;
    settings_.clients = 8;
    settings_.slice_units = 1;
    settings_.work_unit_ns = timeout_;  // a thousandth of the timeout
    settings_.forward_permille = 1000;
    settings_.in_order = 0;
    settings_.tail_permille = 300;
    settings_.delay_tail_us = timeout_ / 10;
    Load({Action::kWatch, Action::kEtcdWatch, Action::kManyPuts}, 6, 3, 8);
    Load({Action::kEtcdKv, Action::kInspect, Action::kMixedTransaction, Action::kPut}, 60, 3, 12);
  }

  // Members' own limits include tiny segments, of which a short history then has many.
  void ResumedWatches() {
    settings_.own_limits = Pick(random_, {0, 2});
    settings_.snapshot_part_bytes = 1 << 20;
    Load({Action::kResumeWatches}, 3, 3, 20);
    Load({Action::kPut}, 10);
    if (random_.Chance(1, 2)) {
      Load({Action::kCompact}, 3);
      Repeat(kIsolate, 2, 2);
    }
  }

  // The altered node may lead. While the third is down, no digest has a majority.
  void Divergence() {
    settings_.checkpoint_entries = 2;
    const std::int64_t at_us = Time(6, 12);
    plan_.Add(kAlterMemory, at_us, 1, timeout_ / 10);
    plan_.Add(kCrash, at_us, 2, timeout_);
    plan_.Add(kCrash, at_us, 3, timeout_ * Pick(random_, {1, 10}));
    Load({Action::kPut}, 60);
    // Some requests are served during the dispute, and the others must be refused.
    Load({Action::kGet, Action::kEtcdKv, Action::kEtcdLease, Action::kEtcdInspect,
          Action::kLibraryWrite},
         12);
    if (random_.Chance(1, 2)) {
      settings_.auth = 1;
      Load({Action::kAuthAdmin}, 10, 2, 5);
      Load({Action::kAuthUser}, 30);
    }
  }

  void InterruptedUpgrade() {
    settings_.upgrade = Pick(random_, {1, 2});
    settings_.nodes = 4;
    for (std::uint64_t node = 1; node <= plan_.nodes(); ++node) {
      Fault& crash = plan_.Add(kCrashInStart, Time(14, 22), node, timeout_ / 2);
      crash.amount = random_.Between(1, 100);
    }
    Load({Action::kPut}, 10);
    Load({Action::kMixedTransaction, Action::kInspect}, 80, 2, 16);
  }

  // A start reads data that never reached the disk, and then loses power.
  void FailedSyncs() {
    settings_.checkpoint_entries = Pick(random_, {1, 5});
    settings_.page_bytes = settings_.sector_bytes = 512;
    settings_.value_bytes = 300;
    for (std::int64_t turn = 3; turn < 22; ++turn) {
      const auto node = static_cast<std::uint64_t>(1 + turn % 3);
      plan_.Add(kSyncError, turn * timeout_, node, timeout_).amount = random_.Between(1, 3);
      plan_.Add(kCrashInStart, turn * timeout_ + timeout_ * 3 / 4, node, timeout_ / 10).amount =
          random_.Between(1, 30);
    }
    Load({Action::kPut}, 150);
  }

  void LargeRevision() {
    settings_.nodes = settings_.checkpoint_entries = 1;
    settings_.slice_units = Settings().slice_units;
    settings_.work_unit_ns = 0;
    Load({Action::kLargeRevision}, 1, 4, 5);
    Load({Action::kPut}, 10);
    plan_.Add(kCrash, Time(10, 20), 1, timeout_);
  }

  // Terms change and the revision does not. doctor then sees a cluster with all its members.
  void IdleInspection() {
    stays_idle_ = true;
    if (random_.Chance(1, 2)) {
      settings_.auth = 2;
      Load({Action::kAuthAdmin}, 10);
    }
    Repeat(kTransfer, 6, 1);
    Load({Action::kEtcdInspect}, 60);
    Load({Action::kDoctor}, 4, 30, 32);
  }

  void ClocksGoBack() {
    for (std::int64_t turn = 5; turn < 20; turn += 6) {
      const std::uint64_t node = AnyNode();
      plan_.Add(kIsolate, turn * timeout_, node, 4 * timeout_);
      plan_.Add(kClockStepBack, turn * timeout_, node).amount = Time(2, 5);
    }
    Load({Action::kPut}, 60);
    Load({Action::kGet}, 200, 2, 24, Consistency::kBoundedStaleness);
  }

  // Operators repeat a request to a leader that cannot commit it.
  void UncommittedConfigurations() {
    settings_.nodes = random_.Between(2, 3);
    settings_.member_api_etcd_permille = 1000;
    settings_.attempt_timeout_us = timeout_ / 5;
    const std::int64_t at_us = Time(6, 10);
    const std::uint64_t node = AnyNode();
    for (std::uint64_t each = 1; each <= plan_.nodes(); ++each) {
      plan_.Add(kDiskStall, at_us, each, 3 * timeout_);
    }
    for (int i = 0; i < 3; ++i) {
      plan_.Add(kLeave, at_us + Time(0, 1), node);
    }
    plan_.Add(kCrashAll, at_us + Time(1, 4), 1, timeout_);
    Load({Action::kPut}, 20);
  }

  // The successor loses its volume before it is a voter. Or the operator replaces it too, and then removes it.
  void VolumeLostTwice() {
    settings_.nodes = 3;
    settings_.repair = 1;
    const std::uint64_t node = AnyNode();
    plan_.Add(kLoseVolume, 6 * timeout_, node, timeout_);
    const std::int64_t again_us = Time(8, 12) + 4'000'000;
    settings_.fault_phase_us += 4'000'000;
    plan_.Add(kSlowDisk, 6 * timeout_, node, again_us - 6 * timeout_).amount = 4'000'000;
    plan_.Add(kLoseVolume, again_us, node, timeout_);
    if (random_.Child(2).Chance(1, 3)) {
      settings_.nodes += settings_.spares = 1;
      plan_.Add(kSlowDisk, 6 * timeout_, 4, again_us - 6 * timeout_).amount = 4'000'000;
      plan_.Add(kReplace, 7 * timeout_ + 2'000'000, node);
      plan_.Add(kLeave, 7 * timeout_ + 3'000'000, node);
    }
    Load({Action::kPut}, 40);
  }

  // Clients leave sessions behind, some before their first write.
  void FullSessionTable() {
    settings_.clients = 3;
    settings_.sessions_max = 2;
    settings_.session_permille = 1000;
    settings_.session_ttl_us = 4'000'000;
    settings_.fault_phase_us = 20'000'000;
    const std::int64_t end = settings_.fault_phase_us / timeout_;
    for (int i = 0; i < 16; ++i) {
      Fault& restart = plan_.Add(kClientRestart, Time(2, end), 1);
      restart.client = plan_.DrawClient(random_);
      if (i % 2 == 0) {
        restart.trigger = Probe::kSessionOpened;
      }
    }
    Load({Action::kPut}, 120, 2, end);
  }

  // The others store data before they meet it, and then need a new leader.
  void ForeignMember() {
    settings_.nodes = Pick(random_, {3, 5});
    plan_.Add(kRunStandalone, 0, 1, 23 * timeout_).amount = 5;
    plan_.Add(kIsolate, 0, 1, Time(6, 8));
    Repeat(kPause, 3, 3);
    Load({Action::kPut}, 40);
  }

  void FullSendQueues() {
    settings_.link_queue_bytes = 500;
    settings_.value_bytes = 300;
    settings_.reports_losses = 1;
    for (std::uint64_t node = 1; node <= 3; ++node) {
      Fault& narrow = plan_.Add(kNarrowLink, Time(3, 6), node, 16 * timeout_);
      narrow.peer = 1 + node % 3;
      narrow.amount = random_.Between(1000, 5000);
    }
    Load({Action::kPut}, 80);
  }

  // The log takes one write at a time, and several members have one, also in the liveness phase.
  void FullLog() {
    settings_.clients = 4;
    settings_.uncommitted_bytes_max = 100;
    settings_.value_bytes = 300;
    settings_.forward_permille = 1000;
    Repeat(kTransfer, 3, 1);
    Repeat(kIsolate, 2, 2);
    if (random_.Chance(1, 2)) {  // compactions compete too
      settings_.history_bytes = 2000;
      settings_.delay_min_us = timeout_ / 20;
      Load({Action::kPut}, 150, 3, 15);
    }
    for (int burst = 0; burst < 10; ++burst) {
      const std::int64_t at_us =
          burst == 0 ? LivenessLoadBegins(settings_).ns / 1000 + Time(0, 1) : Time(2, 24);
      for (int i = 0; i < 8; ++i) {
        plan_.Add(Action::kPut, at_us, random_);
      }
    }
  }

  // Ranges take many pages, each of which loads values.
  void CompactedScans() {
    settings_.nodes = 1;
    settings_.clients = 8;
    settings_.cache_bytes = 0;
    settings_.checkpoint_entries = 1;
    settings_.value_bytes = 80;
    settings_.load_spread_us = timeout_ / 5;
    settings_.reply_bytes_max = static_cast<std::int64_t>(ScriptKeyBytes(settings_));
    Load({Action::kEtcdKv}, 250);
    Load({Action::kCompact}, 100);
  }

  // Followers apply a release in the batch in which they serve the next waiter's read.
  void ContendedLocks() {
    settings_.clients = 8;
    settings_.keys = settings_.tiny_thresholds = 1;
    Repeat(kPause, 20, 1);
    Load({Action::kEtcdLock, Action::kEtcdCampaign}, 20, 3, 16);
  }

  // Only leader 1 stores the promotion of learner 4. Only the learner gets the next leader's entry, and that leader
  // may then be lost.
  void ReplacedPromotion() {
    settings_.nodes = 4;
    settings_.fault_phase_us = 16 * timeout_;
    plan_.Add(kDemote, 4 * timeout_, 4);
    plan_.Add(kTransfer, 7 * timeout_, 1);
    plan_.Add(kIsolate, 10 * timeout_, 1, 6 * timeout_);
    plan_.Add(kPromote, 10 * timeout_, 4);
    plan_.Add(kCrash, 10 * timeout_, 3, 6 * timeout_).trigger = Probe::kLeaderElected;
    plan_.Add(kIsolate, 15 * timeout_, 2).lasts = kForever;
    Load({Action::kPut}, 5, 2, 9);
  }

  // Few members have each renewal, and they lose their memory or their seat.
  void ForgottenRenewals() {
    settings_.nodes = Pick(random_, {3, 3, 5});
    settings_.renewal_window_us = Pick(random_, {timeout_, 1'000'000, 300'000'000});
    Load({Action::kHeldLease}, 40, 3, 20);
    Load({Action::kPut}, 60);  // entries keep a restart from turning cluster time back
    Repeat(kIsolate, 4, 3);
    Repeat(kCrash, 5, 1);
    if (random_.Chance(1, 2)) {
      plan_.Add(kCrashAll, Time(3, 24), 1, timeout_);
    }
    Repeat(kDemote, static_cast<int>(random_.Below(3)), 1);
    Repeat(kPromote, 2, 1);
    for (int i = 0; i < 2; ++i) {
      const FaultKind kind = AnyOf({kCrash, kPause, kIsolate});
      const std::int64_t at_us = Time(5, 24);
      plan_.Add(kind, at_us, kCurrentLeader, Time(0, 4));
    }
  }

  // No entry is written while leases are renewed. Then a member that has missed those renewals is elected, or all
  // members forget them.
  void RenewalsWithoutEntries() {
    CalmNetwork();
    settings_.session_permille = 0;
    settings_.renewal_window_us = 300'000'000;
    settings_.heartbeat_interval_us = timeout_ / 4;
    settings_.fault_phase_us = std::max<std::int64_t>(80 * timeout_, 40'000'000);
    Load({Action::kHeldLease}, 10, 3, 5);
    if (random_.Chance(2, 3)) {
      plan_.Add(kIsolate, 6 * timeout_, AnyNode(), 8 * timeout_ + timeout_ / 2);
      plan_.Add(kCrash, 14 * timeout_, kCurrentLeader, 6 * timeout_);
    } else {
      Load({Action::kPut}, 2, 23, 24);  // records the cluster time
      plan_.Add(kCrashAll, 25 * timeout_, 1, timeout_);
    }
  }

  // The same failure recurs more often than a TTL, with calm periods in between.
  void AbandonedLeases() {
    stays_idle_ = true;
    CalmNetwork();
    const FaultKind kind = AnyOf({kCrashAll, kTransfer, kIsolate, kPause});
    const std::int64_t terms = Pick(random_, {4, 16});
    const std::int64_t period_us =
        (6 * timeout_ + (kind == kCrashAll ? 5'000'000 : 1'000'000)) * 16 / terms;
    settings_.session_permille = 0;
    settings_.renewal_window_us = Pick(random_, {1'000'000, 300'000'000});
    settings_.heartbeat_interval_us = timeout_ / 4;
    settings_.fault_phase_us = terms * period_us;
    Load({Action::kHeldLease}, 6, 3, 6);
    for (std::int64_t at_us = period_us; at_us < settings_.fault_phase_us; at_us += period_us) {
      const std::uint64_t node = kind == kTransfer   ? AnyNode()
                                 : kind == kCrashAll ? 1
                                                     : kCurrentLeader;
      plan_.Add(kind, at_us, node, 2 * timeout_);
    }
  }

  // Writes begin only during the pause, so that no member is behind.
  void AllDisksPause() {
    CalmNetwork();
    settings_.nodes = Pick(random_, {1, 3, 3, 5});
    settings_.disk_stall_timeout_us = 2 * timeout_;
    settings_.fault_phase_us = std::max<std::int64_t>(40 * timeout_, 12'000'000);
    for (std::uint64_t node = 1; node <= plan_.nodes(); ++node) {
      plan_.Add(kDiskStall, 12 * timeout_, node, settings_.fault_phase_us - 13 * timeout_);
    }
    Load({Action::kHeldLease}, 6, 4, 7);
    Load({Action::kPut}, 2, 13, 16);
  }

  void CalmNetwork() {
    settings_.loss_permille = settings_.tail_permille = settings_.mangle_permille = 0;
    settings_.stray_permille = settings_.reset_permille = settings_.late_copy_permille = 0;
    settings_.disk_stall_permille = settings_.buggify = 0;
  }

  Random random_;
  Draft& plan_;
  Settings& settings_;
  const std::int64_t timeout_ = settings_.election_timeout_us;
  bool stays_idle_ = false;  // no requests in the liveness phase
};

}  // namespace

void DrawFocus(Random random, Draft& plan) { Focus(random, plan).Draw(); }

}  // namespace lockstep::sim::generate
