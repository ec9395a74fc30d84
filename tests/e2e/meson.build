# Real processes, for the tests of programs.
processes_test_src = files('cluster.cc', 'http.cc', 'machines.cc', 'process.cc')
if grouped_tests
  processes_test_src = custom_target('processes_test_groups', input : processes_test_src, kwargs : named_groups['processes'])
endif
e2e_lib = static_library('e2e', processes_test_src,
  include_directories : root_inc, dependencies : [net_dep, threads_dep, unoptimized_dep])
e2e_dep = declare_dependency(link_with : e2e_lib, dependencies : [net_dep, threads_dep])

# One program; each test runs the cases of its files in a process of its own (tests/main.cc).
e2e_tests = {
  # What clients see while nodes fail. Longer with LOCKSTEP_FAILURE_ROUNDS=100.
  'failures' : ['failures_test.cc'],
  'tls' : ['tls_test.cc'],
  'reads' : ['reads_test.cc'],
  'members' : ['members_test.cc'],
  # Membership changes with kill -9, checked for linearizability. Longer with LOCKSTEP_CHURN_ROUNDS=20.
  'churn' : ['churn_test.cc'],
  # What other programs do to a machine. Longer with LOCKSTEP_SOAK_SECONDS=1800.
  'soak' : ['soak_test.cc'],
  # Bit flips in the files of nodes. Longer with scripts/bitflips.
  'repair' : ['repair_test.cc'],
  # Longer with LOCKSTEP_BOOTSTRAP_ROUNDS=100.
  'bootstrap' : ['bootstrap_test.cc'],
  # Longer with scripts/measure-catch-up.
  'catch up' : ['catch_up_test.cc'],
  # Needs root. LOCKSTEP_DISK_MIB=1024 uses the default settings, and prints how much of the reserve was used.
  'full disk' : ['full_disk_test.cc'],
  # An interrupted snapshot. Longer with scripts/measure-snapshot.
  'snapshot' : ['snapshot_test.cc'],
  # Longer with LOCKSTEP_READERS=24.
  'large reads' : ['large_reads_test.cc'],
  'moved cluster' : ['moved_cluster_test.cc'],
  'bench programs' : ['bench_test.cc'],
}
e2e_test_src = files('workload.cc', '../net/name_server.cc', '../../server/tools/bench/certificates.cc')
foreach name, sources : e2e_tests
  e2e_test_src += files(sources)
endforeach
if grouped_tests
  e2e_test_src = custom_target('e2e_test_groups', input : e2e_test_src, kwargs : named_groups['e2e'])
endif
e2e_test = executable('e2e_test', e2e_test_src,
  include_directories : root_inc, implicit_include_directories : false,
  dependencies : [e2e_dep, server_dep, stubs_dep, sim_check_dep, gtest_main_dep])
foreach name, sources : e2e_tests
  test(name, e2e_test, args : sources, protocol : 'gtest', timeout : 600, priority : 1,
    depends : [lockstepd, lockstepctl, lockstep_bench])
endforeach

# The Python that runs Meson has Debian's modules.
debian_python = import('python').find_installation()
bin = meson.project_build_root() / 'server'

# The test 'a b' is the script a_b_test.py, with these arguments.
script_tests = {
  'access' : bin,
  'anonymous grpc' : bin,
  'anonymous http' : bin,
  'auth' : bin,
  'auth routes' : [meson.project_source_root(), bin],
  'auto join' : bin,
  'backpressure' : bin,
  'backup drill' : bin,
  'bench kubernetes' : bin,
  'ctl' : bin,
  'ctl import' : bin,
  'ctl lock' : bin,
  'disk faults' : bin,
  'doctor' : bin,
  'etcd flags' : bin,
  'etcd installers' : bin,
  'etcd program' : [meson.project_source_root(), bin],
  'etcd restore' : bin,
  'etcd snapshots' : [bin, files('../data/formats/etcd-3.4.snapshot.xz')],
  'etcd wal dir' : bin,
  'etcd wire' : bin,
  'floods' : bin,
  'large data' : bin,
  'formats' : [bin, files('../data/formats/log-2-state-3.tar.xz', '../data/formats/log-4-state-6.tar.xz')],
  'grpc clients' : [meson.project_source_root(), bin],
  'slow clients' : [meson.project_source_root(), bin],
  'http clients' : bin,
  'json clients' : bin,
  'jwt' : bin,
  'kv limits' : bin,
  'manual' : bin,
  'next steps' : bin,
  'recovered history' : bin,
  'restarts' : bin,
  'scheduled backups' : bin,
  'small disk' : bin,
  'stalled member' : bin,
  'tls layouts' : bin,
  'two clusters' : bin,
  'waiting calls' : bin,
}
under_asan = ['access', 'auth routes', 'etcd snapshots', 'formats', 'http clients', 'json clients', 'tls layouts']
foreach name, arguments : script_tests
  test(name, debian_python, args : [files(name.underscorify() + '_test.py'), arguments], protocol : 'tap',
    suite : name in under_asan ? ['asan'] : [], timeout : 600, priority : 1,
    depends : [lockstepd, lockstepctl] + (name.startswith('bench') ? [lockstep_bench] : []))
endforeach

test('reference pages', debian_python,
  args : [files('reference_pages_test.py'), meson.project_source_root(), meson.project_build_root()],
  protocol : 'tap', timeout : 300, depends : [lockstepd, lockstepctl, lockstep_bench, lockstep_sim])

installed_libs = [client_lib, common_lib, node_lib, simulator_lib]
# What docs/develop/api.md shows to programs elsewhere.
test('api page', debian_python,
  args : [files('api_page_test.py'), meson.project_source_root(), meson.project_build_root()],
  protocol : 'tap', timeout : 900, depends : [installed_libs, lockstepd, lockstepctl])

# The examples, as docs/develop/tutorial.md and docs/develop/library.md build them from the installed libraries.
test('library pages', debian_python,
  args : [files('library_pages_test.py'), meson.project_source_root(), meson.project_build_root()],
  protocol : 'tap', priority : 2, timeout : 1200, depends : [installed_libs, lockstepd, lockstepctl])
# For the linters, and for work on the libraries.
examples = meson.project_source_root() / 'docs/examples'
foreach name, example : {
  'worker-sim' : ['worker/worker_sim.cc', sim_cli_dep],
  'worker-test' : ['worker/worker_test.cc', [sim_cli_dep, gtest_main_dep, rapidcheck_dep]],
  'ledger-sim' : ['ledger/ledger_sim.cc', sim_cli_dep],
  'ledger' : ['ledger/ledger.cc', node_main_dep],
}
  executable(name, examples / example[0], dependencies : example[1], build_by_default : false)
endforeach
