sim_src += files(
  'backups.cc',
  'liveness.cc',
  'recovery.cc',
  'world.cc',
)
