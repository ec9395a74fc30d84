# The tests that also run under sanitizers, in one program (tests/main.cc). 'driver' needs no gRPC.
shell_tests = {'driver' : ['shell/deferred_wakes_test.cc', 'shell/driver_test.cc', 'shell/write_back_test.cc']}
shell_test_src = files('shell/driver_harness.cc')
shell_test_deps = [server_driver_dep, gtest_main_dep]
if with_grpc
  shell_tests += {
    'peers' : ['shell/peer_transport_test.cc'],
    'rpc' : ['shell/rpc/anonymous_test.cc', 'shell/rpc/http2_connection_test.cc', 'shell/rpc/http2_floods_test.cc',
      'shell/rpc/port_loops_test.cc', 'shell/rpc/port_test.cc', 'shell/rpc/wire_test.cc',
      'node/port/connection_policy_test.cc', 'node/port/http_policy_test.cc'],
  }
  peer_stubs_lib = static_library('peer_stubs', peer_grpc_pb, peer_pb[1], include_directories : root_inc,
    dependencies : [grpcpp_dep, unoptimized_dep], kwargs : generated_code)
  shell_test_src += files('../../server/tools/bench/certificates.cc', 'shell/rpc/http2_client.cc')
  shell_test_deps += [declare_dependency(link_with : peer_stubs_lib, sources : peer_grpc_pb[1]), rpc_dep, grpcpp_dep]
endif
foreach name, sources : shell_tests
  shell_test_src += files(sources)
endforeach
shell_test = executable('shell_test', shell_test_src, include_directories : root_inc, dependencies : shell_test_deps,
  override_options : test_unity)
foreach name, sources : shell_tests
  test(name, shell_test, args : sources, protocol : 'gtest', timeout : {'driver' : 1200, 'peers' : 480, 'rpc' : 120}[name],
    suite : name == 'driver' ? 'tsan' : ['asan', 'tsan'])
endforeach

if with_grpc
  micro_benchmarks += executable('rpc_benchmark', files('shell/rpc/http2_client.cc', 'shell/rpc/rpc_benchmark.cc'),
    build_by_default : false,
    include_directories : root_inc,
    dependencies : [rpc_dep, net_dep, dependency('benchmark')])

  # One program; each test runs the cases of its files in a process of its own (tests/main.cc).
  server_tests = {
    'server' : ['node/bootstrap_protocol_test.cc', 'shell/config_test.cc', 'tools/ctl_commands_test.cc', 'tools/ctl_options_test.cc',
      'tools/doctor_test.cc', 'node/etcd_codec_test.cc', 'shell/etcd_program_test.cc', 'shell/health_pages_test.cc',
      'node/inconsistency_test.cc', 'node/join_test.cc', 'node/memory_ceiling_test.cc', 'shell/ignored_settings_test.cc', 'shell/listener_test.cc', 'shell/log_test.cc',
      'shell/processors_test.cc', 'shell/recent_warnings_test.cc',
      'shell/node_test.cc', 'shell/node_transport_test.cc', 'shell/page_renderer_test.cc',
      'node/peer_directory_test.cc', 'tools/transaction_text_test.cc', 'node/diagnostics_test.cc',
      'node/activity_table_test.cc', 'node/address_matcher_test.cc', 'node/method_table_test.cc', 'node/usage_test.cc'],
    'recover' : ['node/recover_test.cc'],
    'etcd files' : ['node/bolt_test.cc', 'node/restore_test.cc'],
    'bench' : ['tools/bench/comparison_test.cc', 'tools/bench/etcd_benchmark_test.cc', 'tools/bench/histogram_test.cc',
      'tools/bench/load_test.cc', 'tools/bench/options_test.cc', 'tools/bench/workload_test.cc'],
  }
  server_test_src = files('../support/http.cc', '../support/process.cc', 'tools/bench/fake_server.cc')
  foreach name, sources : server_tests
    server_test_src += files(sources)
  endforeach
  server_test = executable('server_test', server_test_src,
    include_directories : root_inc,
    dependencies : [ctl_dep, server_dep, bench_dep, stubs_dep, net_dep, gtest_main_dep, rapidcheck_dep],
    override_options : test_unity)
  foreach name, sources : server_tests
    test(name, server_test, args : sources, protocol : 'gtest', timeout : name == 'bench' ? 480 : 1200,
      depends : [lockstepd, lockstepctl])
  endforeach

  # A program of its own, because it needs the allocator of lockstepd.
  if get_option('b_sanitize') == 'none'
    test('heap comparison', executable('heap_comparison_test', 'shell/heap_comparison_test.cc',
      include_directories : root_inc, dependencies : [server_dep, allocator_dep, gtest_main_dep]),
      protocol : 'gtest', timeout : 480)
  endif
endif
