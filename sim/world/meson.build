sim_src += files(
  'addresses.cc',
  'backups.cc',
  'liveness.cc',
  'recovery.cc',
  'refused_connections.cc',
  'world.cc',
)
