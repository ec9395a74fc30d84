node_rpc_src = files(
  'call.cc',
  'call_policy.cc',
  'health.cc',
)
