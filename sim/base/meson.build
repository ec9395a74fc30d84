sim_src += files(
  'clock.cc',
  'coroutine.cc',
  'heap.cc',
  'probes.cc',
  'process.cc',
  'scheduler.cc',
)
