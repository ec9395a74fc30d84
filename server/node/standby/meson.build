# What each replicated revision passes through.
node_replication_src = files('change_gate.cc', 'change_writer.cc', 'follower.cc', 'history_reader.cc', 'local.cc',
  'remote.cc', 'replayer.cc', 'replicator.cc', 'seed.cc', 'spool.cc')
node_standby_src = files('client_checks.cc', 'comparison.cc', 'etcd_leases.cc', 'etcd_users.cc', 'fence.cc', 'guard.cc',
  'held_leases.cc', 'isolation.cc', 'link.cc', 'operations.cc', 'ports.cc', 'predecessors.cc', 'protection_checks.cc',
  'standby_service.cc', 'worker.cc')
