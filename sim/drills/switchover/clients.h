// The clients of two clusters. They know nothing of a switchover: each keeps trying members of both clusters, and checks
// what it gets. A failed check throws Violation.

#ifndef LOCKSTEP_SIM_DRILLS_SWITCHOVER_CLIENTS_H_
#define LOCKSTEP_SIM_DRILLS_SWITCHOVER_CLIENTS_H_

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "net/error.h"
#include "net/proto/etcd/rpc.pb.h"
#include "sim/drills/switchover/two_clusters.h"
#include "sim/history/history.h"

namespace lockstep::sim {

class MovingClients {
 public:
  // What the operator has to ensure.
  struct Limits {
    // Set while the other cluster is an empty one of its own, or an etcd that a replay writes to.
    std::optional<Site> only_site = 0;
    bool etcd_may_be_stale =
        false;  // it may be fenced, so its reads and keep-alives promise nothing
    bool changes_users = true;
    bool compacts = true;
    bool is_slow = false;
  };

  // Starts the clients. `clusters` must outlive this.
  MovingClients(TwoClusters* clusters, const Random& random);
  ~MovingClients() { process_.Kill(); }

  Limits limits;

  // Waits until no request that was sent so far can take effect any more.
  void AwaitRequests();
  // The source is lost with its last writes. Only the watcher goes on, which must not miss them silently.
  void ExpectLostWrites();
  void Stop() { process_.Kill(); }

  // Whether a write that began after `time` has been acknowledged by the site.
  bool HasWritten(Site site, SimTime time) const { return last_write_.at(site) > time; }
  Revision watched() const { return next_watched_.Previous(); }
  void CheckHistory() const;
  // Checks that the node has each role that was added.
  void CheckRoles(const SimNode& node) const;
  // Whether the node still has the key of a lease that was abandoned before `time`.
  bool HasAbandonedKey(const SimNode& node, SimTime time) const;

 private:
  struct Holding {
    std::int64_t lease = 0;
    Duration time_to_live;
    std::string key;  // empty if it has none
    SimTime promised_until;
  };

  SimNode& ChooseMember();
  bool MayBeStale(const SimNode& node) const;
  void Rest(std::int64_t milliseconds_max);
  // Returns nullopt on success.
  template <class Response>
  std::optional<net::Error> Call(const SimNode& node, const std::string& method,
                                 const google::protobuf::MessageLite& request, Response* response);
  std::size_t BeginOperation(std::int64_t client);
  // Gives `client` a new number after an unknown outcome.
  void EndOperation(std::size_t index, const std::optional<net::Error>& error,
                    std::int64_t* client);
  void CheckPut(const history::Operation& put, Revision revision);

  void UseRegisters();
  void UseRegistersInSession();
  void WriteInBulk();
  void Administer();
  void HoldLeases(std::int64_t first_id);
  // Returns false once the lease is gone.
  bool KeepAlive(Holding& holding);
  void CheckKeyOf(const Holding& holding) const;
  void Watch();
  void CheckEvents(const etcdserverpb::WatchResponse& response);

  TwoClusters& clusters_;
  Random random_;
  Process process_;
  SimTransport transport_;
  bool has_lost_writes_ = false;
  Site preferred_ = 0;
  std::array<SimTime, 2> last_write_ = {};
  history::History history_{.model = history::Model::kKv};
  std::int64_t last_client_ = 0;
  Revision acknowledged_;  // the highest
  Revision compacted_;     // the highest that was requested
  Revision next_watched_ = {2};
  std::vector<std::string> roles_;
  std::vector<std::pair<std::string, SimTime>> abandoned_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_DRILLS_SWITCHOVER_CLIENTS_H_
