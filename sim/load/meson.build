sim_cold_src += files(
  'administration.cc',
  'contests.cc',
  'exhaustion.cc',
  'load.cc',
  'load_client.cc',
  'visits.cc',
)
