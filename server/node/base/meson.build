node_base_src = files(
  'address.cc',
  'address_matcher.cc',
  'contact.cc',
  'health_rules.cc',
  'protection.cc',
  'settings.cc',
  'text.cc',
  'version.cc',
)
