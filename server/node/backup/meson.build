node_backup_src = files('backup_directory.cc', 'backup_scheduler.cc', 'freshness.cc', 'node_snapshot.cc')
