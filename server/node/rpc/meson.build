node_rpc_src = files(
  'built_memory.cc',
  'call.cc',
  'health.cc',
  'method_row.cc',
  'request_cost.cc',
)
