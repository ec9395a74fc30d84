node_datadir_src = files(
  'clean_stop.cc',
  'directory.cc',
  'divergence.cc',
  'join_record.cc',
  'member_directory.cc',
  'member_file.cc',
  'node_files.cc',
  'recover.cc',
  'restore.cc',
  'sealed_text.cc',
  'etcd_import.cc',
  'wal_directory.cc',
)
