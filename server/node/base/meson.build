node_base_src = files(
  'address.cc',
  'contact.cc',
  'settings.cc',
  'text.cc',
  'version.cc',
)
