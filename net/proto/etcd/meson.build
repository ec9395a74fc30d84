# etcd's API, which the server speaks too: its messages (server/shell/rpc/ has the services).
etcd_pb = []
etcd_headers = []
foreach base : ['kv', 'auth', 'rpc', 'lock', 'election', 'lease']
  is_public = with_grpc and base in ['kv', 'auth', 'rpc']
  messages = custom_target('etcd_' + base + '_pb', input : base + '.proto',
    output : [base + '.pb.cc', base + '.pb.h'], depfile : base + '.pb.d',
    command : [protoc, protoc_args, 'net/proto/etcd/' + base + '.proto'],
    install : is_public, install_dir : [false, public_headers / 'net/proto/etcd'], install_tag : [false, 'devel'])
  if is_public
    install_data(base + '.proto', install_dir : public_headers / 'net/proto/etcd', install_tag : 'devel')
  endif
  etcd_pb += sed.process(messages[0], extra_args : add_suffix.format(base))
  etcd_headers += messages[1]
endforeach

if not with_grpc
  subdir_done()
endif

# For tests.
etcd_stubs_pb = custom_target('etcd_rpc_grpc_pb', input : 'rpc.proto',
  output : ['rpc.grpc.pb.cc', 'rpc.grpc.pb.h'], depfile : 'rpc.grpc.pb.d',
  command : [protoc, '--proto_path=' + proto_root, '--dependency_out=@DEPFILE@', grpc_args,
    'net/proto/etcd/rpc.proto'])
