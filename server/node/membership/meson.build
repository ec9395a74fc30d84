node_membership_src = files(
  'address_keeper.cc',
  'bootstrap.cc',
  'bootstrap_protocol.cc',
  'bootstrap_service.cc',
  'claim_monitor.cc',
  'identity.cc',
  'initial_cluster.cc',
  'join.cc',
  'join_client.cc',
  'repair.cc',
  'start.cc',
)
