#include "server/shell/observe/etcd_snapshot_metrics.h"

#include <algorithm>
#include <utility>

#include "server/shell/driver/driver.h"

namespace lockstep::server {
namespace {

prometheus::Histogram::BucketBoundaries TransferBuckets() { return ExponentialBuckets(0.1, 10); }

}  // namespace

void EtcdSnapshotMetrics::Transfer::AddChunk(Duration took) {
  const Instant now = Driver::Now();
  if (!IsActive()) {
    began = Instant{now.ns - took.ns};
  }
  last_chunk = now;
}

bool EtcdSnapshotMetrics::Transfer::IsActive() const {
  return last_chunk && Driver::Now() < *last_chunk + Seconds(60);
}

double EtcdSnapshotMetrics::Transfer::End() {
  last_chunk.reset();
  return InSeconds(Driver::Now() - began);
}

EtcdSnapshotMetrics::EtcdSnapshotMetrics(prometheus::Registry* registry)
    : sent_(RegisterCounter(registry, "etcd_network_snapshot_send_success",
                            "Snapshots sent completely.")),
      send_failures_(RegisterCounter(registry, "etcd_network_snapshot_send_failures",
                                     "Snapshot transfers that had to be resumed or restarted.")),
      received_(RegisterCounter(registry, "etcd_network_snapshot_receive_success",
                                "Snapshots received and installed.")),
      receive_failures_(RegisterCounter(registry, "etcd_network_snapshot_receive_failures",
                                        "Same as lockstep_snapshots_rejected_total.")),
      send_times_(RegisterHistogram(registry, "etcd_network_snapshot_send_total_duration_seconds",
                                    "Time from the first chunk of a snapshot to the last.")),
      receive_times_(
          RegisterHistogram(registry, "etcd_network_snapshot_receive_total_duration_seconds",
                            "Time from the first chunk of a snapshot to its installation.")),
      installation_time_(
          RegisterHistogram(registry, "etcd_snap_db_save_total_duration_seconds",
                            "Same as lockstep_snapshot_installation_duration_seconds.")
              .Add({}, TransferBuckets())),
      chunk_time_(RegisterHistogram(registry, "etcd_snap_db_fsync_duration_seconds",
                                    "Same as lockstep_snapshot_part_stored_duration_seconds.")
                      .Add({}, ExponentialBuckets(0.001, 14))) {}

void EtcdSnapshotMetrics::AddPeer(NodeId peer) {
  const prometheus::Labels to = {{"To", MemberLabel(peer)}};
  const prometheus::Labels from = {{"From", MemberLabel(peer)}};
  sent_.Add(to);
  send_failures_.Add(to);
  send_times_.Add(to, TransferBuckets());
  received_.Add(from);
  receive_failures_.Add(from);
  receive_times_.Add(from, TransferBuckets());
}

void EtcdSnapshotMetrics::CountChunkRead(Duration took) {
  const net::MutexLock lock(mutex_);
  sending_.AddChunk(took);
}

void EtcdSnapshotMetrics::CountChunkStored(Duration took) {
  chunk_time_.Observe(InSeconds(took));
  const net::MutexLock lock(mutex_);
  receiving_.AddChunk(took);
}

void EtcdSnapshotMetrics::CountInstallation(Duration took) {
  installation_time_.Observe(InSeconds(took));
  const net::MutexLock lock(mutex_);
  receiving_.AddChunk(took);
}

void EtcdSnapshotMetrics::Count(const Event& event) {
  using enum Event::Kind;
  const std::string peer = MemberLabel(event.peer);
  const net::MutexLock lock(mutex_);
  if (event.kind == kSnapshotSent) {
    const double seconds = sending_.End();
    if (std::exchange(last_sent_[event.peer], event.index) != event.index) {
      sent_.Add({{"To", peer}}).Increment();
      send_times_.Add({{"To", peer}}, TransferBuckets()).Observe(seconds);
    }
  } else if (event.kind == kSnapshotResumed || event.kind == kSnapshotReplaced) {
    send_failures_.Add({{"To", peer}}).Increment();
  } else if (event.kind == kSnapshotInstalled) {
    received_.Add({{"From", peer}}).Increment();
    receive_times_.Add({{"From", peer}}, TransferBuckets()).Observe(receiving_.End());
  } else if (event.kind == kSnapshotRejected) {
    receive_failures_.Add({{"From", peer}}).Increment();
    receiving_.End();
  }
}

void EtcdSnapshotMetrics::Describe(const Status& status, const std::vector<PeerLinkStats>& links,
                                   Scrape& scrape) const {
  scrape.Gauge("etcd_server_snapshot_apply_in_progress_total",
               "1 while a received snapshot is installed.", status.is_installing_snapshot);
  const net::MutexLock lock(mutex_);
  for (const PeerLinkStats& link : links) {
    const auto peer = std::ranges::find(status.peers, link.peer, &PeerStatus::id);
    scrape.Gauge("etcd_network_snapshot_send_inflights_total",
                 "1 while a snapshot is sent to a member.",
                 link.connected && peer != status.peers.end() && peer->state == "snapshot",
                 {{"To", MemberLabel(link.peer)}});
    scrape.Gauge("etcd_network_snapshot_receive_inflights_total",
                 "1 while a snapshot is received from a member.",
                 link.peer == status.leader && receiving_.IsActive(),
                 {{"From", MemberLabel(link.peer)}});
  }
}

}  // namespace lockstep::server
