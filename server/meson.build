version_arg = '-DLOCKSTEP_VERSION="@0@"'.format(meson.project_version())

subdir('tools/ctl/import')
subdir('tools/ctl/doctor')
subdir('node')

if with_grpc and not is_subproject
  # What the simulator's library and the node's have in common, beside the client (docs/develop/library.md).
  common_lib = static_library('lockstep-common', install : true,
    link_whole : [storage_lib, node_services_lib, node_base_lib, node_procedures_lib])
  common_system_deps = [sqlite_dep, deflate_dep, zstd_dep, absl_dep]
endif
if 'node' not in libraries
  subdir_done()
endif

subdir('shell')
if not with_grpc
  subdir_done()
endif
subdir('tools/ctl')

node_main_deps = [server_dep, ctl_dep]
node_main_lib = static_library('node_main', files('tools/node/node_main.cc'), dependencies : node_main_deps,
  kwargs : cold)
node_main_dep = declare_dependency(link_with : node_main_lib, dependencies : node_main_deps)
meson.override_dependency('lockstep-node', node_main_dep)
if is_subproject
  subdir_done()
endif

install_headers('node_main.h', subdir : 'lockstep/server')
node_lib = static_library('lockstep-node', install : true,
  link_whole : [rpc_lib, http_lib, os_lib, node_main_lib, server_lib, ctl_lib, settings_lib])
pkgconfig.generate(name : 'lockstep-node', filebase : 'lockstep-node', subdirs : 'lockstep',
  description : 'a Lockstep node with a state machine of your own',
  libraries : ['-L${libdir}', '-llockstep-node', '-llockstep-common', '-lwslay'] + common_system_deps + rpc_system_deps
    + server_system_deps,
  requires : 'lockstep')

subdir('tools/bench')

# Sanitizers bring their own allocator.
allocator_dep = get_option('b_sanitize') == 'none' ? dependency('jemalloc') : []
lockstepd = executable('lockstepd', files('shell/daemon/main.cc'),
  link_whole : request_path_libs + [rpc_lib, http_lib],
  dependencies : [server_dep, allocator_dep], install : true,
  install_tag : 'server')
lockstepctl = executable('lockstepctl', files('tools/ctl/main.cc'), dependencies : ctl_dep, kwargs : cold,
  install : true, install_tag : 'tools')
# Under the name of etcd, where it is in nobody's way.
install_symlink('etcd', pointing_to : '../../bin/lockstepd', install_dir : 'lib/lockstep',
  install_tag : 'server')
install_data('packaging/lockstepd.service', install_dir : 'lib/systemd/system',
  install_tag : 'server')
install_data('packaging/monitoring/alerts.yml', 'packaging/monitoring/dashboard.json',
  install_dir : get_option('datadir') / 'lockstep/monitoring', install_tag : 'server')
install_data('packaging/node.toml', install_dir : get_option('sysconfdir') / 'lockstep',
  install_tag : 'server')

lockstep_bench = executable('lockstep-bench', link_whole : [bench_load_lib, rpc_lib, bench_main_lib],
  dependencies : bench_dep, install : true, install_tag : 'tools')
