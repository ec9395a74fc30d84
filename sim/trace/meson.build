sim_src += files(
  'describe.cc',
  'event.cc',
  'trace.cc',
)
