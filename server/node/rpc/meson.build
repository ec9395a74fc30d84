node_rpc_src = files(
  'call.cc',
  'health.cc',
)
