sim_src += files(
  'clock.cc',
  'probes.cc',
  'scheduler.cc',
)
