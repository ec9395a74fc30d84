# Real threads and disks without gRPC: also built with -Dgrpc=false, for ThreadSanitizer.
driver_test_src = files('shell/deferred_wakes_test.cc', 'shell/driver_harness.cc', 'shell/driver_test.cc',
  'node/request_scheduler_test.cc', 'shell/write_back_test.cc')
driver_test = executable('driver_test', driver_test_src,
  include_directories : root_inc,
  dependencies : [server_driver_dep, gtest_main_dep], override_options : test_unity)
test('driver', driver_test, protocol : 'gtest', timeout : 1200, suite : 'tsan')

if with_grpc
  # gRPC's wire protocol, in memory.
  rpc_test_src = files('shell/rpc/anonymous_test.cc', 'shell/rpc/http2_client.cc', 'shell/rpc/http2_connection_test.cc',
    'shell/rpc/http2_floods_test.cc', 'shell/rpc/port_test.cc', 'shell/rpc/upload_queue_test.cc', 'shell/rpc/wire_test.cc')
  rpc_test = executable('rpc_test', rpc_test_src,
    include_directories : root_inc, dependencies : [rpc_dep, gtest_main_dep], override_options : test_unity)
  test('rpc', rpc_test, protocol : 'gtest', suite : ['asan', 'tsan'], timeout : 120)

  micro_benchmarks += executable('rpc_benchmark', files('shell/rpc/http2_client.cc', 'shell/rpc/rpc_benchmark.cc'),
    build_by_default : false,
    include_directories : root_inc,
    dependencies : [rpc_dep, net_dep, dependency('benchmark')])

  # One program; each test runs the cases of its files in a process of its own (tests/main.cc).
  server_tests = {
    'server' : ['node/bootstrap_protocol_test.cc', 'shell/config_test.cc', 'tools/ctl_commands_test.cc', 'tools/ctl_options_test.cc',
      'tools/doctor_test.cc', 'node/etcd_codec_test.cc', 'shell/etcd_program_test.cc', 'shell/health_pages_test.cc',
      'node/inconsistency_test.cc', 'node/join_test.cc', 'node/memory_ceiling_test.cc', 'shell/ignored_settings_test.cc', 'shell/listener_test.cc', 'shell/log_test.cc',
      'shell/recent_warnings_test.cc',
      'shell/node_test.cc', 'shell/node_transport_test.cc', 'shell/page_renderer_test.cc',
      'node/peer_directory_test.cc', 'tools/transaction_text_test.cc', 'node/diagnostics_test.cc',
      'node/activity_table_test.cc', 'node/address_matcher_test.cc', 'node/usage_test.cc'],
    'recover' : ['node/recover_test.cc'],
    'etcd files' : ['node/bolt_test.cc', 'node/restore_test.cc'],
  }
  server_test_src = files('../support/http.cc', '../support/process.cc')
  foreach name, sources : server_tests
    server_test_src += files(sources)
  endforeach
  server_test = executable('server_test', server_test_src,
    include_directories : root_inc,
    dependencies : [ctl_dep, server_dep, stubs_dep, net_dep, gtest_main_dep, rapidcheck_dep],
    override_options : test_unity)
  foreach name, sources : server_tests
    test(name, server_test, args : sources, protocol : 'gtest', timeout : 1200, depends : [lockstepd, lockstepctl])
  endforeach

  peer_stubs_lib = static_library('peer_stubs', peer_grpc_pb, peer_pb[1], include_directories : root_inc,
    dependencies : [grpcpp_dep, unoptimized_dep], kwargs : generated_code)
  peers_test = executable('peers_test', files('../../server/tools/bench/certificates.cc', 'shell/peer_transport_test.cc'),
    peer_grpc_pb[1], link_with : peer_stubs_lib,
    include_directories : root_inc, dependencies : [rpc_dep, grpcpp_dep, gtest_main_dep], override_options : test_unity)
  test('peers', peers_test, protocol : 'gtest', timeout : 480, suite : ['asan', 'tsan'])

  subdir('tools/bench')
endif
