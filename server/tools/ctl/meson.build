# They only hand on, and would take the compiler half as long again.
etcd_stubs_lib = static_library('etcd_stubs', etcd_stubs_pb,
  include_directories : root_inc, dependencies : [etcd_proto_dep, grpcpp_dep],
  override_options : generated_options + ['optimization=0'])

ctl_src = files('batch.cc', 'cluster.cc', 'copy_command.cc', 'copy_mark.cc',
  'copy_plan.cc', 'downgrade_command.cc', 'etcd_client.cc', 'export_command.cc',
  'hold_command.cc', 'import_command.cc', 'imported_leases.cc', 'job.cc', 'job_supervisor.cc',
  'json.cc', 'key_line.cc', 'key_range.cc', 'key_variables.cc', 'lease_commands.cc',
  'lease_keeper.cc', 'line_reader.cc', 'output.cc', 'pages.cc', 'process_tree.cc',
  'program.cc', 'range_commands.cc', 'recover_command.cc', 'snapshot_commands.cc',
  'transaction_text.cc', 'watch_command.cc', 'watcher.cc')
# These include CLI11, which is slow to compile: they share their groups.
ctl_flags_src = files('cluster_subcommands.cc', 'completion.cc', 'coordination_subcommands.cc',
  'data_subcommands.cc', 'file_subcommands.cc', 'get_subcommand.cc', 'key_subcommands.cc',
  'lease_subcommands.cc', 'options.cc', 'range_flags.cc', 'snapshot_subcommands.cc')
if grouped
  ctl_src = custom_target('ctl_groups', input : ctl_src, kwargs : few_in_groups)
  ctl_flags_src = custom_target('ctl_flags_groups', input : ctl_flags_src, kwargs : named_groups['ctl_flags'])
endif
# lockstepctl mostly waits for the network: -O1 compiles sooner.
tool_options = get_option('optimization') == '2' ? ['optimization=1'] : []
ctl_lib = static_library('ctl', ctl_src, ctl_flags_src, etcd_stubs_headers, include_directories : root_inc,
  override_options : tool_options,
  dependencies : [server_dep, etcd_proto_dep, cli11_dep, dependency('nlohmann_json')])
ctl_dep = declare_dependency(link_with : [ctl_lib, etcd_stubs_lib], sources : etcd_stubs_headers,
  dependencies : [server_dep, etcd_proto_dep])
