node_auth_src = files(
  'authenticator.cc',
  'password_queue.cc',
  'simple_token.cc',
)
