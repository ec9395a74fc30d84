version_arg = '-DLOCKSTEP_VERSION="@0@"'.format(meson.project_version())

subdir('node')
subdir('shell')
subdir('tools/ctl/import')

if with_grpc
  subdir('tools/ctl')
  subdir('tools/bench')

  # Sanitizers bring their own allocator.
  allocator_dep = get_option('b_sanitize') == 'none' ? dependency('jemalloc') : []
  lockstepd = executable('lockstepd', files('shell/daemon/main.cc'),
    dependencies : [server_dep, allocator_dep], install : true,
    install_tag : 'server')
  lockstepctl = executable('lockstepctl', files('tools/ctl/main.cc'), dependencies : ctl_dep,
    install : true, install_tag : 'tools')
  # Under the name of etcd, where it is in nobody's way.
  install_symlink('etcd', pointing_to : '../../bin/lockstepd', install_dir : 'lib/lockstep',
    install_tag : 'server')
  install_data('packaging/lockstepd.service', install_dir : 'lib/systemd/system',
    install_tag : 'server')
  install_data('packaging/node.toml', install_dir : get_option('sysconfdir') / 'lockstep',
    install_tag : 'server')

  lockstep_bench = executable('lockstep-bench', files('tools/bench/main.cc'), dependencies : bench_dep,
    install : true, install_tag : 'tools')
endif
