sim_src += files(
  'draw.cc',
  'edit.cc',
  'scenarios.cc',
  'text.cc',
  'validate.cc',
)
