# The deterministic part of a node, which lockstepd and the simulator both run. It builds without gRPC.
foreach layer : ['base', 'rpc', 'port', 'etcd_files', 'inspect', 'datadir', 'runtime', 'auth', 'standby', 'backup',
    'native', 'etcd', 'membership', 'assembly']
  subdir(layer)
endforeach

node_deps = [core_dep, storage_dep, net_api_dep, etcd_proto_dep, absl_dep, dependency('libcrypto'),
  dependency('nlohmann_json')]

# What the tools share with a node.
node_base_lib_src = node_base_src + node_rpc_src + node_port_src
node_base_lib = static_library('node_base', node_base_lib_src, cpp_args : version_arg,
  include_directories : root_inc, dependencies : node_deps, override_options : unity)
node_base_dep = declare_dependency(dependencies : node_deps, compile_args : version_arg, link_with : node_base_lib)

# A running node: its replica, and both client APIs.
node_services_lib = static_library('node_services', node_runtime_src, node_auth_src, node_replication_src,
  node_assembly_src, node_native_src, node_etcd_src, include_directories : root_inc, dependencies : node_base_dep,
  override_options : unity)

# The data directory, etcd's file formats, bootstrap, join, repair, backups and switchovers. The logic of `import` and
# `doctor` shares the unit, to save its headers.
node_procedures_lib = static_library('node_procedures', node_etcd_files_src, node_inspect_src, node_datadir_src,
  import_src, doctor_src, node_backup_src, node_standby_src, node_membership_src, include_directories : root_inc,
  dependencies : node_base_dep, kwargs : cold)
node_services_dep = declare_dependency(dependencies : node_base_dep,
  link_with : [node_services_lib, node_procedures_lib])

# The libraries that each request passes through; see `cold` in the top-level meson.build.
request_path_libs = [core_lib, storage_lib, node_services_lib, node_base_lib]
