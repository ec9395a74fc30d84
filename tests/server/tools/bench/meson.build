# Tests the load generator against a fake server. Takes a few seconds.
bench_test_src = files('comparison_test.cc', 'histogram_test.cc', 'load_test.cc', 'options_test.cc',
  'fake_server.cc', 'workload_test.cc')
bench_test = executable('bench_test', bench_test_src,
  include_directories : root_inc,
  dependencies : [bench_dep, gtest_main_dep, rapidcheck_dep], override_options : test_unity)
test('bench', bench_test, protocol : 'gtest', timeout : 480)
