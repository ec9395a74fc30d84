node_runtime_src = files(
  'activity_table.cc',
  'defragmenter.cc',
  'diagnostics.cc',
  'dispatcher.cc',
  'health_monitor.cc',
  'peer_directory.cc',
  'replica_loop.cc',
  'request_scheduler.cc',
  'request_trace.cc',
  'shutdown.cc',
  'sync_times.cc',
  'unary_call.cc',
)
