#include "server/node/membership/identity.h"

#include <algorithm>
#include <cstddef>
#include <filesystem>
#include <set>
#include <utility>
#include <variant>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "server/node/base/health_rules.h"
#include "server/node/datadir/directory.h"
#include "server/node/datadir/join_record.h"
#include "server/node/datadir/markers.h"
#include "server/node/datadir/member_file.h"
#include "server/node/membership/initial_cluster.h"
#include "server/node/rpc/invoke.h"
#include "storage/recovery.h"
#include "storage/sqlite/database_file.h"

namespace lockstep::server {
namespace {

constexpr Duration kPeerQueryTimeout = Seconds(1);
// The content of the file `diverged` if the node was rejected before its bootstrap had finished.
constexpr char kRejectedBootstrap[] =
    "only an unfinished bootstrap, which its cluster has rejected";

bool RejoinsAutomatically(const Settings& settings) {
  return settings.auto_join && settings.repair;
}

// Returns nullopt if the file is missing or corrupt. A read error says nothing about the directory, so it is returned.
absl::StatusOr<std::optional<MemberFile>> MemberFileOf(FileSystem& files,
                                                       const std::filesystem::path& directory) {
  const absl::StatusOr<std::string> text = ReadFile(files, directory / kMemberFileName);
  if (!text.ok() && !absl::IsNotFound(text.status())) {
    return text.status();
  }
  return ParseMemberFile(text.value_or(""));
}

StartFailure ReportExpulsion(Launcher& launcher, const Settings& settings, const std::string& why) {
  launcher.log().Write(LogLevel::kError, "expelled", {Field("reason", why)});
  return {ExitCode::kExpelled, DescribeExpulsion(settings, why)};
}

// Returns nullopt if there is no response, or if the certificates are unusable, which the start reports later.
std::optional<v1::StatusResponse> QueryPeer(Launcher& launcher, const Settings& settings,
                                            const std::string& address) {
  const auto opened = launcher.OpenTransports(settings);
  const auto* transports = std::get_if<Transports>(&opened);
  if (transports == nullptr) {
    return std::nullopt;
  }
  const auto status =
      rpc::QueryStatus(*transports->peers, address,
                       {.deadline = launcher.host().environment.Now() + kPeerQueryTimeout});
  return status.ok() ? std::optional(*status) : std::nullopt;
}

// Returns the newest match, because a learner has the same address as the member that it is to replace.
const v1::Member* MemberAt(AddressMatcher& matcher, const v1::StatusResponse& status,
                           const std::string& address) {
  const v1::Member* newest = nullptr;
  for (const v1::Member& member : status.members()) {
    if (matcher.IsSame(member.peer_address(), address) &&
        (newest == nullptr || member.node_id() > newest->node_id())) {
      newest = &member;
    }
  }
  return newest;
}

// Whether the responding node joined later, and the member of `directory` was removed since.
bool IsSuccessor(const v1::StatusResponse& status, const MemberFile& directory) {
  return status.origin() != 0 && Origin{status.origin()} == directory.membership.origin &&
         status.node_id() > directory.node.value &&
         FindMember(status, status.node_id()) != nullptr &&
         FindMember(status, directory.node.value) == nullptr;
}

// Whether the member of `known`, or its successor, runs at its listed address on another directory.
bool RunsElsewhere(Launcher& launcher, const Settings& settings, const MemberFile& known) {
  const raft::Member& self = known.membership.members.at(known.node);
  const auto responds = [&] {
    const std::optional<v1::StatusResponse> status =
        QueryPeer(launcher, settings, self.peer_address);
    return status &&
           (Incarnation{status->incarnation()} == self.incarnation || IsSuccessor(*status, known));
  };
  if (self.incarnation == Incarnation() || !responds()) {
    return false;
  }
  // The responder may be running on this very directory, unless it also responds while this process has the lock.
  const auto lock =
      storage::LockDatabase(settings.data_dir + "/log.db", launcher.host().files.vfs());
  return lock.ok() && responds();
}

// Returns why a start at a new address may be no move, or "".
std::string WhyNoMove(FileSystem& files, const Settings& settings, const MemberFile& known) {
  const LastRun& last = known.last_run;
  if (last.file_id != 0 &&
      last.file_id != IdOfFile(files, std::filesystem::path(settings.data_dir) / kMemberFileName)) {
    return "is a copy of the data directory of";
  }
  // The first member of a cluster that has grown may always have had such settings.
  if (known.membership.members.size() > 1 && NamesOnlyItself(settings) && !last.named_only_itself) {
    return "is not that of a cluster of one, as the settings say, but of";
  }
  return settings.auto_move ? "" : "auto-move is off, and this is the data directory of";
}

// Whether the operator has said that the member of `known` has moved to `address`.
bool IsMoveConfirmed(Launcher& launcher, const Settings& settings, const MemberFile& known,
                     const std::string& address, AddressMatcher& matcher) {
  const raft::Membership& membership = known.membership;
  if ((settings.moved_from && (!IsDialable(*settings.moved_from) ||
                               matcher.IsSame(settings.moved_from->ToString(),
                                              membership.members.at(known.node).peer_address))) ||
      (settings.etcd && settings.etcd->forces_new_cluster && membership.members.size() == 1)) {
    return true;
  }
  return std::ranges::any_of(membership.members, [&](const auto& each) {
    const std::optional<v1::StatusResponse> status =
        each.first == known.node ? std::nullopt
                                 : QueryPeer(launcher, settings, each.second.peer_address);
    const v1::Member* const listed = status ? FindMember(*status, known.node.value) : nullptr;
    return listed != nullptr && Origin{status->origin()} == membership.origin &&
           matcher.IsSame(listed->peer_address(), address);
  });
}

// Returns the steps that confirm a move.
std::string DescribeMove(const Settings& settings, const MemberFile& known,
                         const std::string& address) {
  const std::string& listed = known.membership.members.at(known.node).peer_address;
  const std::string flag =
      absl::StrCat(settings.etcd ? "start once with --lockstep-settings moved-from="
                                 : "start once with --moved-from ",
                   listed);
  if (known.membership.members.size() == 1) {
    return flag;
  }
  return settings.etcd
             ? absl::StrCat(flag, ", or first run 'etcdctl member update ",
                            absl::Hex(raft::PublicIdOf(known.membership, known.node)),
                            " --peer-urls ", settings.peers_use_tls() ? "https://" : "http://",
                            address, "'")
             : absl::StrCat(flag, ", or first run 'lockstepctl member update ", known.node.value,
                            " --peer-address ", address, "'");
}

std::vector<std::string> InitialPeers(const Settings& settings) {
  std::vector<std::string> peers;
  peers.reserve(settings.members.size());
  for (const auto& [id, member] : settings.members) {
    peers.push_back(member.peer.ToString());
  }
  if (settings.etcd) {
    for (const EtcdModeSettings::Peer& peer : settings.etcd->initial_cluster) {
      peers.push_back(peer.address.ToString());
    }
  }
  return peers;
}

constexpr Duration kClaimQueryTimeout = Seconds(1);
constexpr Duration kClaimQueryInterval = Milliseconds(500);
constexpr Duration kResolvedNamesLast = Seconds(10);
constexpr Duration kLeaderlessClaimLasts = Seconds(60);

std::string DescribeClaim(const Settings& settings, const std::string& claimant) {
  return absl::StrCat(
      "the node at ", claimant,
      " belongs to another cluster that has a member at this node's address, so this node does "
      "not serve clients. First find out which cluster has the data to keep, and delete nothing. "
      "If this one does, stop all nodes of the other cluster, and restart this node. If the "
      "other one does, move this node's data directory (",
      settings.data_dir, ") away and replace the lost member");
}

// Whether a member with this peer address has ever started.
bool HasStartedMemberAt(AddressMatcher& matcher, const raft::Membership& membership,
                        const std::string& address) {
  return std::any_of(membership.members.begin(), membership.members.end(), [&](const auto& each) {
    return each.second.incarnation != Incarnation() &&
           matcher.IsSame(each.second.peer_address, address);
  });
}

// The same, if it is listed with exactly this spelling.
bool ListsStartedMemberAt(const raft::Membership& membership, const std::string& address) {
  return std::ranges::any_of(membership.members, [&](const auto& each) {
    return each.second.incarnation != Incarnation() && each.second.peer_address == address;
  });
}

// Rule 4: whether the node with the status `own` must stop serving because of the node with the status `other`.
bool IsClaimedBy(AddressMatcher& matcher, const Status& own, const v1::StatusResponse& other) {
  const raft::Membership& membership = own.membership.membership;
  // An old copy of a volume has the same origin. Its log conflicts, or its member was replaced since.
  const raft::Member* const self = membership.Find(own.id);
  const v1::Member* const at_own =
      self != nullptr ? MemberAt(matcher, other, self->peer_address) : nullptr;
  // A node of a third cluster may have used the same node ID.
  const auto has_conflicted = [&](std::uint64_t id) {
    const auto met = own.strangers.find(NodeId{id});
    return met != own.strangers.end() &&
           (met->second.origin == Origin() || met->second.origin == Origin{other.origin()});
  };
  // A follower sends nothing that could conflict, so one that was added since is judged by its leader.
  const bool was_added_since = NodeId{other.node_id()} >= membership.next_id;
  const bool is_outdated = has_conflicted(other.node_id()) ||
                           (was_added_since && has_conflicted(other.leader_id())) ||
                           (at_own != nullptr && at_own->node_id() > own.id.value);
  const bool is_other_cluster = ClusterId{other.cluster_id()} == own.cluster &&
                                membership.origin != Origin() && other.origin() != 0 &&
                                (Origin{other.origin()} != membership.origin || is_outdated);
  // The list of a node that has moved is outdated. And where each cluster claims the other's node, that node has
  // the wrong directory.
  const v1::Member* const claimant = FindMember(other, other.node_id());
  if (!is_other_cluster || claimant == nullptr ||
      !matcher.IsSame(claimant->peer_address(), other.own_peer_address()) ||
      HasStartedMemberAt(matcher, membership, other.own_peer_address())) {
    return false;
  }
  // A restored or recovered cluster is meant to succeed one that has lost its quorum.
  if (own.last_index.value >= storage::kNumbersSkipped && other.leader_id() == 0) {
    return false;
  }
  std::size_t voters = 0;
  std::size_t claimed = 0;
  for (const auto& [id, member] : membership.members) {
    const v1::Member* const theirs = MemberAt(matcher, other, member.peer_address);
    voters += member.voter ? 1 : 0;
    claimed += member.voter && theirs != nullptr && theirs->incarnation() != 0 ? 1 : 0;
  }
  // A smaller overlap only means that addresses were reused.
  return claimed > 0 && 2 * claimed >= voters;
}

}  // namespace

std::optional<StartFailure> CheckNotCopy(Launcher& launcher, const Settings& settings,
                                         const Address& configured) {
  FileSystem& files = launcher.host().files;
  const std::filesystem::path directory = settings.data_dir;
  const auto read = MemberFileOf(files, directory);
  if (!read.ok()) {
    return DataFailure(read.status());
  }
  const std::optional<MemberFile>& known = *read;
  const raft::Member* const self = known && known->cluster == settings.cluster_id()
                                       ? known->membership.Find(known->node)
                                       : nullptr;
  AddressMatcher matcher(launcher.host().environment, AddressMatcher::kTimeoutAtStart);
  if (self == nullptr || self->peer_address.empty() ||
      matcher.IsSame(self->peer_address, configured.ToString())) {
    return std::nullopt;
  }
  // Without an address of its own, a node advertises the listed one. SetAdvertised() may have failed to read it.
  const std::string own = IsDialable(configured) && !settings.etcd ? configured.ToString()
                          : settings.bootstraps() && !settings.advertise_peer
                              ? self->peer_address
                              : settings.advertised_peer_address().ToString();
  const bool is_new_address =
      own != known->last_run.peer_address && !matcher.IsSame(own, self->peer_address);
  if (const std::string doubt = is_new_address ? WhyNoMove(files, settings, *known) : "";
      !doubt.empty() && !IsMoveConfirmed(launcher, settings, *known, own, matcher)) {
    if (!matcher.status().ok()) {
      return StartFailure{ExitCode::kFailure, std::string(matcher.status().message())};
    }
    return DataFailure(absl::StrCat(
        settings.data_dir, ": ", doubt, " node ", known->node.value, " at ", self->peer_address,
        ", whose place this node would take from ", own,
        ". If the member has moved and will never run at its old address again, ",
        DescribeMove(settings, *known, own),
        ". If it has not, advertise the listed address. To make a separate cluster of the "
        "directory, run 'lockstepctl recover' on it"));
  }
  const std::string marker =
      absl::StrCat("only a copy of the data of the node at ", self->peer_address);
  const auto divergence = ReadDivergence(files, directory);
  if (!divergence.ok()) {
    return DataFailure(divergence.status());
  }
  // Record the finding, because the member may be down at a later start.
  absl::Status marked;
  if (*divergence != marker) {
    if (!RunsElsewhere(launcher, settings, *known)) {
      return std::nullopt;
    }
    marked = MarkDiverged(files, directory, marker);
  }
  return DataFailure(
      absl::StrCat(settings.data_dir, ": is a copy of the data directory of node ",
                   known->node.value, ", which runs or was replaced at ", self->peer_address,
                   ". To make a separate cluster of it, run 'lockstepctl recover' on it",
                   marked.ok() ? "" : "; ", marked.message()));
}

std::string WhyOthersAreLive(Launcher& launcher, const Settings& settings,
                             const raft::Membership& membership, NodeId self) {
  std::set<NodeId> running;
  AddressMatcher matcher(launcher.host().environment, AddressMatcher::kTimeoutAtStart);
  for (const auto& [id, member] : membership.members) {
    if (id == self ||
        matcher.IsSame(member.peer_address, settings.advertised_peer_address().ToString())) {
      continue;
    }
    const std::optional<v1::StatusResponse> status =
        QueryPeer(launcher, settings, member.peer_address);
    if (!status && launcher.AcceptsConnections(member.peer_address, kPeerQueryTimeout)) {
      return absl::StrCat("the member at ", member.peer_address,
                          " listens but reports no status, and may be starting with this flag too");
    }
    if (!status) {
      continue;
    }
    // The leader may be of a cluster that was forced there before, so the origins need not match.
    const bool is_same_cluster = Origin{status->origin()} == membership.origin;
    // An only member elects itself at once.
    const NodeId leader{status->members_size() == 1 ? status->members(0).node_id()
                                                    : status->leader_id()};
    if (leader != NodeId() && !(is_same_cluster && leader == self)) {
      return absl::StrCat("the member at ", member.peer_address, " has a leader");
    }
    if (is_same_cluster) {
      running.insert(NodeId{status->node_id()});
    }
  }
  const bool have_quorum = !running.empty() && raft::ReachedByQuorum(membership, [&](NodeId id) {
    return running.contains(id);
  });
  return have_quorum ? "a quorum of the other members is running" : "";
}

absl::Status ChoosePredecessor(net::Environment& environment, const Settings& settings,
                               const v1::StatusResponse& leader, v1::JoinClusterRequest* request) {
  if (leader.role() != v1::LEADER) {
    // A follower's member list may be stale.
    return absl::UnavailableError(leader.leader_id() == 0 ? "no leader: joining needs a quorum"
                                                          : "not the leader");
  }
  const v1::Member* const previous = FindMember(leader, request->replaces());
  if (previous != nullptr && !IsDialable(settings.advertised_peer_address())) {
    // This node listens on all interfaces, and has lost the file that had its addresses.
    request->set_peer_address(previous->peer_address());
    request->set_client_address(previous->client_address());
  }
  const std::string& address = request->peer_address();
  AddressMatcher matcher(environment, AddressMatcher::kTimeoutAtStart);
  const v1::Member* const listed = MemberAt(matcher, leader, address);
  if (listed != nullptr && listed->incarnation() == request->incarnation()) {
    return absl::OkStatus();  // an earlier request has succeeded
  }
  if (listed == nullptr && !matcher.status().ok()) {
    return matcher.status();  // the unresolved name may be this node's
  }
  if (previous != nullptr && !matcher.IsSame(previous->peer_address(), address)) {
    return absl::UnavailableError(absl::StrCat(
        "node ", previous->node_id(), " is listed at ", previous->peer_address(),
        " and is not replaced from ", address, ". If it has moved here, run 'lockstepctl member ",
        "update ", previous->node_id(), " --peer-address ", address,
        "'; if it has not, give the listed address as advertise-peer"));
  }
  if (previous == nullptr && !settings.auto_join) {
    return absl::OkStatus();  // the leader rejects it
  }
  request->set_keeps_standing(true);  // the leader then checks that this choice is still right
  if (listed == nullptr) {
    return request->replaces() == 0
               ? absl::OkStatus()
               : absl::NotFoundError(absl::StrCat("node ", request->replaces(),
                                                  " was removed from the cluster: to rejoin, ",
                                                  "empty the data directory ", settings.data_dir));
  }
  for (const v1::Member& member : leader.members()) {
    if (matcher.IsSame(member.peer_address(), address) &&
        (member.node_id() == leader.node_id() || !member.reached_at().empty())) {
      return absl::UnavailableError(
          absl::StrCat("node ", member.node_id(), " is running at ", address,
                       " and is not replaced; each node needs its own advertise-peer"));
    }
  }
  request->set_replaces(listed->node_id());  // this also removes that member's predecessors
  request->set_priority(listed->priority());
  return absl::OkStatus();
}

absl::Status RecordExpulsion(FileSystem& files, const Settings& settings) {
  if (RejoinsAutomatically(settings)) {
    return MarkDiverged(files, settings.data_dir, "the data of a former member");
  }
  // An unreadable file counts as an unfinished bootstrap, which keeps the node down.
  const auto known = MemberFileOf(files, settings.data_dir).value_or(std::nullopt);
  const bool has_bootstrapped = known && known->membership.origin != Origin();
  return has_bootstrapped ? absl::OkStatus()
                          : MarkDiverged(files, settings.data_dir, kRejectedBootstrap);
}

std::string DescribeExpulsion(const Settings& settings, const std::string& why) {
  return absl::StrCat(
      why, ": the data directory ", settings.data_dir,
      " can no longer be used. If the node's data should be elsewhere, check data-dir and its "
      "mount. If it was just restored, stop all members of the earlier restore, and start it "
      "again. Otherwise, to rejoin, empty it and ",
      settings.etcd
          ? "run 'etcdctl member remove' if this member is still listed, then 'etcdctl "
            "member add', and start with the flags that it prints"
          : absl::StrCat("start with --join, and with --join-replaces ", settings.node_id.value,
                         " if that node is still listed (members.md)"),
      ". That needs a quorum: if a majority is lost, see disaster-recovery.md");
}

std::string WhyNoEmptyCluster(FileSystem& files, const Settings& settings) {
  if (settings.backup_dir.empty() || settings.allow_empty_cluster) {
    return "";
  }
  const absl::StatusOr<std::vector<std::string>> names = files.ListDirectory(settings.backup_dir);
  if (!names.ok()) {
    return IsDirectory(files, settings.backup_dir)
               ? absl::StrCat("cannot check backup-dir for the backups of a lost cluster: ",
                              names.status().message())
               : "";
  }
  const auto newest = std::find_if(names->rbegin(), names->rend(), [](const std::string& name) {
    return name.starts_with("lockstep-") && name.ends_with(".snapshot");
  });
  if (newest == names->rend()) {
    return "";
  }
  return absl::StrCat(settings.data_dir, " has no data, but ", settings.backup_dir,
                      " has backups, such as ", *newest,
                      ". Mount the data, rejoin the cluster, or restore a backup. To bootstrap an "
                      "empty cluster without users, set allow-empty-cluster");
}

std::optional<StartFailure> CheckNoLostCluster(Launcher& launcher, const Settings& settings) {
  FileSystem& files = launcher.host().files;
  const std::filesystem::path directory = settings.data_dir;
  const auto divergence = ReadDivergence(files, directory);
  if (!divergence.ok()) {
    return DataFailure(divergence.status());
  }
  if (!RejoinsAutomatically(settings) && *divergence == kRejectedBootstrap) {
    return ReportExpulsion(launcher, settings,
                           "the cluster rejected this node at an earlier start");
  }
  const bool has_initial_list = settings.etcd ? !settings.etcd->joins : !settings.members.empty();
  if (!has_initial_list || settings.expects_data || settings.allow_empty_cluster ||
      MayExist(files, directory / "log.db") ||
      JoinRecordOverridesId(files, directory).value_or(true)) {
    return std::nullopt;
  }
  ClusterId cluster = settings.cluster_id();
  if (settings.etcd) {
    const auto identity = IdentityInNewCluster(settings);
    if (std::holds_alternative<StartFailure>(identity)) {
      return std::nullopt;  // the bootstrap reports the wrong flags
    }
    cluster = std::get<InitialIdentity>(identity).cluster;
  }
  std::string backups = WhyNoEmptyCluster(files, settings);
  const std::string own = settings.advertised_peer_address().ToString();
  AddressMatcher matcher(launcher.host().environment, AddressMatcher::kTimeoutAtStart);
  const std::vector<std::string> peers = InitialPeers(settings);
  for (const std::string& peer : peers) {
    if (peer != own && matcher.IsSame(peer, own)) {
      return StartFailure{
          ExitCode::kUsage,
          absl::StrCat("the initial members include this node twice, as ", own, " and as ", peer)};
    }
  }
  for (const std::string& peer : peers) {
    const std::optional<v1::StatusResponse> status =
        peer == own ? std::nullopt : QueryPeer(launcher, settings, peer);
    const v1::Member* const self = status ? MemberAt(matcher, *status, own) : nullptr;
    if (self == nullptr || status->origin() == 0) {
      continue;
    }
    if (self->incarnation() == 0) {
      backups.clear();  // the backups may belong to the cluster that waits for this node
    } else if (ClusterId{status->cluster_id()} == cluster) {
      const std::string why = absl::StrCat(
          "node ", status->node_id(), " says that this node has lost the data it had as a member");
      return ReportExpulsion(launcher, settings, why);
    }
  }
  return backups.empty() ? std::nullopt : std::optional(DataFailure(backups));
}

ClaimMonitor::ClaimMonitor(const ServiceContext* node, std::function<void()> on_claimed)
    : node_(*node),
      on_claimed_(std::move(on_claimed)),
      task_(*node->environment, "claims", node->thresholds.health_interval,
            {&node->directory->changes()}, [this] { return Check(); }) {}

Instant ClaimMonitor::Check() {
  if (node_.Now() < next_query_) {
    return next_query_;
  }
  std::set<std::string> addresses = node_.directory->TakeCallers();
  for (const auto& [address, expires] : claimants_) {
    addresses.insert(address);
  }
  if (addresses.empty()) {
    return Instant::Never();
  }
  const std::optional<Status> own = node_.dispatcher->GetStatusNow(kClaimQueryTimeout);
  if (!own) {
    return node_.Now();
  }
  if (!matcher_ || node_.Now() >= matcher_expires_) {
    matcher_.emplace(*node_.environment, AddressMatcher::kTimeoutWhileRunning);
    matcher_expires_ = node_.Now() + kResolvedNamesLast;
  }
  AddressMatcher& matcher = *matcher_;
  Instant next_check = Instant::Never();
  for (const std::string& address : addresses) {
    if (!claimants_.contains(address) &&
        HasStartedMemberAt(matcher, own->membership.membership, address)) {
      if (!ListsStartedMemberAt(own->membership.membership, address)) {
        next_check = std::min(next_check, matcher_expires_);  // the match may depend on DNS
      }
      continue;
    }
    const auto other = rpc::QueryStatus(*node_.peer_transport, address,
                                        {.deadline = node_.Now() + kClaimQueryTimeout});
    next_query_ = node_.Now() + kClaimQueryInterval;
    next_check = std::min(next_check, next_query_);
    if (other.ok() && IsClaimedBy(matcher, *own, *other)) {
      claimants_[address] =
          other->leader_id() != 0 ? Instant::Never() : node_.Now() + kLeaderlessClaimLasts;
    } else if (other.ok() && matcher.status().ok()) {
      claimants_.erase(address);
    }
  }
  std::erase_if(claimants_, [this](const auto& each) { return each.second <= node_.Now(); });
  const bool was_claimed = node_.directory->is_claimed();
  node_.directory->SetClaim(
      claimants_.empty() ? "" : DescribeClaim(*node_.settings, claimants_.begin()->first));
  if (!claimants_.empty() && !was_claimed) {
    on_claimed_();
  }
  return next_check;
}

}  // namespace lockstep::server
