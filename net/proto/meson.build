# protoc mirrors the folders of the name it is given, so names start at the source root and the
# output goes to the build root. Each target lists its outputs in this folder, where they appear.
proto_root = meson.project_source_root()
proto_build = meson.project_build_root()
protoc_args = ['--proto_path=' + proto_root, '--dependency_out=@DEPFILE@',
  '--cpp_out=' + proto_build]

peer_pb = custom_target('peer_pb', input : 'peer.proto', output : ['peer.pb.cc', 'peer.pb.h'],
  depfile : 'peer.pb.d', command : [protoc, protoc_args, 'net/proto/peer.proto'])

if with_grpc
  grpc_cpp_plugin = find_program('grpc_cpp_plugin')
  grpc_args = ['--grpc_out=' + proto_build,
    '--plugin=protoc-gen-grpc=' + grpc_cpp_plugin.full_path()]

  # For tests, in which gRPC's library stands for a member of an earlier release.
  peer_grpc_pb = custom_target('peer_grpc_pb', input : 'peer.proto',
    output : ['peer.grpc.pb.cc', 'peer.grpc.pb.h'], depfile : 'peer.grpc.pb.d',
    command : [protoc, '--proto_path=' + proto_root, '--dependency_out=@DEPFILE@', grpc_args,
      'net/proto/peer.proto'])
  service_pb = []
  foreach base : ['kv', 'cluster', 'forming']
    # What a client speaks is installed with the library.
    is_public = base != 'forming'
    service_pb += custom_target(base + '_pb', input : base + '.proto',
      output : [base + '.pb.cc', base + '.pb.h', base + '.grpc.pb.cc', base + '.grpc.pb.h'],
      depfile : base + '.pb.d',
      command : [protoc, protoc_args, grpc_args, 'net/proto/' + base + '.proto'],
      install : is_public, install_dir : [false, public_headers / 'net/proto', false, false],
      install_tag : [false, 'devel', false, false])
    if is_public
      install_data(base + '.proto', install_dir : public_headers / 'net/proto', install_tag : 'devel')
    endif
  endforeach

  subdir('etcd')

  # Services that every gRPC server has. The server answers them by itself (server/rpc/), so that protoc
  # writes the messages alone.
  standard_pb = []
  standard_headers = []
  foreach base : ['health', 'reflection_v1', 'reflection_v1alpha']
    standard_pb += custom_target(base + '_pb', input : base + '.proto',
      output : [base + '.pb.cc', base + '.pb.h'], depfile : base + '.pb.d',
      command : [protoc, protoc_args, 'net/proto/' + base + '.proto'])
    standard_headers += standard_pb[-1][1]
  endforeach
endif
