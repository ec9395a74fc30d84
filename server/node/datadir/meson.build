node_datadir_src = files(
  'markers.cc',
  'directory.cc',
  'join_record.cc',
  'member_directory.cc',
  'member_file.cc',
  'member_link.cc',
  'node_files.cc',
  'recover.cc',
  'restore.cc',
  'sealed_text.cc',
  'wal_directory.cc',
)
