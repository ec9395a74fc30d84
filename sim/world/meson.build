sim_src += files(
  'catching_up.cc',
  'liveness.cc',
  'pace.cc',
  'service.cc',
  'world.cc',
)
