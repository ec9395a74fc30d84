# Fuzz targets for the code that parses untrusted input. scripts/fuzz finds failing inputs; the test replays them.
fuzz_src = files('bolt_target.cc', 'fuzz.cc', 'gateway_target.cc', 'grpc_wire_target.cc', 'http2_target.cc', 'kv_targets.cc',
  'peer_client_target.cc', 'peer_messages_target.cc', 'requests_target.cc', 'token_target.cc',
  '../server/shell/rpc/http2_client.cc')
fuzz_dep = [rpc_dep, server_dep, core_dep, net_api_dep, grpcpp_dep]

if get_option('fuzzers')
  executable('fuzz', fuzz_src, include_directories : root_inc, implicit_include_directories : false,
    link_args : '-fsanitize=fuzzer', dependencies : fuzz_dep)
else
  fuzz_test_src = fuzz_src + files('replay_test.cc')
  fuzz_replay_test = executable('fuzz_replay_test', fuzz_test_src,
    cpp_args : '-DLOCKSTEP_SOURCE_ROOT="@0@"'.format(meson.project_source_root()),
    include_directories : root_inc, implicit_include_directories : false,
    dependencies : [fuzz_dep, net_dep, gtest_main_dep], override_options : test_unity)
  test('fuzz replay', fuzz_replay_test, protocol : 'gtest', timeout : 480, suite : 'asan')
endif
