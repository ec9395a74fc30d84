node_membership_src = files(
  'address_keeper.cc',
  'bootstrap.cc',
  'bootstrap_protocol.cc',
  'discovery.cc',
  'force_new_cluster.cc',
  'identity.cc',
  'initial_cluster.cc',
  'join.cc',
  'join_client.cc',
  'start.cc',
)
