# Scenarios that other implementations of Raft test, told again; README.md maps them.
raft_scenarios_test_src = files('check_quorum_test.cc', 'election_test.cc', 'flow_control_test.cc', 'learner_test.cc',
    'membership_test.cc', 'reads_test.cc', 'replication_test.cc', 'snapshot_test.cc',
    'transfer_test.cc', 'vectors_test.cc', '../raft_cluster.cc')
raft_scenarios_test = executable('raft_scenarios_test', raft_scenarios_test_src,
  include_directories : root_inc, implicit_include_directories : false,
  dependencies : [core_dep, gtest_main_dep], override_options : test_unity)
test('raft_scenarios', raft_scenarios_test, protocol : 'gtest',
  env : {'LOCKSTEP_SOURCE_ROOT' : meson.project_source_root()}, timeout : 120)

# Whether the map of the scenarios still fits the tests.
test('raft_scenarios_map', python,
  args : [files('map_test.py'), meson.project_source_root()], protocol : 'tap', timeout : 120)
