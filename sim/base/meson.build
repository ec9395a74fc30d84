sim_src += files(
  'clock.cc',
  'coroutine.cc',
  'probes.cc',
  'process.cc',
  'scheduler.cc',
)
