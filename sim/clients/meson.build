sim_src += files(
  'client.cc',
  'client_transport.cc',
  'operator.cc',
  'recovery_drill.cc',
  'watchers.cc',
)
