# The deterministic part of a node, which lockstepd and the simulator both run. It builds without gRPC.
foreach layer : ['base', 'rpc', 'etcd_files', 'datadir', 'runtime', 'auth', 'backup', 'native', 'etcd', 'membership',
    'assembly']
  subdir(layer)
endforeach

node_deps = [core_dep, storage_dep, net_api_dep, etcd_proto_dep, absl_dep, dependency('libcrypto'),
  dependency('nlohmann_json')]

# What the tools share with a node.
node_base_lib_src = node_base_src + node_rpc_src
if grouped
  node_base_lib_src = custom_target('node_base_groups', input : node_base_lib_src, kwargs : few_in_groups)
endif
node_base_lib = static_library('node_base', node_base_lib_src, cpp_args : version_arg,
  include_directories : root_inc, dependencies : node_deps)
node_base_dep = declare_dependency(dependencies : node_deps, compile_args : version_arg, link_with : node_base_lib)

# The data directory and etcd's file formats.
node_files_lib_src = node_etcd_files_src + node_datadir_src
if grouped
  node_files_lib_src = custom_target('node_files_groups', input : node_files_lib_src,
    kwargs : named_groups['node_files'])
endif
node_files_lib = static_library('node_files', node_files_lib_src, include_directories : root_inc,
  dependencies : node_base_dep)
node_files_dep = declare_dependency(dependencies : node_base_dep, link_with : node_files_lib)

node_runtime_src += node_auth_src + node_backup_src
if grouped
  node_runtime_src = custom_target('node_runtime_groups', input : node_runtime_src, kwargs : named_groups['driver'])
endif
node_runtime_lib = static_library('node_runtime', node_runtime_src, include_directories : root_inc,
  dependencies : node_files_dep)
node_runtime_dep = declare_dependency(dependencies : node_files_dep, link_with : node_runtime_lib)

# Bootstrap, join and repair.
if grouped
  node_membership_src = custom_target('node_membership_groups', input : node_membership_src,
    kwargs : named_groups['node_membership'])
endif
node_membership_lib = static_library('node_membership', node_membership_src, include_directories : root_inc,
  dependencies : node_runtime_dep)
node_membership_dep = declare_dependency(dependencies : node_runtime_dep, link_with : node_membership_lib)

# Both client APIs, and their assembly.
node_services_src = node_native_src + node_etcd_src + node_assembly_src
if grouped
  node_services_src = custom_target('node_services_groups', input : node_services_src,
    kwargs : named_groups['server'])
endif
node_services_lib = static_library('node_services', node_services_src, include_directories : root_inc,
  dependencies : node_membership_dep)
node_services_dep = declare_dependency(dependencies : node_membership_dep, link_with : node_services_lib)
