# Tests the load generator against a fake server. Takes a few seconds.
bench_test_src = files('comparison_test.cc', 'histogram_test.cc', 'load_test.cc', 'options_test.cc',
  'fake_server.cc', 'workload_test.cc')
if grouped_tests
  bench_test_src = custom_target('bench_test_groups', input : bench_test_src, kwargs : named_groups['bench'])
endif
bench_test = executable('bench_test', bench_test_src,
  include_directories : root_inc,
  dependencies : [bench_dep, gtest_main_dep, rapidcheck_dep], override_options : test_unity)
test('bench', bench_test, protocol : 'gtest', timeout : 120)
