// Metrics that let alert rules report the same findings as `lockstepctl doctor`.

#ifndef LOCKSTEP_SERVER_SHELL_OBSERVE_HEALTH_METRICS_H_
#define LOCKSTEP_SERVER_SHELL_OBSERVE_HEALTH_METRICS_H_

#include "net/proto/cluster.pb.h"
#include "server/shell/observe/scrape.h"

namespace lockstep::server {

void AddHealthMetrics(const v1::StatusResponse& status, Scrape& scrape);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OBSERVE_HEALTH_METRICS_H_
