core_units += {
  'raft' : files('cluster_version.cc', 'config.cc', 'durability.cc', 'failure_detector.cc', 'foreign_nodes.cc',
    'forwarded_reads.cc', 'invariants.cc', 'learner_tracker.cc', 'log.cc', 'log_retention.cc', 'log_writer.cc',
    'membership.cc', 'membership_change.cc', 'membership_claims.cc', 'membership_history.cc', 'node.cc',
    'node_membership.cc', 'node_reads.cc', 'node_snapshots.cc', 'node_state.cc', 'node_transfer.cc', 'progress.cc',
    'reads.cc', 'role_state.cc', 'round_times.cc', 'snapshot_receiver.cc', 'snapshot_sender.cc', 'spilled_log.cc',
    'state_sink.cc', 'transfer_policy.cc', 'window.cc'),
}

membership_proto = custom_target('core_raft_membership',
  input : 'membership.proto',
  output : ['membership.pb.cc', 'membership.pb.h'],
  depfile : 'membership.proto.d',
  command : core_protoc + 'core/raft/membership.proto')
core_proto_src += membership_proto
core_proto_headers += membership_proto[1]
