core_test_src = files('auth_test.cc', 'digest_watch_test.cc', 'failover_test.cc', 'forwarding_test.cc', 'hosted_machine_test.cc', 'lease_test.cc', 'membership_origin_test.cc', 'membership_test.cc', 'mixed_cluster_test.cc', 'partial_partition_test.cc', 'raft_cluster.cc', 'raft_log_test.cc', 'raft_paper_test.cc', 'raft_replication_test.cc',
    'preferred_test.cc', 'random_test.cc', 'read_budget_test.cc', 'replica_disks_test.cc', 'replica_restart_test.cc', 'replica_test.cc', 'requests_test.cc', 'retention_test.cc', 'slices_test.cc', 'slow_checkpoint_test.cc', 'slow_link_test.cc', 'slow_votes_test.cc', 'snapshot_receiver_test.cc', 'snapshot_window_test.cc', 'value_loads_test.cc', 'waiting_for_leader_test.cc', 'watches_test.cc', 'spelling_test.cc', 'window_test.cc')
if grouped_tests
  core_test_src = custom_target('core_test_groups', input : core_test_src, kwargs : named_groups['core'])
endif
core_test = executable('core_test', core_test_src,
  include_directories : root_inc,
  dependencies : [core_dep, gtest_main_dep, rapidcheck_dep])
test('core', core_test, protocol : 'gtest', timeout : 120)

core_kv_test_src = files('kv_cluster_version_test.cc', 'kv_codec_test.cc', 'kv_digest_test.cc', 'kv_history_test.cc', 'kv_key_index_test.cc', 'kv_key_tree_test.cc', 'kv_leases_test.cc', 'kv_machine_test.cc', 'kv_part_test.cc', 'kv_range_index_test.cc', 'kv_requests_test.cc',
    'kv_sessions_test.cc', 'kv_store_test.cc', 'kv_values_test.cc', '../../sim/check/model/model_store.cc')
if grouped_tests
  core_kv_test_src = custom_target('core_kv_test_groups', input : core_kv_test_src, kwargs : named_groups['core_kv'])
endif
core_kv_test = executable('core_kv_test', core_kv_test_src,
  dependencies : [core_dep, gtest_main_dep, rapidcheck_dep])
test('core_kv', core_kv_test, protocol : 'gtest', timeout : 300)

micro_benchmarks += executable('core_kv_benchmark', files('kv_benchmark.cc'),
  build_by_default : false,
  dependencies : [core_dep, dependency('benchmark')])
micro_benchmarks += executable('core_replica_benchmark', files('replica_benchmark.cc'),
  build_by_default : false,
  dependencies : [core_dep, dependency('benchmark')])
