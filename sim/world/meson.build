sim_src += files(
  'addresses.cc',
  'backups.cc',
  'liveness.cc',
  'pace.cc',
  'recovery.cc',
  'refused_connections.cc',
  'world.cc',
)
