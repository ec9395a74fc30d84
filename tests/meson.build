# The Python that runs Meson has Debian's modules.
debian_python = import('python').find_installation()
optional_tools = files('e2e/optional_tools.py')
pytest_args = [optional_tools, '-m', 'pytest', '--tap', '--build-dir=' + meson.project_build_root()]

gtest_dep = dependency('gtest')
# Optimizing a test takes longer than it saves. The code under test stays optimized.
unoptimized_dep = declare_dependency(
  compile_args : ['-O0', no_line_tables, cpp.get_supported_arguments('-ffold-simple-inlines')])
# Each program gets RapidCheck's fixed seed: a test draws nothing at random.
gtest_main_dep = declare_dependency(dependencies : [gtest_dep, unoptimized_dep],
  link_whole : static_library('test_main', files('main.cc', 'rapidcheck_seed.cc', 'storage/temporary_folder.cc'),
    include_directories : root_inc, dependencies : [gtest_dep, unoptimized_dep], override_options : test_unity))
rapidcheck_dep = cpp.find_library('rapidcheck', has_headers : ['rapidcheck.h', 'rapidcheck/gtest.h'])

# The linker keeps the first copy of each template and inline function, so a test's unoptimized copies would replace
# those of the libraries, which then run up to twice as long. Meson links generated objects first. For the tests, these
# dependencies therefore supply their libraries as one object. A program can use only one of them.
prelinked_sim_dep = sim_cli_dep
if get_option('optimization') != '0' and get_option('b_sanitize') == 'none' and not get_option('b_lto')
  prelink = [find_program('ld'), '-r', '-o', '@OUTPUT@', '--whole-archive', '@INPUT@']
  strings_lib = static_library('optimized_strings', 'optimized_strings.cc')
  gtest_main_dep = declare_dependency(dependencies : gtest_main_dep,
    sources : custom_target(input : strings_lib, output : 'strings.o', command : prelink))
  core_libs = [core_lib, core_proto_lib]
  storage_libs = core_libs + [storage_lib]
  sim_libs = simulation_libs + [core_proto_lib, sim_check_lib, node_procedures_lib]
  core_dep = declare_dependency(dependencies : core_dep,
    sources : custom_target(input : core_libs, output : 'core.o', command : prelink))
  storage_dep = declare_dependency(dependencies : storage_dep,
    sources : custom_target(input : storage_libs, output : 'storage.o', command : prelink))
  # Only the simulator's tests get its allocator, because scripts/valgrind runs those of core and storage.
  prelinked_sim_dep = declare_dependency(dependencies : quick_deps + [sim_cli_dep],
    sources : custom_target(input : sim_libs, output : 'sim.o', command : prelink))
endif

# CI also runs the suites 'asan' and 'tsan' under these sanitizers. Long tests have a priority, to start first.
# Timeouts allow for a busy machine.
micro_benchmarks = []

# A test program of one room: its sources, what it tests, and GoogleTest's main.
subdir('core')
subdir('storage')
subdir('net')
subdir('sim')
if with_grpc
  subdir('e2e')
endif
subdir('core/raft/scenarios')
subdir('server')
alias_target('benchmarks', micro_benchmarks)
if with_grpc
  subdir('fuzz')

  test('etcd members', debian_python, args : [pytest_args, files('conformance/members_test.py')],
    suite : 'asan', protocol : 'tap', timeout : 1200, depends : [lockstepd, lockstepctl])

  # Debian's etcd clients across a leader failure. Half a minute each; scripts/test-clients has more clients.
  foreach client, arguments : {
    'curl' : [files('clients/commands/curl_session.py')],
    'etcdctl' : [files('clients/commands/etcdctl_session.py'), 'etcdctl'],
    'python3-etcd3' : [files('clients/python/etcd3_session.py')],
  }
    test('etcd client ' + client, debian_python,
      args : [files('clients/run_session.py'), meson.project_build_root() / 'server', debian_python.full_path(),
        arguments],
      protocol : 'tap', timeout : 1200, depends : [lockstepd, lockstepctl])
  endforeach

  # Compares a cluster's responses with etcd's. Takes two minutes, most of it waiting.
  test('conformance', debian_python,
    args : [files('conformance/node_test.py'), meson.project_build_root() / 'server'], protocol : 'tap',
    suite : 'asan', priority : 2, timeout : 3600, depends : [lockstepd, lockstepctl])
  test('served conformance', debian_python,
    args : [files('conformance/node_test.py'), meson.project_build_root() / 'server', lockstep_sim],
    protocol : 'tap', priority : 2, timeout : 3600)
  test('differential', debian_python,
    args : [optional_tools, files('conformance/differential_test.py'), meson.project_build_root() / 'server'],
    protocol : 'tap', timeout : 2400, depends : [lockstepd])
endif

# The form of the known bugs, and their tools. Only scripts/check-release requires that they fit the code.
test('mutants', debian_python, args : [pytest_args, files('repo/mutants_test.py')], protocol : 'tap', timeout : 480)

test('mutant refit', debian_python, args : [pytest_args, files('repo/mutant_refit_test.py')],
  protocol : 'tap', timeout : 480)

test('old versions', debian_python, args : [pytest_args, files('repo/old_versions_test.py')],
  protocol : 'tap', timeout : 480)

test('counting', debian_python, args : [pytest_args, files('repo/counting_test.py')],
  protocol : 'tap', timeout : 480)

test('build progress', debian_python, args : [pytest_args, files('repo/build_progress_test.py')],
  protocol : 'tap', timeout : 480)

test('coverage', debian_python, args : [pytest_args, files('repo/coverage_test.py')], protocol : 'tap', timeout : 480)

test('docs', debian_python, args : [pytest_args, files('repo/docs_test.py')], protocol : 'tap', timeout : 480)

test('mutation sites', debian_python, args : [pytest_args, files('repo/mutation_sites_test.py')],
  env : {'CXX' : ' '.join(cpp.cmd_array())}, protocol : 'tap', timeout : 480)

# Plans that once failed.
test('seeds', python,
  args : [files('repo/seeds_test.py'), lockstep_sim, meson.project_source_root()], protocol : 'tap',
  timeout : 1200)

# The workflow that users copy, and the script that compares builds.
test('ci_example', debian_python,
  args : [files('repo/ci_example_test.py'), lockstep_sim, meson.project_source_root()],
  protocol : 'tap', timeout : 480)
test('compare_traces', python,
  args : [files('repo/compare_traces_test.py'), meson.project_source_root()], protocol : 'tap',
  timeout : 480)

test('alerts', debian_python, args : [pytest_args, files('repo/alerts_test.py')],
  protocol : 'tap', timeout : 1200)

test('unwind table', debian_python, args : [pytest_args, files('repo/unwind_table_test.py')],
  protocol : 'tap', depends : lockstep_sim)

# What each room may use, by its includes and by what its object files import.
test('layers', python,
  args : [files('repo/layers_test.py'), meson.project_source_root(), core_lib, core_proto_lib,
    storage_lib, peer_proto_lib, net_api_lib, node_base_lib,
    node_services_lib, node_procedures_lib, sim_lib, sim_disk_lib, sim_check_lib,
    lockstep_sim, '--', cpp.cmd_array()],
  protocol : 'tap', timeout : 480)
