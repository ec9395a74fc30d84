node_auth_src = files(
  'authenticator.cc',
  'member_token.cc',
  'password_queue.cc',
  'simple_token.cc',
)
