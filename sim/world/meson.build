sim_src += files(
  'backups.cc',
  'liveness.cc',
  'recovery.cc',
  'run.cc',
  'world.cc',
)
sim_cold_src += files('saturation.cc')
