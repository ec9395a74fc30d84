sim_src += files(
  'driver.cc',
  'first_release.cc',
  'machine.cc',
  'network.cc',
  'node.cc',
  'node_services.cc',
  'node_start.cc',
  'peer_links.cc',
  'rpc_network.cc',
  'rpc_port.cc',
  'server_settings.cc',
  'transport_codec.cc',
)
