// Blocking access to the other cluster, which is etcd or Lockstep.
//
// All work happens at one member at a time. Connect() checks that the member belongs to the linked cluster and is up to
// date. After an error, the caller starts again from there.

#ifndef LOCKSTEP_SERVER_NODE_STANDBY_REMOTE_H_
#define LOCKSTEP_SERVER_NODE_STANDBY_REMOTE_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "net/client/caller.h"
#include "net/proto/etcd/rpc.pb.h"
#include "server/node/standby/local.h"

namespace lockstep::server::standby {

namespace pb = etcdserverpb;

inline Revision RevisionOf(std::int64_t number) { return {static_cast<std::uint64_t>(number)}; }
inline std::int64_t Signed(std::uint64_t number) { return static_cast<std::int64_t>(number); }

// The settings of a cluster that no watch reports.
struct RemoteState {
  bool is_standby = false;
  std::vector<std::uint64_t> fences;
  kv::AuthRow auth;
  std::vector<v1::Predecessor> predecessors = {};
  bool has_limits = false;
};

// Errors name the address. Besides IsCompacted(), they are:
//   InvalidArgument  the member has refused the request, and will again
//   Unimplemented    it does not have the method
//   Unavailable      all others; a write may still take effect
// Its const methods are thread-safe.
class Member {
 public:
  Member(Local local, std::shared_ptr<net::Caller> caller, std::string address, const Link& link)
      : local_(std::move(local)),
        caller_(std::move(caller)),
        address_(std::move(address)),
        cluster_id_(link.cluster_id()),
        origin_(link.origin()) {}

  // Returns a copy whose calls `local` cancels.
  Member With(Local local) const;

  const Local& local() const { return local_; }
  const std::string& address() const { return address_; }
  // The cluster's revision at the last Refresh(). The member has applied it.
  Revision revision() const { return revision_; }
  // Whether the member has the service lockstep.v1.Standby.
  bool is_native() const { return is_native_; }
  // Whether a fence freezes the cluster's revision. Releases before 0.5 let leases expire during an alarm.
  bool can_be_fenced() const { return is_native_ || origin_ == 0; }

  // Sets the cluster ID and the origin of `link` to the member's. It is then bound to them.
  absl::Status Identify(Link* link);
  // Checks the member's cluster, and reads linearizably.
  absl::Status Refresh();

  // These three return a state that is at least as new as the last Refresh().
  absl::StatusOr<RemoteState> State() const;
  // Takes a TTL from `known`, if it is there, instead of asking for it.
  absl::StatusOr<LeaseList> Leases(const LeaseTtls& known) const;
  absl::StatusOr<std::vector<LeaseId>> LeaseIds() const;

  // These use etcd's API.
  absl::StatusOr<kv::AuthRow> AuthState() const;
  // Omits the leases that have ended. A fenced Lockstep cluster refuses it.
  absl::StatusOr<LeaseTtls> TimesToLive(const std::vector<LeaseId>& ids) const;
  // Returns the member IDs of the alarms.
  absl::StatusOr<std::vector<std::uint64_t>> Alarms(pb::AlarmType type) const;
  absl::StatusOr<pb::StatusResponse> EtcdStatus() const;
  absl::StatusOr<pb::MemberListResponse> EtcdMembers() const;

  // For `copied`, see v1::FenceRequest.
  absl::Status SetFence(std::uint64_t fence, bool is_raised, Revision copied = {}) const;
  // Returns the compacted revision if it is above `known`, and otherwise `known`. REQUIRES: known <= revision().
  absl::StatusOr<Revision> CompactedRevision(Revision known) const;
  // Reads keys as of `revision`. REQUIRES: revision <= revision().
  absl::StatusOr<pb::RangeResponse> Range(const kv::KeyRange& keys, Revision revision,
                                          std::size_t limit) const;

  template <class Response>
  absl::StatusOr<Response> Call(std::string_view method,
                                const google::protobuf::MessageLite& request,
                                Duration timeout = kCallTimeout) const {
    Response response;
    LOCKSTEP_RETURN_IF_ERROR(Invoke(method, request, &response, timeout));
    if constexpr (requires { response.header(); }) {
      // etcd 3.4 sends none with an alarm.
      if (response.has_header() || !std::is_same_v<Response, pb::AlarmResponse>) {
        LOCKSTEP_RETURN_IF_ERROR(CheckHeader(response.header()));
      }
    }
    return response;
  }

  // Opens a stream of etcd's API. Write all requests before the first read.
  std::unique_ptr<net::CallStream> Open(std::string_view method) const;
  // Returns the next message. The end of the stream is an error, and so is silence for `timeout`.
  absl::StatusOr<std::string> Receive(net::CallStream& stream, Duration timeout) const;
  // Opens a watch of all keys from `start`, or from now on if that is 0. Sets `created_at` to the member's revision.
  absl::StatusOr<std::unique_ptr<net::CallStream>> Watch(Revision start,
                                                         Revision* created_at = nullptr) const;
  // The cancellation of the watch is an error.
  absl::StatusOr<pb::WatchResponse> ParseWatchResponse(const std::string& bytes) const;

  static constexpr Duration kCallTimeout = Seconds(10);

 private:
  absl::Status Invoke(std::string_view method, const google::protobuf::MessageLite& request,
                      google::protobuf::MessageLite* response, Duration timeout) const;
  absl::Status CheckHeader(const pb::ResponseHeader& header) const;
  absl::Status OtherCluster() const;
  absl::Status ToStatus(const net::Error& error) const;
  absl::StatusOr<v1::SourceState> Describe(bool with_leases, Duration timeout) const;

  Local local_;
  std::shared_ptr<net::Caller> caller_;
  std::string address_;
  std::uint64_t cluster_id_;
  std::uint64_t origin_;
  bool is_native_ = false;
  std::uint64_t member_id_ = 0;  // that has served the last Refresh()
  Revision revision_;
};

// Not thread-safe.
class Remote {
 public:
  // If the link has no cluster ID, the first member that responds decides which cluster is meant.
  explicit Remote(Link link) : link_(std::move(link)) {}

  // Returns the member of the last call if it responds, and otherwise the first one that does.
  absl::StatusOr<Member> Connect(const Local& local);
  // Makes the next Connect() begin with another member, and read the credentials again.
  void Abandon();

  const Link& link() const { return link_; }

 private:
  Link link_;
  std::size_t current_ = 0;
  std::shared_ptr<net::Caller> caller_;
};

// Returns those of `urls` that accept a connection. A refused login or certificate does not show that a cluster is gone.
std::vector<std::string> ListeningUrls(const Local& local, const Urls& urls, Duration timeout);

}  // namespace lockstep::server::standby

#endif  // LOCKSTEP_SERVER_NODE_STANDBY_REMOTE_H_
