# What needs no gRPC, so that it can run under every sanitizer and without the production build.
net_test = executable('net_test', files('codec_test.cc'),
  include_directories : root_inc,
  dependencies : [net_api_dep, gtest_main_dep, rapidcheck_dep])
test('net', net_test, protocol : 'gtest', timeout : 120)

if with_grpc
  net_threads_test = executable('net_threads_test',
    files('outbox_test.cc'),
    include_directories : root_inc,
    dependencies : [net_threads_dep, gtest_main_dep])
  test('net threads', net_threads_test, protocol : 'gtest', suite : 'tsan', timeout : 120)

  net_test_src = files('client_fallback_test.cc', 'client_session_test.cc', 'client_test.cc', 'keepalive_test.cc',
      'cluster_codec_test.cc', 'fake_kv.cc', 'kv_codec_test.cc', 'name_server.cc',
      'retry_test.cc', 'srv_test.cc', 'status_test.cc', 'tls_test.cc', '../support/process.cc')
  net_grpc_test = executable('net_grpc_test', net_test_src,
    include_directories : root_inc,
    dependencies : [net_dep, stubs_dep, gtest_main_dep, rapidcheck_dep], override_options : test_unity)
  test('net grpc', net_grpc_test, protocol : 'gtest', timeout : 480)
endif
