# Real threads and disks without gRPC: also built with -Dgrpc=false, for ThreadSanitizer.
driver_test_src = files('deferred_wakes_test.cc', 'driver_harness.cc', 'driver_test.cc',
  'request_scheduler_test.cc', 'write_back_test.cc')
if grouped_tests
  driver_test_src = custom_target('driver_test_groups', input : driver_test_src, kwargs : named_groups['driver'])
endif
driver_test = executable('driver_test', driver_test_src,
  include_directories : root_inc,
  dependencies : [server_driver_dep, gtest_main_dep])
test('driver', driver_test, protocol : 'gtest', timeout : 300, suite : 'tsan')

if with_grpc
  # gRPC's wire protocol, in memory.
  rpc_test_src = files('rpc/anonymous_test.cc', 'rpc/http2_client.cc', 'rpc/http2_connection_test.cc',
    'rpc/http2_floods_test.cc', 'rpc/port_test.cc', 'rpc/upload_queue_test.cc', 'rpc/wire_test.cc')
  if grouped_tests
    rpc_test_src = custom_target('rpc_test_groups', input : rpc_test_src, kwargs : named_groups['rpc'])
  endif
  rpc_test = executable('rpc_test', rpc_test_src,
    include_directories : root_inc, dependencies : [rpc_dep, gtest_main_dep])
  test('rpc', rpc_test, protocol : 'gtest', suite : ['asan', 'tsan'])

  micro_benchmarks += executable('rpc_benchmark', files('rpc/http2_client.cc', 'rpc/rpc_benchmark.cc'),
    build_by_default : false,
    include_directories : root_inc,
    dependencies : [rpc_dep, net_dep, dependency('benchmark')])

  # One program; each test runs the cases of its files in a process of its own (tests/main.cc).
  server_tests = {
    'server' : ['bootstrap_protocol_test.cc', 'config_test.cc', 'ctl_commands_test.cc', 'ctl_options_test.cc',
      'doctor_test.cc', 'etcd_codec_test.cc', 'etcd_program_test.cc', 'health_pages_test.cc',
      'inconsistency_test.cc', 'join_test.cc', 'memory_ceiling_test.cc', 'lapsed_settings_test.cc', 'listener_test.cc', 'log_test.cc',
      'node_test.cc', 'node_transport_test.cc', 'page_renderer_test.cc',
      'peers/directory_test.cc', 'transaction_text_test.cc', 'trouble_test.cc'],
    'recover' : ['recover_test.cc'],
    'etcd files' : ['bolt_test.cc', 'restore_test.cc'],
    'programs' : ['programs_test.cc'],
  }
  server_test_src = []
  foreach name, sources : server_tests
    server_test_src += files(sources)
  endforeach
  if grouped_tests
    server_test_src = custom_target('server_test_groups', input : server_test_src, kwargs : named_groups['server'])
  endif
  server_test = executable('server_test', server_test_src,
    include_directories : root_inc,
    dependencies : [ctl_dep, server_dep, stubs_dep, e2e_dep, gtest_main_dep, rapidcheck_dep])
  foreach name, sources : server_tests
    test(name, server_test, args : sources, protocol : 'gtest', timeout : 300, depends : [lockstepd, lockstepctl])
  endforeach

  peer_stubs_lib = static_library('peer_stubs', peer_grpc_pb, peer_pb[1], include_directories : root_inc,
    dependencies : [grpcpp_dep, unoptimized_dep], override_options : generated_options)
  peers_test = executable('peers_test', files('../../server/tools/bench/certificates.cc', 'peers/transport_test.cc'),
    peer_grpc_pb[1], link_with : peer_stubs_lib,
    include_directories : root_inc, dependencies : [peers_dep, grpcpp_dep, gtest_main_dep])
  test('peers', peers_test, protocol : 'gtest', timeout : 120, suite : ['asan', 'tsan'])

  subdir('bench')
endif
