# server/packaging/portable.py puts the same files into the archive and the wheel. A core-only build cannot serve.
if with_grpc
  install_data('python/pytest_lockstep.py', install_dir : get_option('datadir') / 'lockstep/python',
    install_tag : 'tools')
  install_data('go/go.mod', 'go/child.go', 'go/locksteptest.go',
    install_dir : get_option('datadir') / 'lockstep/go', install_tag : 'tools')
endif
