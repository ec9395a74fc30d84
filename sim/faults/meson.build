sim_src += files(
  'clients.cc',
  'clocks.cc',
  'disks.cc',
  'drills.cc',
  'faults.cc',
  'nemesis.cc',
  'network.cc',
  'operators.cc',
  'procedures.cc',
  'processes.cc',
  'program.cc',
)
