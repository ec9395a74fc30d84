sim_cold_src += files(
  'data_trace.cc',
  'lines.cc',
  'proof.cc',
  'trace_recorder.cc',
  'traced_transport.cc',
)
subdir('html')
