e2e_workload = executable('workload', 'workload.cc', include_directories : root_inc,
  dependencies : [net_dep, node_services_dep, sim_check_dep, threads_dep, unoptimized_dep])

# The test 'a b' is the file DIRECTORY/a_b_test.py. Only scripts/try-upgrade runs cluster/upgrade_test.py.
python_tests = {
  'api' : ['backpressure', 'built memory', 'client threads', 'etcd metrics', 'etcd wire', 'fairness', 'grpc clients',
    'http clients', 'json clients', 'kv limits', 'large data', 'large reads', 'monitors', 'reads', 'request costs',
    'slow clients', 'status page'],
  'backup' : ['backup drill', 'etcd restore', 'etcd snapshots', 'formats', 'recovered history', 'safe backups',
    'scheduled backups', 'small disk'],
  'cluster' : ['auto join', 'bootstrap', 'catch up', 'churn', 'copies', 'discovery', 'disk faults', 'failures',
    'full disk', 'idle', 'links', 'members', 'moved cluster', 'predecessor', 'repair', 'restarts', 'snapshot', 'soak',
    'stalled member', 'standby', 'standby etcd', 'two clusters', 'value files'],
  'ctl' : ['bench kubernetes', 'bench programs', 'bench table', 'causes', 'ctl', 'ctl cert', 'ctl import', 'ctl lock',
    'doctor', 'health', 'inspect', 'next steps', 'programs', 'text'],
  'docs' : ['api page', 'data model page', 'library pages', 'manual', 'reference pages', 'tenants page'],
  'etcd_mode' : ['etcd flags', 'etcd installers', 'etcd program', 'etcd wal dir', 'log files', 'member list'],
  'security' : ['access', 'anonymous grpc', 'anonymous http', 'auth', 'auth routes', 'copy protection', 'diagnostics',
    'floods', 'jwt', 'origins', 'peer secret', 'private files', 'tls', 'tls layouts', 'user limits', 'waiting calls'],
  'serve' : ['serve command', 'serve connections', 'serve faults', 'serve hints', 'serve hunt', 'serve like etcd',
    'serve pytest', 'serve report', 'serve search', 'serve settle', 'serve stand in', 'serve teardown',
    'serve verdicts', 'serve clocks', 'serve exact', 'serve kill client'],
}
under_asan = ['access', 'auth routes', 'copy protection',
    'client threads', 'diagnostics', 'etcd snapshots', 'formats', 'http clients',
  'inspect', 'json clients', 'serve teardown', 'tls layouts']
installed_libs = [client_lib, common_lib, node_lib, simulator_lib]
python_test_options = {
  'api page' : {'depends' : installed_libs, 'timeout' : 3600, 'priority' : 0},
  'bench kubernetes' : {'depends' : lockstep_bench},
  'bench programs' : {'depends' : lockstep_bench},
  'bench table' : {'depends' : lockstep_bench},
  'library pages' : {'depends' : installed_libs, 'timeout' : 4800, 'priority' : 2},
  'members' : {'file' : 'membership_test.py'},  # module names must be unique, and tests/conformance has members_test.py
  'reference pages' : {'depends' : [lockstep_bench, lockstep_sim], 'timeout' : 1200, 'priority' : 0},
  'serve clocks' : {'depends' : lockstep_sim},
  'serve command' : {'depends' : lockstep_sim},
  'serve connections' : {'depends' : lockstep_sim},
  'serve exact' : {'depends' : lockstep_sim},
  'serve faults' : {'depends' : lockstep_sim},
  'serve hints' : {'depends' : lockstep_sim},
  'serve hunt' : {'depends' : lockstep_sim},
  'serve kill client' : {'depends' : lockstep_sim},
  'serve like etcd' : {'depends' : lockstep_sim},
  'serve pytest' : {'depends' : lockstep_sim},
  'serve report' : {'depends' : lockstep_sim},
  'serve search' : {'depends' : lockstep_sim},
  'serve settle' : {'depends' : lockstep_sim},
  'serve stand in' : {'depends' : lockstep_sim},
  'serve teardown' : {'depends' : lockstep_sim},
  'serve verdicts' : {'depends' : lockstep_sim},
  'tls' : {'depends' : lockstep_bench},
}
foreach directory, names : python_tests
  foreach name : names
    options = python_test_options.get(name, {})
    source = files(directory / options.get('file', name.underscorify() + '_test.py'))
    test(name, debian_python, args : [pytest_args, source],
      protocol : 'tap', suite : name in under_asan ? ['asan'] : [], timeout : options.get('timeout', 2400),
      priority : options.get('priority', 1),
      depends : [lockstepd, lockstepctl, name in under_asan ? [] : e2e_workload, options.get('depends', [])])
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

# Only scripts/check-release runs the other tests of tests/install.
test('setup', debian_python, args : [pytest_args, files('../install/setup_test.py')], protocol : 'tap', timeout : 300)
if get_option('b_sanitize') == 'none'
  test('portable', debian_python, args : [pytest_args, files('../install/portable_test.py')], protocol : 'tap',
    timeout : 2400, depends : [lockstepd, lockstepctl, lockstep_bench, lockstep_sim])
endif
