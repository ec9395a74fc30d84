node_native_src = files(
  'cluster_service.cc',
  'inspect_service.cc',
  'kv_service.cc',
  'limits_service.cc',
)
