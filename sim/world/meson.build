sim_src += files(
  'backups.cc',
  'liveness.cc',
  'recovery.cc',
  'refused_connections.cc',
  'rest.cc',
  'world.cc',
)
