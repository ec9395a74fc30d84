node_membership_src = files(
  'address_keeper.cc',
  'form.cc',
  'forming.cc',
  'forming_service.cc',
  'join.cc',
  'join_client.cc',
  'place.cc',
  'repair.cc',
  'start.cc',
)
