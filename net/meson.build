public_headers = get_option('includedir') / 'lockstep'
subdir('proto')

# Without this, <error.h> and <status.h> of the system would be looked for among our headers first.
own = {'implicit_include_directories' : false, 'include_directories' : root_inc}

peer_proto_lib = static_library('net_peer_proto', peer_pb, include_directories : root_inc,
  dependencies : [protobuf_lite_dep], kwargs : generated_code)

# The messages of both client APIs. Nodes serve them, also in the simulator.
admin_proto_lib = static_library('net_admin_proto', admin_pb, service_headers, peer_pb[1],
  include_directories : root_inc, dependencies : protobuf_dep,
  cpp_args : no_line_tables + cold.get('cpp_args', []), override_options : cold['override_options'] + no_warnings)
net_proto_lib = static_library('net_proto', service_pb, service_headers, peer_pb[1],
  objects : admin_proto_lib.extract_all_objects(recursive : false),
  include_directories : root_inc, dependencies : protobuf_dep, kwargs : generated_code)
etcd_proto_lib = static_library('net_etcd_proto', etcd_pb, etcd_headers, include_directories : root_inc,
  dependencies : protobuf_dep, kwargs : generated_group)
etcd_proto_dep = declare_dependency(link_with : etcd_proto_lib, sources : etcd_headers,
  dependencies : protobuf_dep)

# The deterministic part, which the simulator runs too: the codecs of peer and client messages, and the client's logic.
net_api_src = files(
  'cluster_codec.cc',
  'codec.cc',
  'error.cc',
  'introduction.cc',
  'kv_codec.cc',
  'status.cc',
  'client/auth_api.cc', 'client/caller.cc',
  'client/client.cc',
  'client/election.cc',
  'client/etcd_api.cc',
  'client/lease_keeper.cc',
  'client/lock.cc',
  'client/retry.cc',
  'client/session.cc',
  'client/session_writer.cc',
  'client/watcher.cc',
)
net_api_deps = [core_dep, etcd_proto_dep, protobuf_dep, absl_dep]
net_api_lib = static_library('net_api', net_api_src, service_headers, peer_pb[1], kwargs : own,
  dependencies : net_api_deps, override_options : unity)
net_api_dep = declare_dependency(link_with : [net_api_lib, net_proto_lib, peer_proto_lib],
  sources : [service_headers, peer_pb[1]], dependencies : net_api_deps)

# net/shell is all that is not deterministic. Its threads need no gRPC, so that ThreadSanitizer can see all of them.
net_threads_lib = static_library('net_threads', files('shell/outbox.cc', 'shell/system_environment.cc'),
  kwargs : own, dependencies : [core_dep, threads_dep], override_options : unity)
net_threads_dep = declare_dependency(link_with : net_threads_lib, dependencies : [core_dep, threads_dep])

if with_grpc
  grpcpp_dep = dependency('grpc++')
  cares_dep = dependency('libcares')
  openssl_dep = dependency('openssl')

  net_src = files('shell/grpc_transport.cc', 'shell/tls.cc')
  net_deps = [net_api_dep, net_threads_dep, grpcpp_dep, cares_dep, openssl_dep]
  # In no group, so that lockstep-sim can link it without gRPC.
  srv_lib = static_library('net_srv', 'shell/srv.cc', kwargs : own, dependencies : [core_dep, absl_dep, cares_dep])
  net_lib = static_library('net', net_src, kwargs : own, dependencies : net_deps, override_options : unity,
    objects : srv_lib.extract_all_objects(recursive : false))
  net_dep = declare_dependency(link_with : net_lib, dependencies : net_deps)

  # Generated services, for tests that speak gRPC by themselves.
  stubs_deps = [net_api_dep, etcd_proto_dep, grpcpp_dep]
  stubs_lib = static_library('stubs', stubs_pb, stubs_headers, etcd_stubs_pb, build_by_default : false,
    dependencies : stubs_deps, cpp_args : no_line_tables,
    override_options : test_unity + ['optimization=0'] + no_warnings)
  stubs_dep = declare_dependency(link_with : stubs_lib, sources : [stubs_headers, etcd_stubs_pb[1]],
    dependencies : stubs_deps)

  # For programs elsewhere (docs/develop/api.md): all of it in one archive.
  client_lib = static_library('lockstep', install : true,
    link_whole : [net_lib, net_api_lib, net_proto_lib, etcd_proto_lib, net_threads_lib, peer_proto_lib,
      core_lib, core_proto_lib])
  pkgconfig.generate(name : 'lockstep', filebase : 'lockstep', subdirs : 'lockstep',
    description : 'client of a replicated, linearizable key-value store',
    libraries : [client_lib, grpcpp_dep, protobuf_dep, cares_dep, openssl_dep, absl_dep, zstd_dep])
endif
