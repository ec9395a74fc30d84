sim_src += files(
  'lines.cc',
  'proof.cc',
  'teller.cc',
)
