core_test_src = files(
  'base/compiler_test.cc', 'base/parsing_test.cc', 'base/random_test.cc', 'kv/auth_test.cc', 'kv/hosted_machine_test.cc',
  'kv/user_limits_test.cc',
  'raft/failover_test.cc', 'raft/foreign_nodes_test.cc', 'raft/membership_test.cc', 'raft/mixed_cluster_test.cc',
  'raft/partial_partition_test.cc', 'raft/priority_test.cc', 'raft/raft_cluster.cc', 'raft/raft_log_test.cc',
  'raft/raft_paper_test.cc', 'raft/raft_replication_test.cc', 'raft/slow_link_test.cc',
  'raft/snapshot_receiver_test.cc', 'raft/snapshot_window_test.cc', 'raft/window_test.cc',
  'replica/digest_watch_test.cc', 'replica/forwarding_test.cc', 'replica/keep_alive_test.cc', 'replica/lease_test.cc',
  'replica/index_limit_test.cc', 'replica/memory_limit_test.cc', 'replica/replica_disks_test.cc', 'replica/replica_restart_test.cc',
  'replica/replica_test.cc', 'replica/requests_test.cc', 'replica/retention_test.cc', 'raft/spilled_log_test.cc',
  'replica/shortfall_test.cc', 'replica/slices_test.cc', 'replica/watch_permissions_test.cc',
  'replica/slow_checkpoint_test.cc', 'replica/value_loads_test.cc', 'replica/waiting_for_leader_test.cc',
  'replica/lag_tracker_test.cc', 'replica/maintenance_schedule_test.cc', 'replica/watches_test.cc')
core_test = executable('core_test', core_test_src,
  include_directories : root_inc,
  dependencies : [core_dep, gtest_main_dep, rapidcheck_dep], override_options : test_unity)
test('core', core_test, protocol : 'gtest', timeout : 2400)

core_kv_test_src = files(
  '../../sim/check/model/model_store.cc', 'kv/change_finder_test.cc', 'kv/cluster_version_test.cc', 'kv/codec_test.cc', 'kv/digest_test.cc',
  'kv/history_test.cc', 'kv/key_index_test.cc', 'kv/key_tree_test.cc', 'kv/leases_test.cc', 'kv/machine_test.cc',
  'kv/part_test.cc', 'kv/range_index_test.cc', 'kv/requests_test.cc', 'kv/sessions_test.cc', 'kv/store_test.cc',
  'kv/compressed_value_test.cc', 'kv/standby_test.cc', 'kv/values_test.cc')
core_kv_test = executable('core_kv_test', core_kv_test_src,
  dependencies : [core_dep, gtest_main_dep, rapidcheck_dep], override_options : test_unity)
test('core_kv', core_kv_test, protocol : 'gtest', timeout : 1200)

micro_benchmarks += executable('core_kv_benchmark', files('kv/benchmark.cc'),
  build_by_default : false,
  dependencies : [core_dep, dependency('benchmark')])
micro_benchmarks += executable('core_replica_benchmark', files('replica/replica_benchmark.cc'),
  build_by_default : false,
  dependencies : [core_dep, dependency('benchmark')])

subdir('admission')
