node_base_src = files(
  'address.cc',
  'contact.cc',
  'exit_codes.cc',
  'settings.cc',
  'settings_check.cc',
  'text.cc',
  'version.cc',
)
