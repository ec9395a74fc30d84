# One program; each test runs the cases of its files in a process of its own (tests/main.cc).
storage_tests = {
  'storage' : ['file/checksum_test.cc', 'log/batch_file_test.cc', 'log/log_store_test.cc',
    'node_store_test.cc', 'recovery_test.cc', 'refusal_test.cc', 'salvage_test.cc',
    'state/merged_delta_test.cc', 'state/state_blocks_test.cc', 'state/state_jobs_test.cc',
    'state/state_store_test.cc', 'state/state_values_test.cc'],
  'storage_damage' : ['damage_test.cc'],
}
storage_test_src = files('models.cc')
foreach name, sources : storage_tests
  storage_test_src += files(sources)
endforeach
storage_test = executable('storage_test', storage_test_src,
  include_directories : root_inc,
  dependencies : [storage_dep, gtest_main_dep, rapidcheck_dep], override_options : test_unity)
foreach name, sources : storage_tests
  test(name, storage_test, args : sources, protocol : 'gtest', timeout : 960)
endforeach

micro_benchmarks += executable('storage_benchmark', files('models.cc', 'storage_benchmark.cc'),
  build_by_default : false,
  include_directories : root_inc,
  dependencies : [storage_dep, sim_disk_dep, dependency('benchmark')])
