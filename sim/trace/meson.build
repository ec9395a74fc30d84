sim_src += files(
  'describe.cc',
  'event.cc',
  'trace.cc',
  'user_text.cc',
)
