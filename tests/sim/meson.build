# tests of sim
micro_benchmarks += executable('sim_disk_benchmark', files('disk/disk_benchmark.cc', 'disk/disk_db.cc'),
  build_by_default : false,
  dependencies : sim_disk_dep)

# One program; each test runs the cases of its files in a process of its own (tests/main.cc).
sim_parts_tests = {
  'sim_disk' : ['disk/disk_checkpoint_test.cc', 'disk/disk_crash_test.cc', 'disk/disk_fault_test.cc', 'disk/disk_file_system_test.cc',
    'disk/disk_model_test.cc', 'disk/disk_sharing_test.cc', 'disk/disk_test.cc', 'disk/disk_vfs_test.cc'],
  'storage_crash' : ['disk/format_change_test.cc', 'disk/storage_crash_test.cc', 'disk/storage_lock_test.cc'],
  'value_files' : ['disk/value_files_test.cc'],
  'spill_store' : ['disk/spill_store_test.cc'],
  'linearizability' : ['history/linearizability_given_test.cc', 'history/linearizability_proof_test.cc',
    'history/linearizability_property_test.cc', 'history/linearizability_test.cc', 'history/linearizability_windows_test.cc'],
  'history' : ['history/history_check_command_test.cc', 'history/history_file_test.cc', 'history/history_test.cc'],
}
sim_parts_test_src = files('disk/disk_db.cc', 'disk/disk_workload.cc', 'disk/storage_workload.cc', '../storage/models.cc')
foreach name, sources : sim_parts_tests
  sim_parts_test_src += files(sources)
endforeach
sim_parts_test = executable('sim_parts_test', sim_parts_test_src,
  include_directories : root_inc, implicit_include_directories : false,
  dependencies : [sim_disk_dep, sim_check_dep, storage_dep, gtest_main_dep, rapidcheck_dep], override_options : test_unity)
foreach name, sources : sim_parts_tests
  test(name, sim_parts_test, args : sources, protocol : 'gtest', priority : 1,
    timeout : name in ['history', 'linearizability'] ? 480 : 2400,
    env : {'LOCKSTEP_SOURCE_ROOT' : meson.project_source_root()})
endforeach
micro_benchmarks += executable('linearizability_benchmark', files('history/linearizability_benchmark.cc'),
  build_by_default : false,
  dependencies : sim_check_dep)

# One program; each test runs the cases of its files in a process of its own (tests/main.cc).
sim_tests = {
  'sim' : ['base/process_test.cc', 'workload/client_limits_test.cc', 'workload/client_test.cc', 'base/clock_test.cc', 'world/bootstrap_test.cc',
    'check/judge_test.cc', 'world/liveness_test.cc', 'machine/network_test.cc', 'machine/node_listener_test.cc', 'check/oracles_test.cc',
    'plan/plan_test.cc', 'base/scheduler_test.cc', 'report/trace_clients_test.cc', 'report/story_test.cc', 'check/verdicts_test.cc',
    'check/api_model_test.cc', 'check/checkers_test.cc', 'machine/narrow_link_test.cc',
    'program/search_test.cc', 'workload/workloads_test.cc', 'world/idle_test.cc', 'world/world_test.cc'],
  # Whole clusters, once for each fault and each moment of it.
  'faults' : ['faults/faults_test.cc'],
  'saturation' : ['world/index_memory_test.cc', 'world/saturation_test.cc'],
  'allocations' : ['world/allocations_test.cc'],
  'fields' : ['plan/fields_test.cc'],
  'membership' : ['world/administrator_test.cc', 'world/procedures_test.cc', 'world/membership_test.cc'],
  'api_coverage' : ['workload/api_coverage_test.cc'],
  # These fork, so nothing else is in their process.
  'search' : ['hunt/hunt_test.cc', 'hunt/shrink_test.cc', 'hunt/spare_capacity_test.cc',
    'hunt/worker_pool_test.cc'],
  'seed_picker' : ['hunt/seed_picker_test.cc'],
  'application' : ['workload/application_test.cc'],
  'chaos_property' : ['hunt/chaos_property_test.cc'],
  'explore' : ['explore_test.cc'],
  'scenarios' : ['scenarios/catch_up_test.cc', 'scenarios/client_test.cc', 'scenarios/crash_test.cc',
    'scenarios/divergence_test.cc', 'scenarios/full_disk_test.cc', 'scenarios/partition_test.cc', 'scenarios/reads_test.cc'],
}
sim_test_src = []
foreach name, sources : sim_tests
  sim_test_src += files(sources)
endforeach
sim_test = executable('sim_test', sim_test_src, 'scenarios/cluster.cc', 'world/request_variants.cc',
  include_directories : root_inc, implicit_include_directories : false,
  dependencies : [prelinked_sim_dep, gtest_main_dep, rapidcheck_dep, dependency('nlohmann_json')],
  override_options : test_unity)
foreach name, sources : sim_tests
  test(name, sim_test, args : sources, protocol : 'gtest', timeout : name == 'scenarios' ? 480 : 2400, depends : lockstep_sim,
    env : {'LOCKSTEP_SOURCE_ROOT' : meson.project_source_root(), 'LOCKSTEP_SIM' : lockstep_sim.full_path()})
endforeach

test('sim artifacts', debian_python, args : [pytest_args, files('artifacts_test.py')],
  depends : lockstep_sim, protocol : 'tap', timeout : 960)

test('sim run seeds', debian_python, args : [pytest_args, files('hunt/run_seeds_test.py')],
  depends : lockstep_sim, protocol : 'tap', timeout : 960)

if get_option('debug') and host_machine.cpu_family() == 'x86_64'
  changed_application = executable('changed_application', 'hunt/changed_application.cc', dependencies : sim_cli_dep)
  test('sim changed since', debian_python, args : [pytest_args, files('hunt/changed_since_test.py')],
    depends : [lockstep_sim, changed_application], protocol : 'tap', timeout : 960)
endif

story_pages = executable('story_pages', files('report/story_pages.cc'),
  include_directories : root_inc, implicit_include_directories : false, dependencies : [prelinked_sim_dep, unoptimized_dep])
test('story_browser', debian_python,
  args : [optional_tools, files('report/story_browser_test.py'), story_pages, lockstep_sim],
  protocol : 'tap', timeout : 960)
