# stories of whole clusters, on the simulator
scenarios_test_src = files('catch_up_test.cc', 'client_test.cc', 'cluster.cc', 'crash_test.cc', 'divergence_test.cc', 'full_disk_test.cc', 'partition_test.cc',
    'reads_test.cc')
scenarios_test = executable('scenarios_test', scenarios_test_src,
  include_directories : root_inc, implicit_include_directories : false,
  dependencies : [prelinked_sim_dep, gtest_main_dep], override_options : test_unity)
test('scenarios', scenarios_test, protocol : 'gtest', timeout : 480)
