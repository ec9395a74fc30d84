sim_src += files(
  'difference.cc',
  'lines.cc',
  'proof.cc',
  'teller.cc',
)
