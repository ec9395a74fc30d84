gtest_dep = dependency('gtest')
gtest_main_dep = declare_dependency(dependencies : dependency('gtest', main : true),
  link_with : static_library('test_folders', files('storage/temporary_folder.cc'), include_directories : root_inc))
# Always with its seed: a test draws nothing at random.
rapidcheck_dep = declare_dependency(sources : files('rapidcheck_seed.cc'),
  dependencies : cpp.find_library('rapidcheck', has_headers : ['rapidcheck.h', 'rapidcheck/gtest.h']))

# With grouped_tests, how the files of these tests become groups.
test_groups = {}
foreach name : ['core', 'core_kv', 'net', 'raft_scenarios', 'scenarios', 'server', 'sim_disk', 'linearizability', 'history', 'sim', 'storage']
  outputs = []
  foreach number : range(8)
    outputs += '@0@_group_@1@.cc'.format(name, number)
  endforeach
  test_groups += {name : {'output' : outputs, 'depfile' : name + '_groups.d', 'command' : group_command}}
endforeach

# A test program of one room: its sources, what it tests, and GoogleTest's main.
subdir('core')
subdir('storage')
subdir('net')
subdir('sim')
if with_grpc
  subdir('e2e')
endif
subdir('raft_scenarios')
subdir('scenarios')
subdir('server')
if with_grpc
  subdir('fuzz')

  # Members and leaders that etcd's clients change. Takes a few seconds. Both with the Python that runs Meson,
  # which has Debian's modules.
  test('etcd members', import('python').find_installation(),
    args : [files('conformance/members_test.py'), meson.project_source_root(),
      meson.project_build_root() / 'server'],
    protocol : 'tap', timeout : 300, depends : [lockstepd, lockstepctl])

  # Clients of etcd that Debian has, while a leader dies. Half a minute each; scripts/test-clients has more clients.
  foreach client, arguments : {
    'curl' : [files('clients/commands/curl_session.py')],
    'etcdctl' : [files('clients/commands/etcdctl_session.py'), 'etcdctl'],
    'python3-etcd3' : [files('clients/python/etcd3_session.py')],
  }
    test('etcd client ' + client, import('python').find_installation(),
      args : [files('clients/run_session.py'), meson.project_build_root() / 'server',
        import('python').find_installation().full_path(), arguments],
      protocol : 'tap', timeout : 300, depends : [lockstepd, lockstepctl])
  endforeach

  # What etcd's clients see of a node, beside what they see of etcd. Takes two minutes, most of it waiting.
  test('conformance', import('python').find_installation(),
    args : [files('conformance/node_test.py'), meson.project_build_root() / 'server'], protocol : 'tap',
    timeout : 900, depends : [lockstepd, lockstepctl])
endif

# Whether the known bugs still fit the tree; scripts/mutation-score builds and hunts them.
test('mutants', import('python').find_installation('python3'),
  args : [files('mutants_test.py'), meson.project_source_root()], protocol : 'tap',
  timeout : 120)

test('groups', import('python').find_installation('python3'), args : files('group_sources_test.py'),
  protocol : 'tap')

# Plans that once failed.
test('seeds', import('python').find_installation('python3'),
  args : [files('seeds_test.py'), lockstep_sim, meson.project_source_root()], protocol : 'tap',
  timeout : 120)

# The workflow that users copy, and the script that compares builds.
test('ci_example', import('python').find_installation('python3'),
  args : [files('ci_example_test.py'), lockstep_sim, meson.project_source_root()],
  protocol : 'tap', timeout : 120)
test('compare_traces', import('python').find_installation('python3'),
  args : [files('compare_traces_test.py'), meson.project_source_root()], protocol : 'tap',
  timeout : 120)

# What each room may use, by its includes and by what its object files import.
test('rooms', import('python').find_installation('python3'),
  args : [files('rooms_test.py'), meson.project_source_root(), core_lib, core_proto_lib,
    storage_lib, net_codec_lib, peer_proto_lib, sim_lib, sim_disk_lib, sim_check_lib, lockstep_sim,
    '--', cpp.cmd_array()],
  protocol : 'tap', timeout : 120)
