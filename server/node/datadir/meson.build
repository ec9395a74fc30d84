node_datadir_src = files(
  'clean_stop.cc',
  'directory.cc',
  'member_directory.cc',
  'member_file.cc',
  'recover.cc',
  'restore.cc',
  'sealed_text.cc',
  'take_over.cc',
)
