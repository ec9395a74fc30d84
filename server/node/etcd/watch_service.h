// etcd's Watch service: one stream carries any number of watches (core/watch.h).

#ifndef LOCKSTEP_SERVER_NODE_ETCD_WATCH_SERVICE_H_
#define LOCKSTEP_SERVER_NODE_ETCD_WATCH_SERVICE_H_

#include <utility>
#include <vector>

#include "core/watch.h"
#include "server/node/etcd/call.h"
#include "server/node/runtime/dispatcher.h"
#include "server/node/runtime/service_context.h"
#include "server/node/runtime/unary_call.h"

namespace lockstep::server::etcd {

// Used on the client port's network thread, except for Deliver().
class WatchService final : public WatchSink {
 public:
  // `context` must outlive the service. `run` is not used before the first call.
  WatchService(const ServiceContext* context, RunOnPort run)
      : context_(*context), run_(std::move(run)) {}

  RpcTable Rpcs();

  void Deliver(std::vector<WatchResponse> responses) override;

 private:
  class Stream;

  void Dispatch(const std::vector<WatchResponse>& responses);

  const ServiceContext& context_;
  RunOnPort run_;
  OpenStreams<Stream> streams_;
};

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_WATCH_SERVICE_H_
