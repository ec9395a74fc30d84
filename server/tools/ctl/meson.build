ctl_src = files('commands/auth.cc', 'cluster.cc', 'copy_command.cc', 'commands/doctor.cc',
  'commands/downgrade.cc', 'commands/export.cc',
  'commands/lock.cc', 'commands/import.cc', 'job/job.cc', 'job/supervisor.cc', 'output/json.cc', 'output/key_line.cc',
  'job/key_variables.cc', 'commands/lease.cc', 'line_reader.cc', 'output/output.cc', 'job/process_tree.cc',
  'job/program.cc', 'range_commands.cc', 'commands/recover.cc', 'commands/snapshot.cc',
  'transaction_text.cc', 'commands/watch.cc')
# These include CLI11, which is slow to compile: they share their groups.
ctl_flags_src = files('auth_subcommands.cc', 'cluster_subcommands.cc', 'commands/completion.cc', 'coordination_subcommands.cc',
  'data_subcommands.cc', 'file_subcommands.cc', 'commands/get.cc', 'key_subcommands.cc',
  'lease_subcommands.cc', 'options.cc', 'range_flags.cc', 'snapshot_subcommands.cc')
if grouped
  ctl_src = custom_target('ctl_groups', input : ctl_src, kwargs : few_in_groups)
  ctl_flags_src = custom_target('ctl_flags_groups', input : ctl_flags_src, kwargs : named_groups['ctl_flags'])
endif
# lockstepctl mostly waits for the network: -O1 compiles sooner.
tool_options = get_option('optimization') == '2' ? ['optimization=1'] : []
ctl_deps = [net_dep, import_dep, doctor_dep, node_files_dep, system_host_dep, process_dep, settings_dep]
ctl_lib = static_library('ctl', ctl_src, ctl_flags_src, include_directories : root_inc,
  override_options : tool_options,
  dependencies : ctl_deps + [cli11_dep, dependency('nlohmann_json')])
ctl_dep = declare_dependency(link_with : ctl_lib, dependencies : ctl_deps)
