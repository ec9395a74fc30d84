sim_src += files(
  'kv_scripts.cc',
  'lease_scripts.cc',
  'lock_scripts.cc',
  'maintenance_scripts.cc',
  'user.cc',
  'users.cc',
  'watch_scripts.cc',
)
