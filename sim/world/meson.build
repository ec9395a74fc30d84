sim_src += files(
  'addresses.cc',
  'backups.cc',
  'catching_up.cc',
  'liveness.cc',
  'pace.cc',
  'refused_connections.cc',
  'service.cc',
  'world.cc',
)
