node_standby_src = files('change_gate.cc', 'change_writer.cc', 'client_checks.cc', 'comparison.cc', 'etcd_leases.cc',
  'etcd_users.cc', 'fence.cc', 'follower.cc', 'guard.cc', 'held_leases.cc', 'history_reader.cc', 'isolation.cc',
  'ports.cc', 'predecessors.cc', 'protection_checks.cc',
  'link.cc', 'local.cc', 'operations.cc', 'remote.cc', 'replayer.cc', 'replicator.cc', 'seed.cc', 'spool.cc', 'standby_service.cc', 'worker.cc')
