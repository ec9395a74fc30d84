sim_src += files(
  'identity.cc',
  'member.cc',
  'scope.cc',
  'search.cc',
  'space.cc',
  'world.cc',
)
