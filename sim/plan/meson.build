sim_src += files(
  'plan.cc',
)
