// Requests of etcd's v3 API to a cluster: Lockstep's nodes serve it, and etcd's.
//
// Asks one member after another until there is an answer, the time is over, or the request may have
// been done and must not be done twice: this API has no sessions that would notice. Outcomes and errors
// are those of net/client.h.
//
// All functions block and are thread-safe.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_ETCD_CLIENT_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_ETCD_CLIENT_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/types.h"
#include "net/client.h"
#include "net/error.h"
#include "net/proto/etcd/election.pb.h"
#include "net/proto/etcd/lock.pb.h"
#include "net/proto/etcd/rpc.pb.h"
#include "net/retry.h"
#include "net/tls.h"

// gRPC's headers take seconds to compile: only those who open streams need them.
namespace grpc {
class Channel;
class ClientContext;
class Status;
}  // namespace grpc

namespace lockstep::server::ctl {

namespace pb = etcdserverpb;

struct EtcdClientOptions {
  std::vector<std::string> endpoints;  // "host:port" of some members, at least one
  net::TlsFiles tls;                   // REQUIRES: net::Check() of them was OK
  Duration timeout = Seconds(10);      // of a request, with all its attempts
  std::string user;                    // empty: nobody
  std::string password;
};

// What a status of this API means, in the words of our own.
net::Error ErrorOfEtcd(const grpc::Status& status);

// Makes a member without a leader fail the call, so that the caller can turn to another member.
void RequireLeader(grpc::ClientContext* context);

class EtcdClient {
 public:
  // Asked some twenty times a second by those calls that may take long: true ends them.
  using GiveUp = std::function<bool()>;

  explicit EtcdClient(EtcdClientOptions options);
  ~EtcdClient();

  EtcdClient(const EtcdClient&) = delete;
  EtcdClient& operator=(const EtcdClient&) = delete;

  net::Outcome<pb::RangeResponse> Range(const pb::RangeRequest& request);
  net::Outcome<pb::PutResponse> Put(const pb::PutRequest& request);
  net::Outcome<pb::DeleteRangeResponse> DeleteRange(const pb::DeleteRangeRequest& request);
  // `repeated`: what it does if it is executed more than once, which only its author knows.
  net::Outcome<pb::TxnResponse> Txn(const pb::TxnRequest& request, net::Repeated repeated);
  net::Outcome<pb::CompactionResponse> Compact(const pb::CompactionRequest& request);
  // As net::Client::AdvanceRevision(). False: the cluster does not support it.
  net::Outcome<bool> AdvanceRevision(std::int64_t at_least);

  net::Outcome<pb::LeaseGrantResponse> LeaseGrant(const pb::LeaseGrantRequest& request);
  // Also done if the lease is gone when the request is repeated.
  net::Outcome<pb::LeaseRevokeResponse> LeaseRevoke(std::int64_t lease);
  net::Outcome<pb::LeaseTimeToLiveResponse> LeaseTimeToLive(
      const pb::LeaseTimeToLiveRequest& request);
  net::Outcome<pb::LeaseLeasesResponse> LeaseLeases();
  // Renews leases. What each has from now on, in seconds and in their order; 0: it is gone.
  net::Outcome<std::vector<std::int64_t>> LeaseKeepAlive(const std::vector<std::int64_t>& leases);

  // Wait for their turn at one member, for as long as it has a leader. After a failure the lease must
  // be revoked and not used again: its key may still be in the queue, and the member may yet delete it.
  net::Outcome<v3lockpb::LockResponse> Lock(const v3lockpb::LockRequest& request,
                                            const GiveUp& give_up);
  net::Outcome<v3electionpb::CampaignResponse> Campaign(
      const v3electionpb::CampaignRequest& request, const GiveUp& give_up);

  // For streams: the member to ask next, once it is connected. Nullopt if it is not within half a
  // second; another is the next then.
  struct Member {
    std::string address;
    std::shared_ptr<grpc::Channel> channel;
  };
  std::optional<Member> Connected();
  // It did not help: another one is the next.
  void Leave(const Member& member);
  // Says who asks. An error is certain: nothing else was sent.
  std::optional<net::Error> Introduce(const Member& member, grpc::ClientContext* context);

 private:
  class Impl;
  const std::unique_ptr<Impl> impl_;
};

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_ETCD_CLIENT_H_
