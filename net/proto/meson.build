# protoc mirrors the folders of the name it is given, so names start at the source root and the
# output goes to the build root. Each target lists its outputs in this folder, where they appear.
proto_root = meson.project_source_root()
proto_build = meson.project_build_root()
protoc_args = ['--proto_path=' + proto_root, '--dependency_out=@DEPFILE@',
  '--cpp_out=' + proto_build]

# protoc gives two arrays the same private names in each file. With a suffix for them, files can share a unit.
sed = generator(find_program('sed'), output : '@PLAINNAME@', capture : true,
  arguments : ['-E', '@EXTRA_ARGS@', '@INPUT@'])
add_suffix = 's/ schemas| file_default_instances/&_@0@/g'

peer_pb = custom_target('peer_pb', input : 'peer.proto', output : ['peer.pb.cc', 'peer.pb.h'],
  depfile : 'peer.pb.d', command : [protoc, protoc_args, 'net/proto/peer.proto'])

# The messages of the services, which need no gRPC. What a client speaks is installed with the library.
service_pb = []
admin_pb = []
service_headers = []
foreach base : ['kv', 'cluster', 'inspect', 'limits', 'standby', 'forming', 'health']
  is_public = with_grpc and base in ['kv', 'cluster', 'inspect', 'limits', 'standby']
  messages = custom_target(base + '_pb', input : base + '.proto', output : [base + '.pb.cc', base + '.pb.h'],
    depfile : base + '.pb.d', command : [protoc, protoc_args, 'net/proto/' + base + '.proto'],
    install : is_public, install_dir : [false, public_headers / 'net/proto'], install_tag : [false, 'devel'])
  # `health` is in no group, because an application may link a copy of its own.
  if base in ['kv', 'health']
    service_pb += messages[0]
  else
    admin_pb += sed.process(messages[0], extra_args : add_suffix.format(base))
  endif
  service_headers += messages[1]
  if is_public
    install_data(base + '.proto', install_dir : public_headers / 'net/proto', install_tag : 'devel')
  endif
endforeach

if with_grpc
  grpc_cpp_plugin = find_program('grpc_cpp_plugin')
  grpc_args = ['--grpc_out=' + proto_build,
    '--plugin=protoc-gen-grpc=' + grpc_cpp_plugin.full_path()]

  # For tests, in which gRPC's library stands for a member of an earlier release.
  peer_grpc_pb = custom_target('peer_grpc_pb', input : 'peer.proto',
    output : ['peer.grpc.pb.cc', 'peer.grpc.pb.h'], depfile : 'peer.grpc.pb.d',
    command : [protoc, '--proto_path=' + proto_root, '--dependency_out=@DEPFILE@', grpc_args,
      'net/proto/peer.proto'])
  stubs_pb = []
  stubs_headers = []
  foreach base : ['kv', 'cluster']
    stubs = custom_target(base + '_grpc_pb', input : base + '.proto',
      output : [base + '.grpc.pb.cc', base + '.grpc.pb.h'], depfile : base + '.grpc.pb.d',
      command : [protoc, '--proto_path=' + proto_root, '--dependency_out=@DEPFILE@', grpc_args,
        'net/proto/' + base + '.proto'])
    stubs_pb += stubs[0]
    stubs_headers += stubs[1]
  endforeach

  # The server answers reflection by itself (server/shell/rpc/), so that protoc writes the messages alone.
  reflection_pb = []
  reflection_headers = []
  foreach base : ['reflection_v1', 'reflection_v1alpha']
    messages = custom_target(base + '_pb', input : base + '.proto',
      output : [base + '.pb.cc', base + '.pb.h'], depfile : base + '.pb.d',
      command : [protoc, protoc_args, 'net/proto/' + base + '.proto'])
    reflection_pb += sed.process(messages[0], extra_args : add_suffix.format(base))
    reflection_headers += messages[1]
  endforeach
endif

subdir('etcd')
