sim_src += files(
  'actions.cc',
  'api.cc',
  'draw.cc',
  'keys.cc',
  'sessions.cc',
  'store.cc',
  'transactions.cc',
)
