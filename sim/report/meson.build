sim_src += files(
  'data_trace.cc',
  'difference.cc',
  'lines.cc',
  'proof.cc',
  'teller.cc',
  'traced_transport.cc',
)
subdir('html')
