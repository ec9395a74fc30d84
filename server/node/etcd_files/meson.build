node_etcd_files_src = files(
  'bolt_reader.cc',
  'bolt_writer.cc',
  'changes.cc', 'export.cc',
  'records.cc',
  'restored_wal.cc',
)
