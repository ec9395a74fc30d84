sim_src += files(
  'application.cc',
  'draw.cc',
  'edit.cc',
  'membership.cc',
  'reference_page.cc',
  'scenarios.cc',
  'text.cc',
  'validate.cc',
)
