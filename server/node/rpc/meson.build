node_rpc_src = files(
  'call.cc',
  'health.cc',
  'method_row.cc',
  'request_cost.cc',
)
