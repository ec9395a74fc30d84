node_native_src = files(
  'call.cc',
  'cluster_service.cc',
  'kv_service.cc',
  'node_status.cc',
)
