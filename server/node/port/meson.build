node_port_src = files(
  'call_policy.cc',
  'connection_policy.cc',
  'connection_timeouts.cc',
  'http_policy.cc',
)
