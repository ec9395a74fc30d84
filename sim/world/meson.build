sim_src += files(
  'backups.cc',
  'cluster.cc',
  'liveness.cc',
  'recovery.cc',
  'run.cc',
  'world.cc',
)
sim_cold_src += files(
  'fault_notices.cc',
  'procedures/administrator.cc',
  'procedures/anonymous_replay.cc',
  'procedures/lineage.cc',
  'procedures/procedures.cc',
  'procedures/remote_cluster.cc',
  'procedures/standby.cc',
  'procedures/standby_finish.cc',
  'procedures/successor.cc',
  'procedures/volumes.cc',
  'saturation.cc',
  'served_cluster.cc',
)
