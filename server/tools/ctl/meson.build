ctl_src = files('job/job.cc', 'job/program.cc', 'line_reader.cc', 'output/key_line.cc', 'output/output.cc',
  'transaction_text.cc',
  'command.cc', 'commands/auth.cc', 'commands/compact.cc', 'commands/completion.cc',
  'commands/delete.cc', 'commands/doctor.cc', 'commands/downgrade.cc', 'commands/export.cc', 'commands/get.cc',
  'commands/import.cc', 'commands/leader.cc', 'commands/lease.cc', 'commands/lock.cc', 'commands/member.cc',
  'commands/put.cc', 'commands/recover.cc', 'commands/session.cc', 'commands/snapshot.cc', 'commands/status.cc',
  'commands/bundle.cc', 'commands/limits.cc', 'commands/top.cc', 'commands/usage.cc',
  'commands/txn.cc', 'commands/watch.cc', 'default_endpoint.cc', 'flags.cc', 'import_guard.cc', 'options.cc',
  'commands/alarm.cc', 'commands/apply.cc', 'commands/cert.cc', 'commands/history.cc', 'commands/standby.cc', 'pki.cc',
  'run.cc')
ctl_deps = [net_dep, node_services_dep, os_dep, rpc_dep, settings_dep]
ctl_lib = static_library('ctl', ctl_src, include_directories : root_inc,
  kwargs : cold,
  dependencies : ctl_deps + [cli11_dep, dependency('nlohmann_json')])
ctl_dep = declare_dependency(link_with : ctl_lib, dependencies : ctl_deps)
