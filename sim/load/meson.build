sim_cold_src += files(
  'exhaustion.cc',
  'load.cc',
  'load_client.cc',
  'visits.cc',
)
