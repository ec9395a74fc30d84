# gRPC without its library: a port for all clients, and a client for peers and for benchmarks.
nghttp2_dep = dependency('libnghttp2')
zlib_dep = dependency('zlib')
# Debian has it in all supported releases; the library's version does not tell.
rpc_args = []
if cpp.has_function('nghttp2_option_set_stream_reset_rate_limit', dependencies : nghttp2_dep)
  rpc_args += '-DLOCKSTEP_NGHTTP2_LIMITS_RESETS'
endif
rpc_src = files('../address.cc', '../listener.cc', 'call.cc', 'certificate.cc', 'client_connection.cc', 'frame_filter.cc', 'health.cc',
  'http2_connection.cc', 'http2_response.cc', 'port.cc', 'reflection.cc',
  'relay.cc', 'san_verifier.cc', 'socket.cc', 'tls.cc', 'wire.cc')
if grouped
  rpc_src = custom_target('rpc_groups', input : rpc_src, kwargs : few_in_groups)
endif
rpc_lib = static_library('rpc', rpc_src, standard_pb,
  cpp_args : rpc_args, include_directories : root_inc, implicit_include_directories : false,
  dependencies : [core_dep, absl_dep, protobuf_dep, nghttp2_dep, openssl_dep, zlib_dep,
    threads_dep])
rpc_dep = declare_dependency(link_with : rpc_lib, sources : standard_headers,
  dependencies : [core_dep, absl_dep, protobuf_dep, nghttp2_dep, openssl_dep, zlib_dep, threads_dep])
