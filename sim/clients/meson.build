sim_src += files(
  'client.cc',
  'client_transport.cc',
  'member_client.cc',
  'operator.cc',
  'watchers.cc',
)
