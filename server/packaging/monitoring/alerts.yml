# Prometheus alert rules for Lockstep. The label `finding` has the name of the same finding of `lockstepctl doctor`.
# Scrape each cluster as one job whose name contains "lockstep". On Kubernetes, each namespace may have such a job.
groups:
  - name: lockstep
    rules:
      - alert: LockstepClusterUnreachable
        expr: max by (job, namespace) (up{job=~".*lockstep.*"}) == 0
        for: 1m
        labels: {severity: critical, finding: cluster-unreachable}
        annotations:
          summary: No member of {{ $labels.job }} can be scraped.
          next_step: Check that lockstepd runs, and that listen-metrics is an address that Prometheus reaches.
      - alert: LockstepTargetsMissing
        expr: >-
          count by (job, namespace) (last_over_time(up{job=~".*lockstep.*"}[1d]))
          unless count by (job, namespace) (up{job=~".*lockstep.*"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.job }} had targets within the last day, and has none now.'
          next_step: Check the number of replicas and service discovery. If the cluster was retired, silence this for a day.
      - alert: LockstepClusterReplaced
        # An identity that is less than an hour old, in a job that had another one within the last day.
        expr: >-
          max by (job, namespace) (lockstep_cluster_info
          unless on (job, namespace, cluster_id, origin) last_over_time(lockstep_cluster_info[1d] offset 1h))
          and count by (job, namespace)
          (count by (job, namespace, cluster_id, origin) (last_over_time(lockstep_cluster_info[1d]))) > 1
        labels: {severity: critical}
        annotations:
          summary: Members of {{ $labels.job }} belong to another cluster than before.
          next_step: Unless you have restored or recovered it, stop the clients' writes, and check the members' volumes.
      - alert: LockstepRevisionDecreased
        expr: >-
          max by (job, namespace) (lockstep_revision and lockstep_is_leader == 1)
          < max by (job, namespace) (max_over_time(lockstep_revision[1h] offset 1m))
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The revision of {{ $labels.job }} has fallen to {{ $value }}, so acknowledged writes are lost.
          next_step: Unless you have restored it, stop the clients' writes, and check the members' volumes. Restart clients that watch.
      - alert: LockstepQuorumLost
        expr: max by (job, namespace) (lockstep_leader_id) == 0 or max by (job, namespace) (lockstep_fault_tolerance) < 0
        for: 1m
        labels: {severity: critical, finding: quorum-lost}
        annotations:
          summary: No member of {{ $labels.job }} has a leader with a quorum, so writes fail.
          next_step: Start the stopped members, and check the network between them. Run 'lockstepctl doctor'.
      - alert: LockstepNoFaultTolerance
        expr: max by (job, namespace) (lockstep_fault_tolerance and lockstep_voters > 1) == 0
        for: 5m
        labels: {severity: warning, finding: no-fault-tolerance}
        annotations:
          summary: One more failure loses the quorum of {{ $labels.job }}.
          next_step: Restart, reconnect, replace or add a voter. Until then, do not restart or upgrade a member.
      - alert: LockstepMemberUnreachable
        expr: max by (job, namespace, peer) (lockstep_peer_unreachable) == 1
        for: 3m
        labels: {severity: warning, finding: member-unreachable}
        annotations:
          summary: The leader of {{ $labels.job }} does not hear from node {{ $labels.peer }}.
          next_step: Start or replace that member. 'lockstepctl doctor' says whether it is down or partitioned.
      - alert: LockstepMemberPartitioned
        expr: lockstep_leader_id == 0 and on (job, namespace) lockstep_is_leader == 1
        for: 3m
        labels: {severity: warning, finding: member-partitioned}
        annotations:
          summary: '{{ $labels.instance }} has no leader, while its cluster has one.'
          next_step: Check the network to its peer address, and its peer certificate.
      - alert: LockstepPeerLinkDown
        expr: >-
          lockstep_peer_connected == 0 and on (job, namespace, peer) lockstep_peer_unreachable == 0
          and ignoring (peer) lockstep_leader_id > 0
        for: 3m
        labels: {severity: warning, finding: peer-link-down}
        annotations:
          summary: '{{ $labels.instance }} has no connection to node {{ $labels.peer }}, which the leader reaches.'
          next_step: Check the firewall and the peer certificates between them. Until then, do not restart the leader.
      - alert: LockstepMemberLagging
        expr: max by (job, namespace, peer) (lockstep_member_lagging) == 1
        for: 3m
        labels: {severity: warning, finding: member-lagging}
        annotations:
          summary: Node {{ $labels.peer }} of {{ $labels.job }} does not keep up with the log.
          next_step: Check its disk, and the bandwidth and MTU of its peer links. Stop no other member until it has caught up.
      - alert: LockstepSlowDisk
        expr: lockstep_log_sync_median_seconds >= 0.1
        for: 10m
        labels: {severity: warning, finding: slow-disk}
        annotations:
          summary: The log syncs of {{ $labels.instance }} take a median of {{ $value | humanizeDuration }}.
          next_step: Move other load off its disk, or move the member to a faster disk.
      - alert: LockstepDiskStalled
        expr: lockstep_log_sync_in_flight_seconds >= 5
        labels: {severity: critical, finding: disk-stalled}
        annotations:
          summary: A log sync of {{ $labels.instance }} has been in flight for {{ $value | humanizeDuration }}.
          next_step: Check its disk with 'iostat -x 1' and 'dmesg'.
      - alert: LockstepMemberStarved
        expr: lockstep_stalled_ratio >= 0.5
        for: 2m
        labels: {severity: warning, finding: member-starved}
        annotations:
          summary: '{{ $labels.instance }} is kept from running for {{ $value | humanizePercentage }} of the time.'
          next_step: Raise or remove its CPU limit, and check its machine's load. If it leads, run 'lockstepctl leader transfer'.
      - alert: LockstepFailedLogins
        expr: lockstep_recent_failed_logins >= 5
        for: 2m
        labels: {severity: warning, finding: failed-logins}
        annotations:
          summary: Logins at {{ $labels.instance }} keep failing.
          next_step: Run 'lockstepctl top' as root, which names the client and the user.
      - alert: LockstepWrongClock
        expr: abs(lockstep_clock_offset_seconds) >= 1
        for: 2m
        labels: {severity: warning, finding: wrong-clock}
        annotations:
          summary: The wall clock of {{ $labels.instance }} differs from those of the other members by {{ $value | humanizeDuration }}.
          next_step: Run NTP on all members. No restart is needed.
      - alert: LockstepDiskFilling
        expr: lockstep_space_available_bytes{resource=~"data-dir|wal-dir"} < lockstep_space_low_bytes
        for: 5m
        labels: {severity: warning, finding: disk-filling}
        annotations:
          summary: '{{ $labels.instance }} has {{ $value | humanize1024 }}B left on the disk of {{ $labels.resource }}.'
          next_step: Free space on that disk or enlarge it, or delete keys and run 'lockstepctl compact'.
      - alert: LockstepNoSnapshotSpace
        expr: >-
          lockstep_space_available_bytes{resource="data-dir"} < on (job, namespace) group_left max by (job, namespace)
          (lockstep_database_size_bytes{database="state"} and ignoring (database, peer) lockstep_peer_match_index)
        for: 15m
        labels: {severity: warning, finding: no-snapshot-space}
        annotations:
          summary: '{{ $labels.instance }} has {{ $value | humanize1024 }}B left, too little for a snapshot from its leader.'
          next_step: Before you restart it, free space on its disk or enlarge it, or delete keys and run 'lockstepctl compact'.
      - alert: LockstepQuotaFilling
        expr: lockstep_space_available_bytes{resource="quota"} < lockstep_space_low_bytes
        for: 5m
        labels: {severity: warning, finding: quota-filling}
        annotations:
          summary: '{{ $labels.instance }} has {{ $value | humanize1024 }}B left in its quota.'
          next_step: Raise data-bytes-max (--quota-backend-bytes in etcd mode) on all members, or delete keys.
      - alert: LockstepMemoryFilling
        expr: lockstep_space_available_bytes{resource="memory"} < lockstep_space_low_bytes
        for: 5m
        labels: {severity: warning, finding: memory-filling}
        annotations:
          summary: '{{ $labels.instance }} has {{ $value | humanize1024 }}B of memory left for its index.'
          next_step: Raise memory-bytes-max, or run 'lockstepctl doctor', which says whether keys, history, leases or watches fill it.
      - alert: LockstepNoSpace
        expr: lockstep_no_space == 1
        labels: {severity: critical, finding: no-space}
        annotations:
          summary: '{{ $labels.instance }} refuses writes that add data.'
          next_step: Run 'lockstepctl doctor' to see whether its disk, its quota or its memory is full.
      - alert: LockstepCertificateExpiring
        expr: lockstep_certificate_expiry_seconds > 0 and lockstep_certificate_renewal_due_seconds < 0
        for: 1m
        labels: {severity: warning, finding: certificate-expiring}
        annotations:
          summary: '{{ $labels.setting }} of {{ $labels.instance }} is overdue for renewal, and expires in {{ $value | humanizeDuration }}.'
          next_step: Renew the certificates in the file, or remove a CA that is no longer used. No restart is needed.
      - alert: LockstepCertificateExpired
        expr: lockstep_certificate_expiry_seconds <= 0
        labels: {severity: critical, finding: certificate-expired}
        annotations:
          summary: '{{ $labels.setting }} of {{ $labels.instance }} has expired, so new connections fail.'
          next_step: Replace the file with a renewed certificate. No restart is needed.
      - alert: LockstepCertificateInvalid
        expr: lockstep_certificate_invalid == 1
        for: 1m
        labels: {severity: warning, finding: certificate-invalid}
        annotations:
          summary: New connections or the next start of {{ $labels.instance }} will fail because of {{ $labels.setting }}.
          next_step: Run 'lockstepd --check-config' there, and correct the files. Until then, restart no member.
      - alert: LockstepPeerAuthMissing
        expr: max by (job, namespace) (lockstep_peer_auth_missing) == 1
        for: 5m
        labels: {severity: warning, finding: peer-auth-missing}
        annotations:
          summary: Whoever reaches a peer port of {{ $labels.job }} bypasses authentication.
          next_step: Set peer-cert-file, peer-key-file and peer-trusted-ca-file on all members.
      - alert: LockstepPeerCaShared
        expr: max by (job, namespace) (lockstep_peer_ca_shared) == 1
        for: 5m
        labels: {severity: warning, finding: peer-ca-shared}
        annotations:
          summary: Every client certificate of {{ $labels.job }} bypasses authentication on the peer port.
          next_step: Give the members a CA of their own.
      - alert: LockstepVersionMismatch
        expr: count by (job, namespace) (count by (job, namespace, version) (lockstep_build_info)) > 1
        for: 1h
        labels: {severity: warning, finding: version-mismatch}
        annotations:
          summary: The members of {{ $labels.job }} run different versions.
          next_step: Finish the rolling upgrade, one member at a time.
      - alert: LockstepSettingMismatch
        expr: count by (job, namespace, setting) (count by (job, namespace, setting, value) (lockstep_setting_info)) > 1
        for: 1h
        labels: {severity: warning, finding: setting-mismatch}
        annotations:
          summary: '{{ $labels.setting }} differs between the members of {{ $labels.job }}.'
          next_step: Set the same value on all members, and restart them one at a time.
      - alert: LockstepDigestMismatch
        expr: lockstep_inconsistent == 1
        labels: {severity: critical, finding: digest-mismatch}
        annotations:
          summary: '{{ $labels.instance }} reports that members hold different data, and refuses reads and writes.'
          next_step: Run 'lockstepctl doctor'.
      - alert: LockstepBackupOverdue
        # The age is infinite until the first backup is written.
        expr: >-
          lockstep_backup_age_seconds > 2 * lockstep_backup_interval_seconds
          unless (lockstep_backup_age_seconds == Inf and lockstep_uptime_seconds <= 2 * lockstep_backup_interval_seconds)
        for: 5m
        labels: {severity: warning, finding: backup-overdue}
        annotations:
          summary: '{{ $labels.instance }} has no verified backup from the last two intervals.'
          next_step: Look for backup-failed in its log. Until it is fixed, run 'lockstepctl snapshot save FILE'.
      - alert: LockstepBackupFailing
        expr: lockstep_backup_failing == 1
        for: 5m
        labels: {severity: warning, finding: backup-failing}
        annotations:
          summary: The last backup of {{ $labels.instance }} failed.
          next_step: Make sure that backup-dir is writable and has free space. 'lockstepctl doctor' shows the error.
      - alert: LockstepStandbyLagging
        expr: max by (job, namespace) (lockstep_standby_lag_seconds) > 30
        for: 1m
        labels: {severity: warning, finding: standby-lagging}
        annotations:
          summary: The standby or replay of {{ $labels.job }} lacks writes that are over 30 s old.
          next_step: Run 'lockstepctl standby status', which shows the last error.
      - alert: LockstepStandbyDiverged
        expr: max by (job, namespace) (lockstep_standby_diverged) == 1
        labels: {severity: critical, finding: standby-diverged}
        annotations:
          summary: '{{ $labels.job }} differs from the cluster that it follows or replays to, and copies nothing.'
          next_step: Run 'lockstepctl standby status', which names the difference.
      - alert: LockstepPredecessorUnfenced
        expr: max by (job, namespace) (lockstep_predecessors_unfenced) > 0
        labels: {severity: critical, finding: predecessor-unfenced}
        annotations:
          summary: The cluster from which {{ $labels.job }} has taken over may accept writes too.
          next_step: Run 'lockstepctl standby status'. If that cluster is gone for good, run 'lockstepctl standby retire'.
      - alert: LockstepSwitchoverUnfinished
        expr: max by (job, namespace) (lockstep_switchover_unfinished) == 1
        for: 1m
        labels: {severity: critical, finding: switchover-unfinished}
        annotations:
          summary: A switchover of {{ $labels.job }} was interrupted, so neither cluster may accept writes.
          next_step: Run 'lockstepctl standby switchover' again, with the same --to, or add --undo.
      - alert: LockstepAlarmRaised
        expr: max by (job, namespace) (lockstep_alarms) > 0
        labels: {severity: critical, finding: alarm-raised}
        annotations:
          summary: An alarm was raised in {{ $labels.job }}, which refuses writes.
          next_step: Remove its cause, then run 'lockstepctl alarm disarm'.
      - alert: LockstepOtherCluster
        expr: lockstep_other_cluster == 1
        for: 1m
        labels: {severity: critical, finding: other-cluster}
        annotations:
          summary: The data of {{ $labels.instance }} belongs to another cluster than that of its peers.
          next_step: Remove it from the clients' endpoints, and run 'lockstepctl doctor'.
      - alert: LockstepMemberTrouble
        expr: lockstep_troubles > 0 unless lockstep_inconsistent == 1 unless lockstep_other_cluster == 1
        for: 5m
        labels: {severity: warning, finding: member-trouble}
        annotations:
          summary: '{{ $labels.instance }} reports a problem with a peer or with its membership.'
          next_step: Run 'lockstepctl doctor', which shows the report and its advice.
