node_membership_src = files(
  'address_keeper.cc',
  'bootstrap.cc',
  'bootstrap_protocol.cc',
  'discovery.cc',
  'identity.cc',
  'initial_cluster.cc',
  'join.cc',
  'join_client.cc',
  'start.cc',
)
