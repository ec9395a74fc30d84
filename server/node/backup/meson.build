node_backup_src = files('backup_directory.cc', 'backup_scheduler.cc', 'node_snapshot.cc')
