// The calls of the client library that administer a cluster.

#include <cstdint>
#include <iterator>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/node/etcd_files/checksums.h"
#include "sim/workload/scripts/library_client.h"
#include "sim/workload/scripts/scripts.h"

namespace lockstep::sim {
namespace {

constexpr Property kAdminProperty = "client-library";

class LibraryAdministrator {
 public:
  explicit LibraryAdministrator(User& user)
      : user_(user), library_(user), starts_(library_.Begin()) {}

  void Run() {
    constexpr void (LibraryAdministrator::*kCalls[])() = {
        &LibraryAdministrator::QueryStatus,
        &LibraryAdministrator::Save,
        &LibraryAdministrator::Compact,
        &LibraryAdministrator::DeleteRange,
        &LibraryAdministrator::QueryLeases,
        &LibraryAdministrator::CloseSession,
        &LibraryAdministrator::ChangeMissingMember,
        &LibraryAdministrator::ChangeMissingMember,
        &LibraryAdministrator::Misuse};
    (this->*kCalls[user_.random.Below(std::size(kCalls))])();
    library_.Shutdown();
  }

 private:
  net::Client& client() { return library_.client(); }
  void Expect(bool holds, const std::string& what) const {
    Require(user_, holds, kAdminProperty, what);
  }
  bool IsCommitted(std::int64_t revision) const {
    return std::cmp_less_equal(revision, user_.store().revision().value);
  }

  void QueryStatus() {
    const SimNode& member = user_.node(user_.DrawMember());
    const auto status = library_.Traced(
        "Status", "", [&] { return client().Status(member.addresses().client.ToString()); },
        {.needs_route = true});
    Expect(status.unknown() == nullptr, "a status request has an unknown outcome");
    if (status.done() && !member.has_foreign_identity()) {
      const v1::StatusResponse& reported = status.value();
      const Reference& reference = user_.world.judge.reference();
      Expect(reported.applied_index() <= reported.commit_index() &&
                 reported.commit_index() <= reported.last_index() &&
                 reported.checkpoint_index() <= reported.applied_index() &&
                 reported.applied_index() <= reference.last_index().value &&
                 reference.RevisionAt({reported.applied_index()}).value == reported.revision(),
             "the status contradicts itself or the log: " + ToText(reported));
      if (reported.applied_index() != 0) {
        const raft::Entry& applied =
            user_.world.judge.canonical().At({reported.applied_index()}).entry;
        Expect(reported.applied_term() == applied.term.value &&
                   reported.term() >= applied.term.value &&
                   reported.cluster_time_ns() == applied.time.value && reported.node_id() != 0 &&
                   reported.cluster_id() == member.config().raft.cluster.value &&
                   reported.first_index() - 1 <= reported.last_index(),
               "the status contradicts its last applied entry: " + ToText(reported));
      }
      if (user_.MustProgress(starts_.front())) {
        CheckHealthyStatus(member, reported);
      }
    }
  }

  // The leader and the members do not change in the liveness phase.
  void CheckHealthyStatus(const SimNode& member, const v1::StatusResponse& reported) const {
    const raft::Membership& members = user_.world.judge.committed_membership();
    // etcd's MemberAdd gives no client address: the member's address keeper adds it later.
    const bool may_lack_address = reported.leader_id() > InitialMemberCount(user_.settings());
    const bool leads = reported.leader_id() == member.id().value;
    Expect(members.IsVoter({reported.leader_id()}) &&
               (may_lack_address || !reported.leader_address().empty()) &&
               leads == (reported.role() == v1::LEADER) && !reported.replaying() &&
               !reported.disk_stalled() &&
               std::cmp_equal(reported.members_size(), members.members.size()) &&
               reported.peers_size() == (leads ? reported.members_size() - 1 : 0) &&
               reported.origin() == members.origin.value && !reported.version().empty() &&
               reported.log_format_version() != 0 && reported.state_format_version() != 0 &&
               reported.election_timeout_ns() == member.config().raft.election_timeout.ns &&
               reported.own_peer_address() == member.addresses().peer.ToString(),
           "this is not the status of a healthy member: " + ToText(reported));
  }

  void Save() {
    std::string file;
    std::string last;  // the last chunk is the hash
    const bool gives_up = user_.OneIn(4);
    Instant end = user_.Deadline();  // for the next piece, since a tiny window makes the whole slow
    const auto saved = client().Snapshot(
        [&](std::string_view piece) {
          file += std::exchange(last, piece);
          end = user_.Deadline();
          return !gives_up;
        },
        {.cancelled = [this, &end] { return user_.process.Now() >= end; }});
    const bool may_fail =
        gives_up || !library_.IsHealthy(starts_) ||
        (saved.not_done() != nullptr && saved.not_done()->kind == net::ErrorKind::kOverloaded &&
         user_.world.causes.TouchedAny(Cause::kThirdSnapshot, starts_.front().time));
    if (!saved.done()) {
      Expect(may_fail, "a snapshot has failed in a healthy cluster: " + saved.error()->text);
    } else {
      server::Sha256 hash;
      hash.Add(file);
      Expect(!gives_up && hash.Finish() == last && saved.value() == file.size() + last.size(),
             "a snapshot is reported as complete, and is not");
    }
  }

  void Compact() {
    pb::CompactionRequest request;
    request.set_revision(user_.DrawRevision());
    const auto compacted =
        library_.Traced("Compact", "", [&] { return client().Compact(request); });
    const bool has_happened =
        std::cmp_less_equal(request.revision(), user_.store().compacted().value);
    Expect(has_happened || !(compacted.done() || compacted.Is(net::ErrorCause::kCompacted)),
           absl::StrCat("revision ", request.revision(), " is reported as compacted, and is not"));
  }

  void DeleteRange() {
    pb::DeleteRangeRequest request;
    request.set_key("c-");
    request.set_range_end("c.");
    const auto deleted = library_.Traced("DeleteRange", request.key(),
                                         [&] { return client().DeleteRange(request); });
    if (deleted.done()) {
      const std::int64_t revision = deleted.value().header().revision();
      const auto keys_at = [this](std::int64_t at) {
        return std::ssize(KeysAt(user_.store(), {"c-", "c."}, {static_cast<std::uint64_t>(at)}));
      };
      const std::int64_t count = deleted.value().deleted();
      Expect(IsCommitted(revision) && keys_at(revision) == 0 &&
                 (count == 0 || keys_at(revision - 1) == count),
             absl::StrCat(count, " keys are reported as deleted at revision ", revision));
    }
  }

  void QueryLeases() {
    pb::LeaseTimeToLiveRequest request;
    request.set_id(user_.UniqueLease());
    const auto missing =
        library_.Traced("LeaseTimeToLive", "", [&] { return client().LeaseTimeToLive(request); });
    Expect(!missing.done() || missing.value().ttl() == -1,
           "a lease that nobody was granted has a TTL");
    const auto leases = library_.Traced("LeaseLeases", "", [&] { return client().LeaseLeases(); });
    Expect(!leases.done() || IsCommitted(leases.value().header().revision()),
           "the leases are listed at a revision that is not committed");
  }

  void CloseSession() {
    const auto closed = library_.Traced(
        "CloseSession", "", [&] { return client().CloseSession(SessionId{1'000'000}); });
    Expect(!closed.done() || !closed.value(), "a session that nobody has opened was closed");
  }

  // The library refuses these itself.
  void Misuse() {
    const auto is_refused = [](const auto& outcome, net::ErrorKind kind) {
      return outcome.not_done() != nullptr && outcome.not_done()->kind == kind;
    };
    const kv::Operation unsupported[] = {kv::Range{.keys = {"c-", "c."}},
                                         kv::DeleteRange{.keys = {"c-", "c."}},
                                         kv::Nested{{kv::Transaction()}}};
    kv::Transaction transaction;
    (user_.OneIn(2) ? transaction.then : transaction.otherwise)
        .push_back(unsupported[user_.random.Below(std::size(unsupported))]);
    Expect(is_refused(client().Transact(transaction), net::ErrorKind::kInvalid),
           "a transaction that lockstep.v1 cannot express is not refused");
    Expect(is_refused(client().Get("c-0", {},
                                   {.consistency = Consistency::kBoundedStaleness,
                                    .max_age = Microseconds(1)}),
                      net::ErrorKind::kInvalid),
           "a maximum age that cannot be sent is not refused");
    client().Close();
    Expect(is_refused(client().Get("c-0"), net::ErrorKind::kClosed),
           "a closed client makes a call");
  }

  // Operators make the changes that can succeed (sim/workload/operator.h).
  void ChangeMissingMember() {
    constexpr NodeId kMissing{99};
    v1::UpdateMemberRequest update;
    update.set_node_id(kMissing.value);
    update.set_priority(1);
    v1::JoinClusterRequest join;
    join.set_cluster_id(user_.node(NodeId{1}).config().raft.cluster.value);
    join.set_incarnation(kMissing.value);
    join.set_peer_address("missing:1");
    join.set_replaces(kMissing.value);
    const std::uint64_t kind = user_.random.Below(7);
    const std::optional<net::Error> error =
        kind == 0   ? client().Promote(kMissing).error()
        : kind == 1 ? client().Demote(kMissing).error()
        : kind == 2 ? client().Replace(NodeId{1}, kMissing).error()
        : kind == 3 ? client().UpdateMember(update).error()
        : kind == 4 ? client().LeaveCluster(kMissing).error()
        : kind == 5 ? client().JoinCluster(join).error()
                    : client().TransferLeadership(kMissing).error();
    Expect(error.has_value(), "a member that does not exist was changed");
    library_.CheckProgress(starts_, error, "a change of a missing member",
                           {.may_be_invalid = true, .needs_route = true});
  }

  User& user_;
  LibraryClient library_;
  const std::vector<CallStart> starts_;
};

}  // namespace

void AdministerWithLibrary(User& user) { LibraryAdministrator(user).Run(); }

}  // namespace lockstep::sim
