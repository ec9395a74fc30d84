storage_src = files('log/batch_file.cc', 'state/block_format.cc', 'file/checksum.cc', 'sqlite/free_space.cc',
  'sqlite/database_file.cc', 'identity.cc',
  'state/merged_delta.cc', 'log/log_batch.cc', 'migrate/log_format_2.cc', 'log/log_link.cc', 'log/log_store.cc',
  'log/log_tables.cc', 'log/spill_store.cc', 'node_store.cc',
  'file/raw_file.cc', 'recovery.cc', 'salvage.cc', 'sqlite/sqlite.cc', 'file/standard_files.cc', 'state/state_jobs.cc',
  'state/state_blocks.cc', 'migrate/state_format_3.cc', 'migrate/state_format_6.cc', 'snapshot/chunk_compression.cc', 'state/state_rows.cc', 'state/value_reader.cc',
  'state/value_file.cc', 'state/value_file_set.cc', 'migrate/state_migration.cc', 'snapshot/state_reader.cc',
  'state/scrubber.cc', 'state/state_store.cc', 'state/state_tables.cc', 'snapshot/state_view.cc', 'store_disk.cc', 'sqlite/wal_check.cc',
  'sqlite/page_eraser.cc', 'snapshot/snapshot_space.cc')

storage_lib = static_library('storage', storage_src,
  include_directories : root_inc,
  dependencies : [core_dep, sqlite_dep, deflate_dep], override_options : mutated_unity)
storage_dep = declare_dependency(link_with : storage_lib, include_directories : root_inc,
  dependencies : [core_dep, sqlite_dep, deflate_dep])
