sim_src += files(
  'import_script.cc',
  'kv_scripts.cc',
  'lease_scripts.cc',
  'library_client.cc',
  'library_kv_scripts.cc',
  'library_lock_scripts.cc',
  'lock_scripts.cc',
  'maintenance_scripts.cc',
  'namespace_transport.cc',
  'user.cc',
  'users.cc',
  'watch_scripts.cc',
)
