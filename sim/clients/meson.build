sim_src += files(
  'client.cc',
  'member_client.cc',
  'operator.cc',
)
