sim_src += files(
  'backup_drill.cc',
  'clean_stop_drill.cc',
  'corruption_drill.cc',
  'drill_machine.cc',
  'etcd_restore.cc',
  'member_directory_drill.cc',
  'recovery_drill.cc',
  'restore_drill.cc',
)
