sim_src += files(
  'draw.cc',
  'edit.cc',
  'membership.cc',
  'scenarios.cc',
  'text.cc',
  'validate.cc',
)
