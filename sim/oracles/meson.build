sim_oracles_src = files('acknowledgements.cc', 'bootstrap.cc', 'bounded_reads.cc', 'bounds.cc', 'campaign_rule.cc',
  'canonical_log.cc', 'catching_up.cc', 'check_quorum.cc', 'commit_news.cc', 'digests.cc', 'disputes.cc', 'election_safety.cc',
  'exactly_once.cc', 'fresh_reads.cc', 'judge.cc', 'kept_replies.cc', 'leader_completeness.cc',
  'leadership.cc', 'lease_ends.cc', 'lease_reads.cc', 'leftovers.cc', 'liveness.cc', 'log_matching.cc',
  'log_shadow.cc', 'majorities.cc', 'node_oracles.cc', 'overdue_requests.cc', 'pace.cc', 'plain_store.cc',
  'preference.cc', 'promises.cc', 'promotions.cc', 'quota.cc', 'read_states.cc', 'reference.cc', 'reign.cc',
  'restarts.cc', 'rounds.cc', 'senders.cc', 'service.cc', 'session_times.cc', 'space_rule.cc', 'stale_replies.cc',
  'stalled_disk.cc', 'traffic.cc', 'transfer_rule.cc',
  'watch_answers.cc')
