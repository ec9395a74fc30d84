sim_cold_src += files(
  'load.cc',
  'load_client.cc',
  'visits.cc',
)
