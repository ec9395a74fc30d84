sim_src += files(
  'first_release.cc',
  'lone_node.cc',
  'network.cc',
  'node.cc',
  'node_probes.cc',
  'node_storage.cc',
  'transport_codec.cc',
)
