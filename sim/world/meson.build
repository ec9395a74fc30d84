sim_src += files(
  'backups.cc',
  'liveness.cc',
  'recovery.cc',
  'run.cc',
  'world.cc',
)
