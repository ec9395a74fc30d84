sim_src += files(
  'plan.cc',
  'setting_fields.cc',
)
