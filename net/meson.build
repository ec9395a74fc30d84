public_headers = get_option('includedir') / 'lockstep'
subdir('proto')

# Without this, <error.h> and <status.h> of the system would be looked for among our headers first.
own = {'implicit_include_directories' : false, 'include_directories' : root_inc}

# What protoc wrote is not ours to warn of.
generated_options = ['unity=off', 'warning_level=0', 'werror=false']

peer_proto_lib = static_library('net_peer_proto', peer_pb, include_directories : root_inc,
  dependencies : [protobuf_lite_dep], override_options : generated_options)

# Protobuf <-> core for what peers say, without gRPC: the simulator speaks through it too.
net_codec_lib = static_library('net_codec', files('codec.cc'), peer_pb[1], kwargs : own,
  dependencies : [core_dep, protobuf_lite_dep, absl_dep])
net_codec_dep = declare_dependency(link_with : [net_codec_lib, peer_proto_lib],
  include_directories : root_inc, sources : [peer_pb[1]],
  dependencies : [core_dep, protobuf_lite_dep, absl_dep])

if with_grpc
  grpcpp_dep = dependency('grpc++')
  cares_dep = dependency('libcares')
  openssl_dep = dependency('openssl')

  service_headers = []
  service_sources = []
  foreach generated : service_pb
    service_sources += [generated[0], generated[2]]
    service_headers += [generated[1], generated[3]]
  endforeach
  if grouped
    service_pb = [custom_target('service_groups', kwargs : few_in_groups, input : service_sources),
      service_headers]
  endif
  net_proto_lib = static_library('net_proto', service_pb, peer_pb[1],
    include_directories : root_inc, dependencies : [grpcpp_dep, protobuf_dep],
    override_options : generated_options)

  # For who serves etcd's API, and for who asks it.
  etcd_proto_lib = static_library('net_etcd_proto', etcd_pb, include_directories : root_inc,
    dependencies : protobuf_dep, override_options : generated_options)
  etcd_proto_dep = declare_dependency(link_with : etcd_proto_lib, sources : etcd_headers,
    dependencies : protobuf_dep)

  # The part of the library without gRPC, so that ThreadSanitizer can see all of it.
  net_threads_lib = static_library('net_threads', files('client_session.cc', 'introduction.cc', 'outbox.cc'), kwargs : own,
    dependencies : [core_dep, threads_dep])
  net_threads_dep = declare_dependency(link_with : net_threads_lib, dependencies : [core_dep, threads_dep])

  net_src = files('client.cc', 'client_impl.cc', 'cluster_codec.cc', 'endpoints.cc', 'error.cc',
    'kv_codec.cc', 'retry.cc', 'srv.cc', 'status.cc', 'tls.cc')
  if grouped
    net_src = custom_target('net_groups', input : net_src, kwargs : in_groups)
  endif
  net_lib = static_library('net', net_src, service_headers, kwargs : own,
    dependencies : [net_codec_dep, net_threads_dep, grpcpp_dep, protobuf_dep, cares_dep, openssl_dep, absl_dep])
  net_dep = declare_dependency(link_with : [net_lib, net_proto_lib], sources : service_headers,
    dependencies : [net_codec_dep, net_threads_dep, grpcpp_dep, protobuf_dep, cares_dep, openssl_dep, absl_dep])

  # For programs elsewhere (docs/api.md): all of it in one archive.
  client_lib = static_library('lockstep', install : true,
    link_whole : [net_lib, net_proto_lib, net_threads_lib, net_codec_lib, peer_proto_lib, core_lib, core_proto_lib])
  import('pkgconfig').generate(name : 'lockstep', filebase : 'lockstep', subdirs : 'lockstep',
    description : 'client of a replicated, linearizable key-value store',
    libraries : [client_lib, grpcpp_dep, protobuf_dep, cares_dep, openssl_dep, absl_dep])
endif
