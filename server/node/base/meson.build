node_base_src = files('memory_ceiling.cc', 
  'address.cc',
  'contact.cc',
  'health_rules.cc',
  'settings.cc',
  'text.cc',
  'version.cc',
)
