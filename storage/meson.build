storage_src = files('batch_file.cc', 'block_format.cc', 'checksum.cc', 'compression.cc', 'free_space.cc',
  'database_file.cc', 'identity.cc',
  'joined_delta.cc', 'log_batch.cc', 'log_format_2.cc', 'log_link.cc', 'log_store.cc',
  'log_tables.cc', 'node_store.cc',
  'raw_file.cc', 'recovery.cc', 'salvage.cc', 'sqlite.cc', 'standard_files.cc', 'state_jobs.cc',
  'state_blocks.cc', 'state_format_3.cc', 'state_format_6.cc', 'snapshot_part.cc', 'state_rows.cc', 'value_reader.cc',
  'state_lift.cc', 'state_reader.cc',
  'state_store.cc', 'state_tables.cc', 'state_view.cc', 'store_disk.cc', 'wal_check.cc')

if grouped and not get_option('mutants')
  storage_src = custom_target('storage_groups', input : storage_src, kwargs : in_groups)
endif
storage_lib = static_library('storage', storage_src,
  include_directories : root_inc,
  dependencies : [core_dep, sqlite_dep, deflate_dep, zstd_dep])
storage_dep = declare_dependency(link_with : storage_lib, include_directories : root_inc,
  dependencies : [core_dep, sqlite_dep, deflate_dep, zstd_dep])
