sim_src += files(
  'backups.cc',
  'liveness.cc',
  'recovery.cc',
  'run.cc',
  'saturation.cc',
  'world.cc',
)
