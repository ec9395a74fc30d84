# Real threads and disks without gRPC: also built with -Dgrpc=false, for ThreadSanitizer.
driver_test = executable('driver_test',
  files('deferred_wakes_test.cc', 'driver_harness.cc', 'driver_test.cc', 'write_back_test.cc'),
  include_directories : root_inc,
  dependencies : [server_driver_dep, gtest_main_dep])
test('driver', driver_test, protocol : 'gtest', timeout : 300)

if with_grpc
  # gRPC's wire protocol, in memory.
  rpc_test = executable('rpc_test',
    files('rpc/http2_client.cc', 'rpc/http2_connection_test.cc', 'rpc/http2_floods_test.cc',
      'rpc/port_test.cc',
      'rpc/wire_test.cc'), standard_pb,
    include_directories : root_inc, dependencies : [rpc_dep, gtest_main_dep])
  test('rpc', rpc_test, protocol : 'gtest')

  executable('rpc_benchmark', files('rpc/http2_client.cc', 'rpc/rpc_benchmark.cc'),
    include_directories : root_inc,
    dependencies : [rpc_dep, net_dep, dependency('benchmark')])

  server_test_src = files('config_test.cc', 'ctl_commands_test.cc', 'ctl_options_test.cc', 'etcd_client_test.cc', 'etcd_codec_test.cc', 'etcd_program_test.cc', 'forming_test.cc', 'health_pages_test.cc', 'join_test.cc', 'lapsed_settings_test.cc', 'listener_test.cc', 'log_test.cc', 'node_test.cc', 'peers/directory_test.cc', 'transaction_text_test.cc', 'trouble_test.cc')
  if grouped_tests
    server_test_src = custom_target('server_test_groups', input : server_test_src, kwargs : test_groups['server'])
  endif
  server_test = executable('server_test', server_test_src,
    cpp_args : '-DLOCKSTEP_SOURCE_ROOT="@0@"'.format(meson.project_source_root()),
    include_directories : root_inc,
    dependencies : [ctl_dep, e2e_dep, gtest_main_dep])
  test('server', server_test, protocol : 'gtest', timeout : 120)

  peer_stubs_lib = static_library('peer_stubs', peer_grpc_pb, peer_pb[1], include_directories : root_inc,
    dependencies : grpcpp_dep, override_options : generated_options)
  peers_test = executable('peers_test', files('../../server/bench/certificates.cc', 'peers/transport_test.cc'),
    peer_grpc_pb[1], link_with : peer_stubs_lib,
    include_directories : root_inc, dependencies : [server_dep, gtest_main_dep])
  test('peers', peers_test, protocol : 'gtest', timeout : 120)

  recover_test = executable('recover_test',
    files('recover_test.cc'),
    include_directories : root_inc,
    dependencies : [server_dep, e2e_dep, gtest_main_dep])
  test('recover', recover_test, protocol : 'gtest', timeout : 120, depends : lockstepd)

  # Databases of etcd's.
  etcd_files_test = executable('etcd_files_test',
    files('bolt_test.cc', 'restore_test.cc'),
    include_directories : root_inc,
    dependencies : [server_dep, gtest_main_dep])
  test('etcd files', etcd_files_test, protocol : 'gtest', timeout : 120)

  programs_test = executable('programs_test',
    files('programs_test.cc'),
    include_directories : root_inc,
    dependencies : [e2e_dep, gtest_main_dep])
  test('programs', programs_test, protocol : 'gtest', timeout : 300,
    depends : [lockstepd, lockstepctl])

  subdir('bench')
endif
