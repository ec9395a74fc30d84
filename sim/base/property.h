// The registry of the properties that the simulator checks. docs/simulator/plans.md lists them.

#ifndef LOCKSTEP_SIM_BASE_PROPERTY_H_
#define LOCKSTEP_SIM_BASE_PROPERTY_H_

#include <string_view>

namespace lockstep::sim {

struct PropertyRow {
  std::string_view id;  // in failure reports; it never changes. Empty for a heading
  std::string_view statement;
  std::string_view limits = {};  // the settings of a plan that it checks
};

// clang-format off
inline constexpr PropertyRow kProperties[] = {
  {"", "Raft"},
  {"election-safety", "A term has at most one leader."},
  {"vote-durability", "A leader has a majority of stored votes, in both halves of a joint configuration. A stored term never decreases, and a stored vote never changes."},
  {"log-matching", "Logs with the same entry have the same entries before it. Only a conflict removes an entry."},
  {"leader-completeness", "A new leader has all committed entries."},
  {"state-machine-safety", "All nodes commit and apply the same entry at an index."},
  {"commit-rule", "Only a leader commits, by counting an entry of its own term that a majority has stored."},
  {"durable-before-send", "A vote or an acknowledgement is durable before it is sent."},
  {"follower-progress", "A leader's match index and heartbeat round of a follower are true, count each acknowledgement, and ignore earlier terms. A follower that has lost entries is notified, and so is a leader of an earlier term."},
  {"voting", "A vote goes only to an up-to-date log, and not while the voter hears a leader. It is refused for no other reason."},
  {"campaigning", "A voter campaigns after one election timeout without a leader or a vote, and within two. Only a campaign begins a term.", "election_timeout_us heartbeat_interval_us"},
  {"check-quorum", "A leader steps down after an election timeout without a quorum, and once its removal is committed."},
  {"leadership-transfer", "A transfer has a cause, blocks commands, and lasts at most an election timeout. Only its target campaigns as such."},
  {"leader-lease", "While clocks keep their bound, a leader has a lease exactly when a majority has granted one, and no other node is elected during it.", "clock_drift_ppm"},
  {"", "Data"},
  {"linearizability", "The clients' history is linearizable. Exempt are serializable and bounded reads, and lease reads after a clock has exceeded its bound."},
  {"reference-state", "Each replica's keys, leases, sessions, users and permissions equal those of a model that executes each committed command once.", "sessions_max unacknowledged_replies_max unacknowledged_reply_bytes_max kept_reply_bytes_max kept_replies_bytes_max reply_bytes_max"},
  {"exactly-once", "The result of a command is that of a committed entry, and in a session that of its only execution. No member repeats a write. A closed session is unknown."},
  {"certain-refusal", "A command that was reported as certainly not done is never executed."},
  {"replica-digest", "Replicas are equal at equal applied indexes. They compare digests, and report exactly the real differences."},
  {"read-freshness", "A read's revision is no older than its consistency level allows, nor than what its node had ever applied. A leader confirms a read with a quorum."},
  {"read-result", "A read returns the committed state at its revision, and the correct cluster time."},
  {"refusal-reason", "Each refusal has a reason that held while the request waited. Valid requests are accepted."},
  {"request-validation", "Malformed requests and messages, and requests beyond a node's limits, are refused."},
  {"response-format", "Each request gets one well-formed response of the right kind."},
  {"lease-expiry", "While clocks keep their bound, a lease or session expires no earlier than its TTL after the last confirmed keep-alive, and soon afterwards. An ordinary election resets no TTL, and no failures keep a lease forever. Keep-alives and idle time cost few entries.", "renewal_window_us"},
  {"watch-events", "A watch gets each event once, in order, in whole revisions, with previous values, and without gaps up to any reported revision, also when it resumes."},
  {"watch-resumption", "When a member ends a watch stream, etcd's client libraries resume it without a gap. A member resets an unread stream only if others may be waiting for it."},
  {"watch-compaction", "Compaction cancels only a watch that needs compacted history, and never one that kept up. A quiet watch can resume.", "watch_progress_us"},
  {"watch-cost", "The work for watches grows with the history once, and for each watch with the changes in its range."},
  {"etcd-api", "Responses and errors of both client APIs equal those of an independent model."},
  {"client-library", "The library's results equal the model's, and its pages are of one revision."},
  {"lock-exclusion", "A lock or an election has one holder."},
  {"lock-progress", "The next waiter gets a lock or an election that was released."},
  {"permissions", "A request succeeds exactly if its credentials permit it and no alarm forbids it. A token in use stays valid."},
  {"audit-log", "A node records each change of a key and each administrative command once, with its user and revision."},
  {"import", "An import equals its source, and resumes after an interruption."},
  {"one-writer", "Of a cluster and its standby, at most one accepts writes, unless a promotion or an accident of etcd's fence has made two. Then one is soon fenced."},
  {"one-history", "No revision has two meanings in a cluster, its standby, and the clusters that are restored or recovered from them, unless a restore was told to reuse revisions."},
  {"standby", "A standby takes over with its source's keys, leases and users, and clients can move to it. A standby or fenced cluster serves no stale data unasked. An interrupted switchover can be finished or undone, and only real divergences are reported."},
  {"health-report", "Readiness, status, warnings in the log and `doctor` report the true state."},
  {"inspection", "`usage` reports the keys and history of its revision, and `top` counts each request."},
  {"state-machine-contract", "A hosted state machine gets valid requests, is restored by its rows, and cannot be changed by other requests."},
  {"state-machine-determinism", "A hosted state machine gives the same result for the same command."},
  {"", "Storage"},
  {"durability", "Each change is written, and counts as durable only when it is. A restart finds all synced writes, and a transaction in progress entirely or not at all. Log compaction stays behind the checkpoint."},
  {"storage-errors", "Each storage error has an injected cause, and none is ignored. A node with intact files starts."},
  {"corruption-detection", "With corrupt files or wrong flags a node starts with its own data, or refuses and changes no database. It scrubs on time whatever its role.", "maintenance_interval_us scrub_interval_us"},
  {"disk-space", "Commands that add data are refused exactly while the leader's disk or a majority's is below the reserve, or the quota is reached. Freeing space needs none.", "disk_reserve_bytes data_bytes_max"},
  {"erasure", "After Defragment, no piece of a compacted value is in state.db, its write-ahead log or a value file.", ""},
  {"log-retention", "Log compaction keeps entries for followers that are live or lag a little, and those after a snapshot in flight.", "entries_retained snapshot_log_bytes_max"},
  {"snapshot-transfer", "Snapshots are intact, keep their rate, and resume after a restart. Their views and chunks are removed when no longer needed.", "snapshot_bytes_per_second snapshot_kept_us"},
  {"clean-shutdown", "After a clean shutdown a node has stored and serves all that it had applied."},
  {"backup", "A snapshot or scheduled backup restores the committed state. Scheduled ones are written, current, and pruned only when enough newer ones exist. An unread snapshot is closed.", "backup_interval_us"},
  {"recovery", "A recovered cluster has the survivor's data, and the old files survive. A salvage keeps or lists each key."},
  {"member-directory", "A node's data follows etcd's `member/` directory, and is never deleted."},
  {"", "Membership"},
  {"bootstrap", "The initial members start one cluster with one configuration, which reaches the newest cluster version before any command."},
  {"join", "A machine that belongs to the cluster joins it with one ID. A repair keeps the corrupt files, and `auto-join` replaces the member at its address."},
  {"configuration", "A node uses the last configuration in its log."},
  {"membership-change", "A change does exactly what was requested, and its response is true of a committed configuration. A promoted learner has caught up."},
  {"cluster-identity", "Members accept each other, and no node of another cluster. Whatever happens to volumes, no intact member is expelled, and all that serve are one cluster."},
  {"compatibility", "Members of the previous release get nothing that they cannot read. Messages survive their codec."},
  {"", "Liveness and resources"},
  {"catch-up", "After the faults, if a quorum works, healthy members catch up within a bound, and are listed at their addresses.", "retransmit_timeout_us snapshot_timeout_us"},
  {"progress", "In the liveness phase a healthy quorum serves every request in time, lease reads and bounded reads without a round trip, and every watch and stream is current. In any phase, a member ends the watches that it cannot serve, and the forwarded writes that were lost."},
  {"stable-leader", "In the liveness phase the leader and its term stay, and no node stops."},
  {"disk-stall", "A leader whose log or checkpoint stalls gives up leadership, unless all logs stall, and meanwhile appends nothing beyond its backlog. Any other member refuses linearizable reads while its stalled log lacks committed entries, refuses transactions while its checkpoint stalls, and acknowledges nothing beyond twice that backlog.", "disk_stall_timeout_us backlog_bytes_max"},
  {"bounded-work", "No step does more than a slice of each kind of work, or scans more versions than it counts. Timers move forward, no load postpones a leader's, and handlers do not block.", "slice_units load_bytes"},
  {"message-size", "No append or snapshot chunk exceeds its limit.", "append_entries_max append_bytes_max snapshot_part_bytes"},
  {"resource-bounds", "Each queue, cache, log and file of a node stays within its limit, and is back at its base at rest. An idle node reads only what it scrubs.", "value_file_bytes_min compressed_bytes_min appends_in_flight_max uncommitted_bytes_max entries_retained snapshot_log_bytes_max checkpoint_entries checkpoint_bytes pending_requests_max cache_bytes large_read_bytes large_reads_bytes_max exclusive_read_bytes"},
  {"machine-limits", "A process stays within the memory and the open files of its machine, by the simulator's measurement. It refuses data only near a limit, and before its disk is full.", "memory_bytes disk_bytes open_files"},
  {"steady-usage", "When the same work repeats, memory, disk space and open files level off. At rest, no deleted file is open.", "saturated_rounds"},
  {"throughput", "Saturated machines spend a stated part of their capacity on their clients' writes.", "disk_bytes_per_second link_bytes_per_second work_unit_ns"},
  {"fairness", "On saturated machines, each client gets its share, and small requests are served in time.", "writers listers"},
  {"counters", "Each size that a node keeps track of equals a recount."},
  {"idleness", "Services do not spin. At rest, members exchange only heartbeats, health checks, and the entries of expiry and compaction."},
  {"retention", "At rest, the history is within its retention.",
   "history_age_us history_bytes history_revisions_max"},
  {"", "The run itself"},
  {"assertion", "No assertion fails, including those of `core/raft/invariants.h`."},
  {"determinism", "Two runs of a plan are equal."},
  {"crash", "The simulator does not crash, and no exception leaves a run."},
  {"hang", "A run ends, and so does each action of an application."},
  {"drill-setup", "The cluster of a drill or an exploration serves before it is put to the test."},
};
// clang-format on

// The ID of a registered property. Any other string does not compile.
class Property {
 public:
  consteval Property(const char* id) : id_(id) {  // NOLINT(google-explicit-constructor)
    const PropertyRow* row = kProperties;
    while (row->id != id || row->id.empty()) {
      ++row;
    }
  }
  const char* id() const { return id_; }

 private:
  const char* id_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_BASE_PROPERTY_H_
