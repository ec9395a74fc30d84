node_standby_src = files('change_gate.cc', 'change_writer.cc', 'client_checks.cc', 'ports.cc', 'protection_checks.cc',
  'comparison.cc', 'etcd_leases.cc', 'etcd_users.cc', 'follower.cc', 'history_reader.cc',
  'link.cc', 'local.cc', 'operations.cc', 'remote.cc', 'replayer.cc', 'replicator.cc', 'seed.cc', 'spool.cc', 'standby_service.cc', 'worker.cc')
