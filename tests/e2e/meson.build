# Real processes, for the tests of programs.
processes_test_src = files('cluster.cc', '../support/http.cc', 'machines.cc', '../support/process.cc')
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
pytest_args = ['-m', 'pytest', '--tap', '--build-dir=' + meson.project_build_root()]

# The test 'a b' is the file DIRECTORY/a_b_test.py. Only scripts/try-upgrade runs cluster/upgrade_test.py.
python_tests = {
  'api' : ['backpressure', 'etcd wire', 'grpc clients', 'http clients', 'json clients', 'kv limits', 'large data',
    'slow clients'],
  'backup' : ['backup drill', 'etcd restore', 'etcd snapshots', 'formats', 'recovered history', 'scheduled backups',
    'small disk'],
  'cluster' : ['auto join', 'disk faults', 'restarts', 'stalled member', 'two clusters'],
  'ctl' : ['bench kubernetes', 'ctl', 'ctl import', 'ctl lock', 'doctor', 'next steps'],
  'docs' : ['api page', 'library pages', 'manual', 'reference pages'],
  'etcd_mode' : ['etcd flags', 'etcd installers', 'etcd program', 'etcd wal dir'],
  'security' : ['access', 'anonymous grpc', 'anonymous http', 'auth', 'auth routes', 'floods', 'jwt', 'tls layouts',
    'waiting calls'],
}
under_asan = ['access', 'auth routes', 'etcd snapshots', 'formats', 'http clients', 'json clients', 'tls layouts']
installed_libs = [client_lib, common_lib, node_lib, simulator_lib]
python_test_options = {
  'api page' : {'depends' : installed_libs, 'timeout' : 900, 'priority' : 0},
  'bench kubernetes' : {'depends' : lockstep_bench},
  'library pages' : {'depends' : installed_libs, 'timeout' : 1200, 'priority' : 2},
  'reference pages' : {'depends' : [lockstep_bench, lockstep_sim], 'timeout' : 300, 'priority' : 0},
}
foreach directory, names : python_tests
  foreach name : names
    options = python_test_options.get(name, {})
    test(name, debian_python, args : [pytest_args, files(directory / (name.underscorify() + '_test.py'))],
      protocol : 'tap', suite : name in under_asan ? ['asan'] : [], timeout : options.get('timeout', 600),
      priority : options.get('priority', 1), depends : [lockstepd, lockstepctl, options.get('depends', [])])
  endforeach
endforeach

# The examples of the manual, for the linters and for work on the libraries.
examples = meson.project_source_root() / 'docs/examples'
foreach name, example : {
  'worker-sim' : ['worker/worker_sim.cc', sim_cli_dep],
  'worker-test' : ['worker/worker_test.cc', [sim_cli_dep, gtest_main_dep, rapidcheck_dep]],
  'ledger-sim' : ['ledger/ledger_sim.cc', sim_cli_dep],
  'ledger' : ['ledger/ledger.cc', node_main_dep],
}
  executable(name, examples / example[0], dependencies : example[1], build_by_default : false)
endforeach
