node_runtime_src = files(
  'diagnostics.cc',
  'peer_directory.cc',
)
