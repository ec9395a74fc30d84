#include "server/shell/observe/monitor.h"

#include <utility>

#include "net/system_environment.h"

namespace lockstep::server {
namespace {

constexpr Duration kInterval = Milliseconds(100);
constexpr Duration kRepeatInterval = Seconds(1);

}  // namespace

Monitor::Monitor(PeerService* peer_service, NodeLog* log, Certificates* certificates,
                 std::function<std::uint64_t()> refused_connections)
    : peer_service_(peer_service),
      log_(log),
      refused_connections_(std::move(refused_connections)),
      task_(net::SystemEnvironment(), "monitor", kInterval, PeriodicTask::First::kAtOnce,
            [this, certificates] {
              LookAtRejections();
              LookAtConnections();
              certificates->Look();
            }) {}

void Monitor::LookAtRejections() {
  const PeerServiceStats stats = peer_service_->stats();
  const std::uint64_t rejected = stats.mangled + stats.foreign;
  if (rejected > rejected_) {
    log_->WriteLimited(
        LogLevel::kWarning, "rejected", kRepeatInterval, "peer-messages-rejected",
        {Field("messages", rejected - rejected_), Field("last", peer_service_->last_rejection())});
    rejected_ = rejected;
  }
}

void Monitor::LookAtConnections() {
  const std::uint64_t refused = refused_connections_();
  if (refused > refused_) {
    log_->WriteLimited(
        LogLevel::kWarning, "refused", kRepeatInterval, "connections-refused",
        {Field("connections", refused - refused_),
         Field("reason",
               "too many files and connections are open (open-files-max, memory-bytes-max)")});
    refused_ = refused;
  }
}

}  // namespace lockstep::server
