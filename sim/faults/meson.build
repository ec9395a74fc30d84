sim_src += files(
  'clients.cc',
  'clocks.cc',
  'disks.cc',
  'drills.cc',
  'faults.cc',
  'lasting.cc',
  'nemesis.cc',
  'network.cc',
  'operators.cc',
  'processes.cc',
  'reverts.cc',
  'triggers.cc',
)
