sim_src += files(
  'first_release.cc',
  'lone_node.cc',
  'network.cc',
  'node.cc',
  'node_probes.cc',
  'node_services.cc',
  'node_storage.cc',
  'rpc_network.cc',
  'rpc_port.cc',
  'transport_codec.cc',
)
