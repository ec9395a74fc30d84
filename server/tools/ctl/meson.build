ctl_src = files('job/job.cc', 'job/program.cc', 'line_reader.cc', 'output/key_line.cc', 'output/output.cc',
  'transaction_text.cc',
  'command.cc', 'commands/auth.cc', 'commands/compact.cc', 'commands/completion.cc',
  'commands/delete.cc', 'commands/doctor.cc', 'commands/downgrade.cc', 'commands/export.cc', 'commands/get.cc',
  'commands/import.cc', 'commands/leader.cc', 'commands/lease.cc', 'commands/lock.cc', 'commands/member.cc',
  'commands/put.cc', 'commands/recover.cc', 'commands/session.cc', 'commands/snapshot.cc', 'commands/status.cc',
  'commands/bundle.cc', 'commands/top.cc', 'commands/usage.cc',
  'commands/txn.cc', 'commands/watch.cc', 'flags.cc', 'options.cc',
  'commands/alarm.cc', 'commands/apply.cc', 'commands/cert.cc', 'commands/history.cc', 'pki.cc')
# lockstepctl mostly waits for the network: -O1 compiles sooner.
tool_options = get_option('optimization') == '2' ? ['optimization=1'] : []
ctl_deps = [net_dep, import_dep, doctor_dep, node_files_dep, system_host_dep, process_dep, rpc_dep, settings_dep]
ctl_lib = static_library('ctl', ctl_src, include_directories : root_inc,
  override_options : tool_options + unity,
  dependencies : ctl_deps + [cli11_dep, dependency('nlohmann_json')])
ctl_dep = declare_dependency(link_with : ctl_lib, dependencies : ctl_deps)
