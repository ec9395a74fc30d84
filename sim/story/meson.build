sim_src += files(
  'difference.cc',
  'data_trace.cc',
  'lines.cc',
  'proof.cc',
  'teller.cc',
  'traced_transport.cc',
  'watch_trace.cc',
)
