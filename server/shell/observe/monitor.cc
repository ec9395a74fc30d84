#include "server/shell/observe/monitor.h"

#include <utility>

#include "net/system_environment.h"

namespace lockstep::server {
namespace {

constexpr Duration kMonitorInterval = Milliseconds(100);
constexpr Duration kMonitorWarningInterval = Seconds(1);

}  // namespace

Monitor::Monitor(PeerService* peer_service, NodeLog* log, Certificates* certificates,
                 std::function<std::uint64_t()> refused_connections)
    : peer_service_(peer_service),
      log_(log),
      refused_connections_(std::move(refused_connections)),
      task_(net::SystemEnvironment(), "monitor", kMonitorInterval,
            PeriodicTask::First::kImmediately, [this, certificates] {
              LogRejectedMessages();
              LogRefusedConnections();
              certificates->Poll();
            }) {}

void Monitor::LogRejectedMessages() {
  const PeerServiceStats stats = peer_service_->stats();
  const std::uint64_t rejected = stats.malformed + stats.foreign;
  if (rejected > rejected_) {
    log_->WriteLimited(
        LogLevel::kWarning, "rejected", kMonitorWarningInterval, "peer-messages-rejected",
        {Field("messages", rejected - rejected_), Field("last", peer_service_->last_rejection())});
    rejected_ = rejected;
  }
}

void Monitor::LogRefusedConnections() {
  const std::uint64_t refused = refused_connections_();
  if (refused > refused_) {
    log_->WriteLimited(
        LogLevel::kWarning, "refused", kMonitorWarningInterval, "connections-refused",
        {Field("connections", refused - refused_),
         Field("reason",
               "too many files and connections are open (open-files-max, memory-bytes-max)")});
    refused_ = refused;
  }
}

}  // namespace lockstep::server
