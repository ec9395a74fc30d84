sim_src += files(
  'format/edit.cc',
  'format/recording.cc',
  'format/reference_page.cc',
  'format/text.cc',
  'generate/application.cc',
  'generate/draw.cc',
  'generate/membership.cc',
  'generate/operations.cc',
  'generate/program.cc',
  'generate/scenarios.cc',
  'plan.cc',
  'setting_fields.cc',
)
