sim_src += files(
  'backup_drill.cc',
  'clean_stop_drill.cc',
  'corruption_drill.cc',
  'deployed_node.cc',
  'deployment.cc',
  'drill_machine.cc',
  'etcd_restore.cc',
  'member_directory_drill.cc',
  'recovery_drill.cc',
  'replay_drill.cc',
  'restore_drill.cc',
  'volume_drill.cc',
)
