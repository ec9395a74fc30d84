// An operator copies, loses, corrupts and restores any subset of a cluster's volumes, and changes its size. The steps
// check the rule of server/node/membership/identity.h by what clients see:
//   - no intact member is expelled, and no copy serves;
//   - all nodes that serve are one cluster, and it is not empty while any volume or backup is left;
//   - while a quorum of the volumes is intact, no write is lost, and auto-join rebuilds the others;
//   - without that quorum, corrupt files stay in place.
// All of this must also hold if the operator gives a peer address now as a name and now as an IP address.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <filesystem>
#include <iterator>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "net/proto/cluster.pb.h"
#include "net/proto/etcd/rpc.pb.h"
#include "server/node/datadir/directory.h"
#include "server/node/datadir/join_record.h"
#include "server/node/datadir/member_file.h"
#include "server/node/datadir/recover.h"
#include "server/node/datadir/restore.h"
#include "server/node/rpc/method_table.h"
#include "sim/drills/offline_drill.h"
#include "sim/trace/describe.h"
#include "sim/world/procedures/deployed.h"

namespace lockstep::sim {
namespace {

using Subset = std::set<std::size_t>;
using Volumes = std::vector<std::unique_ptr<Disk>>;

constexpr Property kOneClusterServes = "cluster-identity";
constexpr char kVolumeBackups[] = "/backups";
constexpr char kVolumeState[] = "/data/state.db";
constexpr Duration kSettlesWithin = Seconds(40);
constexpr Duration kObservation = Seconds(8);
// The lines that follow a step within this time run while the step's nodes start.
constexpr Duration kFaultWindow = Seconds(4);

// Whether the node refuses clients because another cluster expects a member at its address.
bool IsClaimed(const SimNode& node) {
  return node.running() && node.services().context().directory->is_claimed();
}

bool WasExpelled(const SimNode& node) {
  return node.last_exit().code == server::ExitCode::kExpelled;
}

std::string MembersKnownTo(const SimNode& node) {
  if (!node.running()) {
    return " are unknown";
  }
  std::string text;
  for (const auto& [id, member] : RaftOf(node).membership().membership.members) {
    absl::StrAppend(&text, " ", id.value, "=", member.peer_address,
                    member.voter ? "" : " (learner)");
  }
  return text;
}

// Machines count from 0 here, and from 1 in plans and traces.
std::string NumbersOf(const Subset& machines) {
  return absl::StrJoin(machines, " ",
                       [](std::string* text, std::size_t i) { absl::StrAppend(text, i + 1); });
}

// The cluster that a variant of `deploy` begins with.
struct VolumeScenario {
  explicit VolumeScenario(const Random& variant)
      : random_(variant.Child(0)), spelling_(variant.Child(1)) {}

  Random random_;
  Random spelling_;
  const bool uses_names_ = spelling_.Chance(1, 2);
  const bool uses_chart_ = random_.Chance(2, 3);
  // The chart's flags, but with auto-move and without join.
  const bool moves_automatically_ = uses_chart_ && random_.Chance(1, 2);
  const bool has_backups_ = random_.Chance(1, 2);
  std::size_t size_ = random_.Chance(1, 2) ? 1 : 3;
};

// Each step begins on a healthy cluster, and holds the plan except in MeetFaults().
class VolumeProcedure : private VolumeScenario, public Administrator {
 public:
  VolumeProcedure(Cluster& cluster, const Random& variant)
      : VolumeScenario(variant), Administrator(cluster), probes_(cluster.probes()), listed_(size_) {
    StartTask([this] { Run(); });
  }
  ~VolumeProcedure() override { Stop(); }

  void Begin(const Fault& step) override {
    cluster().HoldPlan();
    steps_.push_back(step);
  }

 private:
  void Run() {
    for (bool is_healthy = true; is_healthy;) {
      while (steps_.empty() && cluster().now() < cluster().end_of_faults()) {
        RunFor(Milliseconds(100));
      }
      if (writes_ > 0) {
        EndFaults();
        AwaitHealthy();
      }
      if (steps_.empty()) {
        break;
      }
      const Fault step = steps_.front();
      steps_.pop_front();
      is_healthy = Perform(step);
      cluster().ResumePlan();
    }
    EndClients();
    cluster().ShutDown();
  }

  // Returns whether the cluster is healthy again.
  bool Perform(const Fault& step) {
    random_ = Random(static_cast<std::uint64_t>(step.amount)).Child(2);
    spelling_ = random_.Child(0);
    // A smaller cluster counts its members again.
    const auto group_of = [&step](std::size_t members) {
      Subset subset;
      for (const std::uint64_t member : MembersOf(step.group)) {
        subset.insert((member - 1) % members);
      }
      return subset;
    };
    switch (step.kind) {
      case FaultKind::kDeploy:
        return writes_ > 0 || Bootstrap();
      case FaultKind::kSaveVolumes:
        return SaveVolumes();
      case FaultKind::kGrow:
        return Grow();
      case FaultKind::kShrink:
        return Shrink();
      case FaultKind::kStartCopies:
        return StartCopies(group_of(std::min(size_, saved_.size())));
      case FaultKind::kLoseVolumes:
        return LoseVolumes(group_of(size_));
      case FaultKind::kRevertVolumes:
        return RevertVolumes(group_of(std::min(size_, saved_.size())));
      case FaultKind::kCorruptVolumes:
        return CorruptVolumes(group_of(size_));
      case FaultKind::kRestoreVolume:
        return RestoreBackup();
      default:
        return MixTwoHistories(group_of(size_));
    }
  }

  // Lets the plan's next faults and operations run.
  void MeetFaults() {
    std::vector<NodeId> members(size_);
    std::ranges::generate(members,
                          [number = NodeId()]() mutable { return number = number.Next(); });
    cluster().Retarget(std::move(members));
    cluster().ResumePlan();
    for (const SimTime end = cluster().now() + kFaultWindow;
         steps_.empty() && cluster().now() < end;) {
      RunFor(Milliseconds(100));
    }
    cluster().HoldPlan();
    EndFaults();
  }

  void EndFaults() {
    cluster().EndFaults();
    cluster().ResetClients(cluster().is_open());
    RunFor(cluster().EndOfDelayedWork() - cluster().now());
  }

  server::Settings Flags(std::size_t number, std::size_t site = 0) {
    server::Settings flags =
        uses_chart_ ? ChartFlags(number, listed_, site) : EtcdFlags(number, listed_, site);
    if (moves_automatically_) {
      flags.auto_move = true;
      flags.join.clear();
    }
    flags.backup_dir = has_backups_ ? kVolumeBackups : "";
    if (!uses_names_) {
      return flags;
    }
    std::ranges::transform(flags.discover, flags.discover.begin(), &ByName);
    flags.advertise_peer = DrawSpelling(*flags.listen_peer);
    if (!uses_chart_) {
      std::vector<std::string> records;
      for (const auto& peer : std::exchange(flags.etcd->initial_cluster, {})) {
        records.insert(spelling_.Chance(1, 2) ? records.begin() : records.end(),
                       ByName(peer.address).ToString());
      }
      flags.etcd->srv_domain = PublishSrvRecords(std::move(records));
    } else if (spelling_.Chance(1, 2)) {
      flags.advertise_peer.reset();
      flags.given.erase("advertise-peer");
    }
    return flags;
  }

  static server::Address ByName(const server::Address& address) {
    return {kHostNamePrefix + address.host, address.port};
  }

  server::Address DrawSpelling(const server::Address& address) {
    return uses_names_ && spelling_.Chance(1, 2) ? ByName(address) : address;
  }

  Subset AllBut(const Subset& excluded) const {
    Subset others;
    for (std::size_t i = 0; i < size_; ++i) {
      if (!excluded.contains(i)) {
        others.insert(i);
      }
    }
    return others;
  }

  void Kill(const Subset& machines) {
    for (const std::size_t i : machines) {
      Node(i).Kill();
    }
  }

  void Restart(const Subset& machines) {
    for (const std::size_t i : machines) {
      Start(Node(i), uses_chart_ ? Flags(i) : Node(i).flags());
    }
  }

  Volumes CopyVolumes() {
    Volumes copies;
    for (std::size_t i = 0; i < size_; ++i) {
      copies.push_back(Node(i).disk().Clone());
    }
    return copies;
  }

  bool LeavesQuorum(const Subset& harmed) const { return 2 * harmed.size() < size_; }

  // ---- Steps. Each returns whether the cluster is healthy again.

  bool Bootstrap() {
    Note("bootstrap ", size_, " with ",
         moves_automatically_ ? "the chart with auto-move"
         : uses_chart_        ? "the chart"
                              : "etcd's flags",
         has_backups_ ? " and backups" : "", uses_names_ ? " and host names" : "");
    for (std::size_t i = 0; i < size_; ++i) {
      Start(Node(i), Flags(i));
    }
    MeetFaults();
    Write();
    AwaitHealthy();
    return SaveVolumes();
  }

  bool SaveVolumes() {
    saved_ = CopyVolumes();
    Write();
    return true;
  }

  bool Grow() {
    const std::size_t size = std::min(size_ + 2, kMachinesPerSite);
    const bool updates_flags = uses_chart_ && random_.Chance(1, 3);  // kubectl scale does not
    Note("grow to ", size, updates_flags ? " with new flags" : "");
    listed_ = updates_flags ? size : listed_;
    while (size_ < size) {
      Add(size_++);
      if (!uses_chart_) {
        AwaitHealthy();
      }
    }
    MeetFaults();
    AwaitHealthy();
    if (updates_flags) {
      RestartEach(Duration());
    }
    return true;
  }

  void Add(std::size_t number) {
    server::Settings flags = Flags(number);
    if (!uses_chart_) {
      etcdserverpb::MemberAddRequest request;
      request.add_peerurls("http://" + DrawSpelling(Node(number).addresses().peer).ToString());
      CallOrFail<etcdserverpb::MemberAddResponse>(Node(0).addresses().client,
                                                  methods::kMemberAdd.path, request);
      request.set_peerurls(0, "http://" + DrawSpelling(Node(number).addresses().peer).ToString());
      if (uses_names_ && Call<etcdserverpb::MemberAddResponse>(Node(0).addresses().client,
                                                               methods::kMemberAdd.path, request)
                             .ok()) {
        Fail(kOneClusterServes, "a second member was added at ", request.peerurls(0));
      }
      flags.etcd = EtcdFlags(number, number + 1).etcd;
      flags.etcd->joins = true;
    }
    Start(Node(number), flags);
  }

  bool Shrink() {
    if (size_ == 1) {
      return true;
    }
    Note("shrink to ", size_ - 1);
    SimNode& last = Node(size_ - 1);
    v1::LeaveClusterRequest request;
    request.set_node_id(last.config().raft.id.value);
    const auto has_left = [&] {
      for (std::size_t i = 0; i < size_; ++i) {
        Call<v1::MembersResponse>(Node(i).addresses().client, methods::kNativeLeaveCluster.path,
                                  request)
            .IgnoreError();  // only the leader accepts it
      }
      return WasExpelled(last);
    };
    if (!Await(kSettlesWithin, has_left)) {
      Fail(kOneClusterServes, "the removed member should have exited, but has not");
    }
    --size_;
    RunFor(Seconds(5));  // its supervisor restarts it, and it must not rejoin
    AwaitHealthy();
    last.Kill();
    last.disk().Wipe();
    if (uses_chart_) {
      listed_ = size_;
      RestartEach(Duration());
    }
    return true;
  }

  void RestartEach(Duration downtime) {
    for (std::size_t i = 0; i < size_; ++i) {
      server::Settings flags = uses_chart_ ? Flags(i) : Node(i).flags();
      Node(i).Kill();
      RunFor(downtime);
      Start(Node(i), flags);
      AwaitHealthy();
    }
  }

  // Starts copies of volumes, as when volume snapshots are restored into another namespace.
  bool StartCopies(const Subset& copies) {
    // With auto-move, an intact image of a stopped member's volume is indistinguishable from a moved member. Files that
    // were copied one by one are not.
    const bool stops_all = random_.Chance(1, 2);
    const bool copies_files = random_.Child(1).Chance(2, 3);
    const bool are_corrupt = stops_all && Flags(0).auto_move && !copies_files;
    Note("start ", are_corrupt ? "corrupt " : "", copies_files ? "copies" : "images", " of {",
         NumbersOf(copies), "}", stops_all ? " while all are down" : "", " and restart each");
    const Subset stopped = stops_all ? AllBut({}) : Subset();
    Kill(stopped);
    for (const std::size_t i : copies) {
      SimNode& copy = *copies_.emplace_back(&Node(i, 1));
      copy.SetForeignIdentity(true);
      copy.disk().RevertTo(*saved_[i]);
      if (copies_files) {
        server::FileSystem& files = copy.machine().files;
        const auto path = std::filesystem::path(kDataDirectory) / server::kMemberFileName;
        if (const absl::StatusOr<std::string> content = server::ReadFile(files, path);
            content.ok()) {
          Check(server::ReplaceFile(files, path, *content));
        }
      }
      if (are_corrupt) {
        CorruptLog(copy);
      }
      server::Settings flags = Flags(i, 1);
      flags.etcd = uses_chart_ ? flags.etcd : EtcdFlags(i, size_, 1).etcd;
      Start(copy, flags);
    }
    RunFor(Seconds(2));
    Restart(stopped);
    RestartEach(Seconds(6));
    for (SimNode* const copy : std::exchange(copies_, {})) {
      copy->Kill();
      probes_.Count(Probe::kCopyRefused);
    }
    Write();
    AwaitHealthy();
    return true;
  }

  bool LoseVolumes(const Subset& lost) {
    // That matters most if the lost volumes are a quorum.
    const bool others_are_down =
        random_.Chance(1, 3) || (!LeavesQuorum(lost) && random_.Child(1).Chance(1, 2));
    Note("lose {", NumbersOf(lost), "}", others_are_down ? " while the others are down" : "");
    AwaitBackups();
    Kill(others_are_down ? AllBut({}) : lost);
    for (const std::size_t i : lost) {
      EmptyDataDirectory(i);
      Restart({i});
    }
    // Determine whether the emptied nodes can find any sign of their cluster before it contacts them.
    const bool has_survivor = lost.size() < size_;
    // With etcd's flags a node contacts only the listed peers, and does not wait for connections.
    const std::size_t known = uses_chart_ ? size_ : std::min(listed_, size_);
    const bool knows_survivor =
        static_cast<std::size_t>(std::distance(lost.begin(), lost.lower_bound(known))) < known;
    const bool may_bootstrap = !has_backups_ && (others_are_down || !knows_survivor);
    // They may create files, but a cluster needs a response from each member that the flags list.
    const bool lists_survivor =
        std::cmp_less(std::distance(lost.begin(), lost.lower_bound(std::min(listed_, size_))),
                      std::min(listed_, size_));
    const bool may_serve = may_bootstrap && !lists_survivor;
    if (!uses_chart_ || may_bootstrap || !LeavesQuorum(lost)) {
      for (const std::size_t i : lost) {
        LeaveModel(Node(i));
      }
    }
    if (others_are_down) {
      if (may_bootstrap && random_.Chance(1, 2)) {
        // The other nodes return during the bootstrap.
        RunFor(Milliseconds(random_.Between(0, 3000)));
      } else {
        Observe(lost, may_serve);
      }
      Restart(AllBut(lost));
    }
    if (!has_survivor && !has_backups_) {
      return false;
    }
    // Emptied nodes that are cut off from the others find no sign of their cluster either.
    if (may_bootstrap || has_backups_ || (uses_chart_ && listed_ == size_)) {
      MeetFaults();
    }
    if (uses_chart_ && !may_bootstrap && LeavesQuorum(lost)) {
      return AwaitRebuilt(lost);
    }
    Observe(lost, may_serve);
    for (const std::size_t i : lost) {
      if (!uses_chart_ && !may_bootstrap && Node(i).disk().Exists(kVolumeState)) {
        Fail(kOneClusterServes, "machine ", i + 1,
             " has bootstrapped, but can find a member or a backup");
      }
    }
    CheckOneCluster(lost);
    if (!has_survivor) {
      probes_.Count(Probe::kEmptyClusterRefused);
    } else if (!LeavesQuorum(lost)) {
      CheckResumesWithoutSurvivors(lost);
    }
    CheckRejectedNodesStayDown(lost, /*may_have_bootstrapped=*/may_serve);
    return false;
  }

  // Nodes that were rejected during their bootstrap do not finish it when their supervisor restarts them.
  void CheckRejectedNodesStayDown(const Subset& lost, bool may_have_bootstrapped) {
    const auto was_rejected = [this](std::size_t i) {
      return WasExpelled(Node(i)) && Node(i).disk().Exists(kVolumeState);
    };
    if (!uses_chart_ && std::ranges::all_of(lost, was_rejected)) {
      Note("stop the others");
      Kill(AllBut(lost));
      Observe(lost, /*may_bootstrap=*/false);
      for (const std::size_t i : lost) {
        if (!may_have_bootstrapped && Node(i).running()) {
          Fail(kOneClusterServes, "machine ", i + 1,
               " has resumed a bootstrap that its cluster had rejected");
        }
      }
    }
  }

  // The operator keeps the second cluster. The first one's leaderless nodes must not block it once they are stopped.
  void CheckResumesWithoutSurvivors(const Subset& lost) {
    const std::size_t first = *lost.begin();
    if (!IsClaimed(Node(first))) {
      return;
    }
    Note("stop the others");
    Kill(AllBut(lost));
    if (!Await(Seconds(70), [&] { return !IsClaimed(Node(first)); })) {
      Fail(kOneClusterServes, "the claim should have expired, but " + Describe(first));
    }
  }

  bool RevertVolumes(const Subset& reverted) {
    Note("revert {", NumbersOf(reverted), "}");
    const bool was_quorum = 2 * reverted.size() > saved_.size();
    if (was_quorum || !LeavesQuorum(reverted)) {
      EndModel();
    }
    for (const std::size_t i : reverted) {
      Node(i).Kill();
      Node(i).disk().RevertTo(*saved_[i]);
    }
    RunFor(Seconds(3));  // the others elect a leader first, if they can
    Restart(reverted);
    // A minority that is a quorum of its older member list may not yield after a partition (docs/reference/discovery.md).
    if (!LeavesQuorum(reverted) || !was_quorum) {
      MeetFaults();
    }
    Observe(reverted, /*may_bootstrap=*/false);
    // A majority that has lost its votes may repeat a term. Only digests reveal that.
    CheckOneCluster(reverted, /*grace=*/LeavesQuorum(reverted) ? Duration() : Seconds(10));
    // The volume of a smaller cluster may elect a leader of its own, and then needs an operator.
    return uses_chart_ && LeavesQuorum(reverted) && saved_.size() >= size_ &&
           AwaitRebuilt(reverted);
  }

  // All volumes are reverted, and later some are restored from the abandoned history. Both histories have the same terms.
  bool MixTwoHistories(const Subset& abandoned) {
    const Subset all = AllBut({});
    Note("revert all, then give {", NumbersOf(abandoned), "} the abandoned history");
    const auto continue_and_copy = [&](Duration pause, std::uint64_t writes) {
      Restart(all);
      RunFor(pause);
      while (writes-- > 0) {
        Write();
      }
      Kill(all);
      RunFor(Milliseconds(10));  // no message outlasts the change of a volume
      return CopyVolumes();
    };
    Kill(all);
    const Volumes common = CopyVolumes();
    const Volumes first = continue_and_copy(Duration(), 1 + random_.Below(4));
    EndModel();
    for (const std::size_t i : all) {
      Node(i).disk().RevertTo(*common[i]);
    }
    continue_and_copy(Seconds(random_.Between(0, 5)), 1);
    for (const std::size_t i : abandoned) {
      Node(i).disk().RevertTo(*first[i]);
    }
    Restart(all);
    MeetFaults();
    Observe(all, /*may_bootstrap=*/false);
    CheckOneCluster(all, /*grace=*/Seconds(10));
    return false;
  }

  bool CorruptVolumes(const Subset& corrupt) {
    Note("corrupt {", NumbersOf(corrupt), "}");
    for (const std::size_t i : corrupt) {
      Node(i).Kill();
      CorruptLog(Node(i));
    }
    Restart(corrupt);
    if (LeavesQuorum(corrupt)) {
      CheckRecoveryDuringRepair(*corrupt.begin());
      MeetFaults();
      return AwaitRebuilt(corrupt);
    }
    MeetFaults();
    Observe(corrupt, /*may_bootstrap=*/false);
    for (const std::size_t i : corrupt) {
      if (!Node(i).disk().Exists(kVolumeState)) {
        Fail("join", "machine ", i + 1,
             " moved its files aside, but no leader can have accepted it");
      }
    }
    return false;
  }

  // The operator keeps the cluster's name and the other volumes.
  bool RestoreBackup() {
    if (!has_backups_ || !uses_chart_ || size_ < 3) {
      return true;
    }
    Note("restore a backup on machine 1");
    AwaitBackups();
    SimNode& node = Node(0);
    node.Kill();
    LeaveModel(node);
    EmptyDataDirectory(0);
    raft::Membership members = raft::MembershipOf({NodeId{1}});
    members.members.at({1}).peer_address = DrawSpelling(node.addresses().peer).ToString();
    members.members.at({1}).client_address = node.addresses().client.ToString();
    Check(server::RestoreFromEtcd({environment(), node.machine().files}, *BackupOf(0),
                                  {.data_dir = kDataDirectory,
                                   .identity = {node.flags().cluster_id(), NodeId{1}},
                                   .members = members})
              .status());
    Start(node, node.flags());
    MeetFaults();
    Observe({0}, /*may_bootstrap=*/true);
    CheckOneCluster({0});
    return false;
  }

  static void CorruptLog(SimNode& node) {
    node.disk().Corrupt("/data/log.db-entries", 0, Corruption::kTruncation);
  }

  void EmptyDataDirectory(std::size_t number) {
    Check(server::RemoveAll(Node(number).machine().files, kDataDirectory));
    Node(number).machine().listeners.Notify(&NodeListener::DiskEmptied);
  }

  std::optional<std::filesystem::path> BackupOf(std::size_t number) {
    for (const std::string& path : Node(number).disk().List()) {
      if (path.ends_with(".snapshot")) {
        return "/" + path;
      }
    }
    return std::nullopt;
  }

  void AwaitBackups() {
    for (std::size_t i = 0; has_backups_ && i < size_; ++i) {
      if (!Await(Seconds(120), [&] { return BackupOf(i).has_value(); })) {
        Fail(kOneClusterServes, "machine ", i + 1, " should have a backup, but has none");
      }
    }
  }

  // ---- Checks

  void Write() {
    value_ = absl::StrCat("v", ++writes_);
    if (!Await(kSettlesWithin, [this] { return Put(Node(0), value_); })) {
      Fail(kOneClusterServes, "a put should succeed, but " + Describe(0));
    }
  }

  std::string Describe(std::size_t number) {
    const std::optional<std::string> value = Get(Node(number));
    const std::string& exit = Node(number).stop_reason();
    return absl::StrCat("machine ", number + 1,
                        value ? " returns '" + *value + "'" : " does not serve",
                        exit.empty() ? "" : ", and has exited with: " + exit);
  }

  // The other members may be lost at any moment of a repair. A recovery must then keep the key, or be refused.
  void CheckRecoveryDuringRepair(std::size_t number) {
    constexpr int kCopies = 5;
    server::RecoverOptions options;
    options.data_dir = kDataDirectory;
    options.new_cluster_name = "recovered";
    const auto record = [&] {
      return server::ReadJoinRecord(Node(number).machine().files, options.data_dir)
          .value_or(std::nullopt)
          .value_or(server::JoinRecord());
    };
    const server::JoinRecord earlier = record();
    for (Duration waited; waited < kObservation && (record() == earlier || !record().files_made);
         waited = waited + Milliseconds(1)) {
      RunFor(Milliseconds(1));
    }
    for (int i = 0; i < kCopies; ++i) {
      OfflineDrill copy(Node(number).disk(), random_.Child(1), FailureOf("join"));
      if (const auto plan = server::PlanRecovery(copy.files(), options);
          plan.ok() && plan->keys == 0) {
        Fail("join", "a recovery from machine ", number + 1,
             " during its repair would yield an empty cluster");
      }
      RunFor(Milliseconds(1 << 2 * i));
    }
  }

  // Checks the invariants that hold at all times.
  void CheckIntact(const Subset& harmed) {
    for (std::size_t i = 0; i < size_; ++i) {
      if (!harmed.contains(i) && WasExpelled(Node(i))) {
        Fail("cluster-identity", Describe(i) + ", but its volume is intact");
      }
    }
    for (const SimNode* const copy : copies_) {
      if (Get(*copy)) {
        Fail(kOneClusterServes, "the node at ", copy->addresses().peer.ToString(),
             " serves, but its volume is a copy");
      }
    }
  }

  // Whether the machine is listed as its flags spell it: by advertise-peer, or else as in `discover`.
  bool IsListedByItsFlags(std::size_t number, const v1::MembersResponse& list) {
    const server::Settings& flags = Node(number).flags();
    if (!uses_names_ || !uses_chart_ ||
        (!flags.advertise_peer && number >= flags.discover.size())) {
      return true;
    }
    const std::string expected =
        (flags.advertise_peer ? *flags.advertise_peer : flags.discover[number]).ToString();
    return std::ranges::count(list.members(), expected, &v1::Member::peer_address) == 1;
  }

  // Whether machine `number` is one voter of exactly size_ members, is listed correctly, and has the last write.
  bool IsHealthy(std::size_t number) {
    const auto list = Call<v1::MembersResponse>(Node(number).addresses().client,
                                                methods::kNativeMembers.path, v1::MembersRequest());
    const auto is_voter = [](const v1::Member& member) {
      return member.standing() == v1::Member::VOTER && member.incarnation() != 0;
    };
    return list.ok() && static_cast<std::size_t>(list->members_size()) == size_ &&
           std::ranges::all_of(list->members(), is_voter) && IsListedByItsFlags(number, *list) &&
           Get(Node(number)) == value_;
  }

  void AwaitHealthy(const Subset& harmed = {}) {
    for (std::size_t i = 0; i < size_; ++i) {
      if (!Await(kSettlesWithin, [&] {
            CheckIntact(harmed);
            return IsHealthy(i);
          })) {
        Fail(kOneClusterServes, "all ", size_, " should be voters at their addresses with '",
             value_, "', but ", Describe(i), ". It has the address ",
             Node(i).flags().advertised_peer_address().ToString(), ", and the members",
             MembersKnownTo(Node(i)));
      }
    }
  }

  bool AwaitRebuilt(const Subset& harmed) {
    AwaitHealthy(harmed);
    for (const std::size_t i : harmed) {
      Start(Node(i), Node(i).flags());  // clears its last exit
      probes_.Count(Probe::kVolumeRebuilt);
    }
    Write();
    AwaitHealthy();
    return true;
  }

  // Lets the nodes find each other.
  void Observe(const Subset& harmed, bool may_bootstrap) {
    Await(kObservation, [&] {
      CheckIntact(harmed);
      for (const std::size_t i : harmed) {
        if (!may_bootstrap && Get(Node(i)) == "") {
          Fail(kOneClusterServes, "machine ", i + 1,
               " serves an empty cluster, but can find "
               "a member or a backup");
        }
      }
      return false;
    });
  }

  void CheckOneCluster(const Subset& harmed, Duration grace = Duration()) {
    std::optional<std::size_t> first;
    for (std::size_t i = 0; i < size_; ++i) {
      const std::optional<std::string> value = Get(Node(i));
      if (value == "" ||
          (LeavesQuorum(harmed) && (value || !harmed.contains(i)) && value != value_)) {
        Fail(kOneClusterServes, Describe(i), ", but the last write was '", value_, "'");
      }
      if (value && !first) {
        first = i;
      } else if (!value && IsClaimed(Node(i))) {
        probes_.Count(Probe::kSecondClusterYielded);
      }
    }
    value_ = absl::StrCat("v", ++writes_);
    if (!first || !Put(Node(*first), value_)) {
      return;
    }
    RunFor(grace);
    for (std::size_t i = 0; i < size_; ++i) {
      if (Get(Node(i)).value_or(value_) != value_) {
        Fail(kOneClusterServes, Describe(i), ", but machine ", *first + 1, " has acknowledged '",
             value_, "'");
      }
    }
  }

  std::deque<Fault> steps_;  // each holds the plan
  ProbeCounts& probes_;
  std::size_t listed_;  // number of machines in the flags
  std::uint64_t writes_ = 0;
  std::string value_;  // last value written
  Volumes saved_;
  std::vector<SimNode*> copies_;  // currently running
};

}  // namespace

Settings VolumeSettings(Random variant) {
  return DeployedSettings(VolumeScenario(variant).size_, 2 * Administrator::kMachinesPerSite);
}

std::unique_ptr<Administrator> NewVolumeProcedure(Cluster& cluster, Random variant) {
  return std::make_unique<VolumeProcedure>(cluster, variant);
}

}  // namespace lockstep::sim
