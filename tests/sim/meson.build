# tests of sim
micro_benchmarks += executable('sim_disk_benchmark', files('disk_benchmark.cc', 'disk_db.cc'),
  build_by_default : false,
  dependencies : sim_disk_dep)
# One program; each test runs the cases of its files in a process of its own (tests/main.cc).
sim_disk_tests = {
  'sim_disk' : ['disk_checkpoint_test.cc', 'disk_crash_test.cc', 'disk_fault_test.cc', 'disk_file_system_test.cc',
    'disk_model_test.cc', 'disk_sharing_test.cc', 'disk_test.cc', 'disk_vfs_test.cc'],
  'storage_crash' : ['format_change_test.cc', 'storage_crash_test.cc', 'storage_lock_test.cc'],
}
sim_disk_test_src = files('disk_db.cc', 'disk_workload.cc', 'storage_workload.cc', '../storage/models.cc')
foreach name, sources : sim_disk_tests
  sim_disk_test_src += files(sources)
endforeach
if grouped_tests
  sim_disk_test_src = custom_target('sim_disk_test_groups', input : sim_disk_test_src, kwargs : named_groups['sim_disk'])
endif
sim_disk_test = executable('sim_disk_test', sim_disk_test_src,
  include_directories : root_inc, implicit_include_directories : false,
  dependencies : [sim_disk_dep, storage_dep, gtest_main_dep, rapidcheck_dep])
foreach name, sources : sim_disk_tests
  test(name, sim_disk_test, args : sources, protocol : 'gtest', timeout : 600, priority : 1)
endforeach

# One program; each test runs the cases of its files in a process of its own (tests/main.cc).
history_tests = {
  'linearizability' : ['linearizability_given_test.cc', 'linearizability_proof_test.cc',
    'linearizability_property_test.cc', 'linearizability_test.cc', 'linearizability_windows_test.cc'],
  'history' : ['history_check_command_test.cc', 'history_file_test.cc', 'history_test.cc'],
}
history_test_src = []
foreach name, sources : history_tests
  history_test_src += files(sources)
endforeach
if grouped_tests
  history_test_src = custom_target('history_test_groups', input : history_test_src, kwargs : named_groups['history'])
endif
history_test = executable('history_test', history_test_src,
  dependencies : [sim_check_dep, gtest_main_dep, rapidcheck_dep])
foreach name, sources : history_tests
  test(name, history_test, args : sources, protocol : 'gtest', timeout : 120,
    env : {'LOCKSTEP_SOURCE_ROOT' : meson.project_source_root()})
endforeach
micro_benchmarks += executable('linearizability_benchmark', files('linearizability_benchmark.cc'),
  build_by_default : false,
  dependencies : sim_check_dep)

# One program; each test runs the cases of its files in a process of its own (tests/main.cc).
sim_tests = {
  'sim' : ['process_test.cc', 'client_limits_test.cc', 'client_test.cc', 'clock_test.cc', 'fault_rows_test.cc', 'founding_test.cc',
    'judge_test.cc', 'liveness_test.cc', 'network_test.cc', 'node_listener_test.cc', 'oracles_test.cc',
    'plan_test.cc', 'scheduler_test.cc', 'story_clients_test.cc', 'story_test.cc', 'verdicts_test.cc',
    'checkers_test.cc', 'narrow_link_test.cc',
    'workloads_test.cc', 'world_test.cc'],
  # Whole clusters, once for each fault and each moment of it.
  'faults' : ['faults_test.cc'],
  'fields' : ['fields_test.cc'],
  'membership' : ['membership_test.cc'],
  'api_coverage' : ['api_coverage_test.cc'],
  # These fork, so nothing else is in their process.
  'search' : ['hunt_test.cc', 'shrink_test.cc', 'worker_pool_test.cc'],
  'application' : ['application_test.cc'],
  'chaos_property' : ['chaos_property_test.cc'],
  'explore' : ['explore_test.cc'],
}
sim_test_src = []
foreach name, sources : sim_tests
  sim_test_src += files(sources)
endforeach
if grouped_tests
  sim_test_src = custom_target('sim_test_groups', input : sim_test_src, kwargs : named_groups['sim'])
endif
sim_test = executable('sim_test', sim_test_src,
  include_directories : root_inc, implicit_include_directories : false,
  dependencies : [sim_hunt_dep, gtest_main_dep, rapidcheck_dep, dependency('nlohmann_json')])
foreach name, sources : sim_tests
  test(name, sim_test, args : sources, protocol : 'gtest', timeout : 600, depends : lockstep_sim,
    env : {'LOCKSTEP_SOURCE_ROOT' : meson.project_source_root(), 'LOCKSTEP_SIM' : lockstep_sim.full_path()})
endforeach

test('sim artifacts', import('python').find_installation('python3'),
  args : [files('artifacts_test.py'), meson.project_source_root(), lockstep_sim], protocol : 'tap', timeout : 240)

# Debian's own Python: python3-selenium is installed for no other.
story_pages = executable('story_pages', files('story_pages.cc'),
  include_directories : root_inc, implicit_include_directories : false, dependencies : [sim_dep, unoptimized_dep])
test('story_browser', find_program('/usr/bin/python3'),
  args : [files('story_browser_test.py'), story_pages, lockstep_sim], protocol : 'tap', timeout : 240)
