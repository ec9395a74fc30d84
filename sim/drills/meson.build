sim_cold_src += files(
  'backup_drill.cc',
  'clean_stop_drill.cc',
  'corruption_drill.cc',
  'member_directory_drill.cc',
  'offline_drill.cc',
  'recovery_drill.cc',
  'restore_drill.cc',
  'salvage_drill.cc',
  'space_drill.cc',
)
