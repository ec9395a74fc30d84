# etcd's API, which the server speaks too: its messages (server/shell/rpc/ has the services).
etcd_pb = []
etcd_headers = []
foreach base : ['kv', 'auth', 'rpc', 'lock', 'election', 'lease']
  messages = custom_target('etcd_' + base + '_pb', input : base + '.proto',
    output : [base + '.pb.cc', base + '.pb.h'], depfile : base + '.pb.d',
    command : [protoc, protoc_args, 'net/proto/etcd/' + base + '.proto'])
  etcd_pb += messages
  etcd_headers += messages[1]
endforeach

if not with_grpc
  subdir_done()
endif

# Its services as a client calls them.
etcd_stubs_pb = []
etcd_stubs_headers = []
foreach base : ['rpc', 'lock', 'election']
  stubs = custom_target('etcd_' + base + '_grpc_pb', input : base + '.proto',
    output : [base + '.grpc.pb.cc', base + '.grpc.pb.h'], depfile : base + '.grpc.pb.d',
    command : [protoc, '--proto_path=' + proto_root, '--dependency_out=@DEPFILE@', grpc_args,
      'net/proto/etcd/' + base + '.proto'])
  etcd_stubs_pb += stubs
  etcd_stubs_headers += stubs[1]
endforeach
