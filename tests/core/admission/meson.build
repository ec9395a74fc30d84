admission_test = executable('admission_test',
  files('admission_test.cc', 'budget_test.cc', 'fair_queue_test.cc', 'pending_calls_test.cc', 'reservations_test.cc',
    'shares_test.cc', '../raft/raft_cluster.cc'),
  dependencies : [core_dep, node_services_dep, gtest_main_dep, rapidcheck_dep], override_options : test_unity)
test('admission', admission_test, protocol : 'gtest', timeout : 1200)
