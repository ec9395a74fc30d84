// etcd's Watch service: one stream carries any number of watches (core/watch.h).

#ifndef LOCKSTEP_SERVER_NODE_ETCD_WATCH_SERVICE_H_
#define LOCKSTEP_SERVER_NODE_ETCD_WATCH_SERVICE_H_

#include <utility>
#include <vector>

#include "core/watch.h"
#include "server/node/etcd/streams.h"
#include "server/node/rpc/call.h"
#include "server/node/runtime/dispatcher.h"
#include "server/node/runtime/service_context.h"

namespace lockstep::server::etcd {

// Belongs to the thread of the port that has its methods.
class WatchService final : public WatchSink {
 public:
  // `context` must outlive the service; `run` is called from when its methods are.
  WatchService(const ServiceContext* context, RunOnPort run)
      : context_(*context), run_(std::move(run)) {}

  void AddTo(rpc::Methods* methods);

  void Take(std::vector<WatchResponse> answers) override;

 private:
  class Stream;

  void Tell(const std::vector<WatchResponse>& answers);

  const ServiceContext& context_;
  RunOnPort run_;
  OpenStreams<Stream> streams_;
};

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_WATCH_SERVICE_H_
