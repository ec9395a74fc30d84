sim_cold_src += files(
  'administration.cc',
  'contests.cc',
  'crowd.cc',
  'crowds.cc',
  'exhaustion.cc',
  'load.cc',
  'load_client.cc',
  'visits.cc',
)
