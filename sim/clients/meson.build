sim_src += files(
  'client.cc',
  'client_transport.cc',
  'operator.cc',
  'watchers.cc',
)
