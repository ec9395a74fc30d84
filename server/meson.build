# The threaded part of the server without gRPC, so that ThreadSanitizer can see all of it: it also
# builds with -Dgrpc=false.
server_driver_lib = static_library('server_driver', files('driver.cc', 'sqlite_disk.cc', 'write_back.cc'),
  include_directories : root_inc, dependencies : [storage_dep, core_dep, absl_dep, threads_dep])
server_driver_dep = declare_dependency(link_with : server_driver_lib,
  dependencies : [storage_dep, core_dep, absl_dep, threads_dep])

if with_grpc
  subdir('rpc')

  cli11_dep = dependency('CLI11')
  toml_dep = dependency('tomlplusplus')
  yaml_dep = dependency('yaml-0.1')
  prometheus_dep = dependency('prometheus-cpp-core')
  microhttpd_dep = dependency('libmicrohttpd')
  version_arg = '-DLOCKSTEP_VERSION="@0@"'.format(meson.project_version())

  # A library of its own, so that its test needs little else under ThreadSanitizer.
  peers_src = files('peers/link.cc', 'peers/service.cc', 'peers/stream.cc', 'peers/transport.cc')
  if grouped
    peers_src = custom_target('peers_groups', input : peers_src, kwargs : named_groups['transport'])
  endif
  peers_deps = [rpc_dep, net_codec_dep, net_threads_dep]
  peers_dep = declare_dependency(dependencies : peers_deps,
    link_with : static_library('peers', peers_src, include_directories : root_inc, dependencies : peers_deps))

  server_src = files('address_keeper.cc', 'call.cc', 'certificates.cc', 'clean_stop.cc', 'cluster_service.cc', 'contact.cc',
    'etcd/auto_compaction.cc', 'etcd/call.cc',
    'etcd/election_service.cc', 'etcd/errand.cc', 'etcd/errors.cc', 'etcd/fields.cc', 'etcd/gateway.cc', 'etcd/key_hash.cc', 'etcd/key_queue.cc', 'etcd/key_walk.cc', 'etcd/kv_codec.cc',
    'etcd/leader_guard.cc',
    'etcd/kv_service.cc', 'etcd/lease_service.cc', 'etcd/lock_service.cc',
    'etcd/maintenance_service.cc', 'etcd/member_changes.cc', 'etcd/member_service.cc',
    'etcd/program/command_line.cc', 'etcd/program/config_file.cc', 'etcd/program/flags.cc',
    'etcd/program/values.cc', 'etcd/range_stream.cc', 'etcd/snapshot_service.cc',
    'etcd/watch_service.cc', 'etcd_files/export.cc', 'etcd_files/records.cc', 'etcd_files/restore.cc',
    'etcd_files/restored_wal.cc', 'etcd_metrics.cc', 'exit_codes.cc',
    'health_pages.cc', 'http_server.cc', 'kv_service.cc', 'line_writer.cc',
    'log.cc', 'metrics.cc', 'monitor.cc', 'node.cc', 'notify.cc', 'observer.cc', 'peers/directory.cc',
    'port_watch.cc', 'process_stats.cc', 'read_file.cc', 'repeated.cc', 'text.cc', 'trouble.cc',
    'version.cc', 'joining/folder.cc',
    'joining/form.cc', 'joining/forming.cc', 'joining/forming_service.cc', 'joining/join.cc',
    'joining/join_client.cc', 'joining/member_directory.cc',
    'joining/member_file.cc', 'joining/place.cc', 'joining/recover.cc', 'joining/repair.cc', 'joining/sealed_text.cc',
    'joining/start.cc', 'joining/take_over.cc', 'settings/check.cc', 'settings/file.cc', 'settings/flags.cc', 'settings/lapsed.cc',
    'settings/plain_value.cc', 'settings/rows.cc', 'settings/settings.cc', 'settings/table.cc')
  if grouped
    server_src = custom_target('server_groups', input : server_src, kwargs : in_groups)
  endif
  # etcd's databases as files alone, also for fuzzers.
  bolt_lib = static_library('bolt', files('etcd_files/bolt_reader.cc', 'etcd_files/bolt_writer.cc'),
    include_directories : root_inc, dependencies : [core_dep, absl_dep, openssl_dep])
  bolt_dep = declare_dependency(link_with : bolt_lib, dependencies : [core_dep, absl_dep, openssl_dep])

  server_lib = static_library('server', server_src,
    cpp_args : version_arg, include_directories : root_inc,
    dependencies : [etcd_proto_dep, server_driver_dep, peers_dep, bolt_dep, net_dep, cli11_dep, toml_dep, yaml_dep, prometheus_dep, microhttpd_dep])
  server_dep = declare_dependency(link_with : server_lib, compile_args : version_arg,
    dependencies : [server_driver_dep, peers_dep, bolt_dep, net_dep, prometheus_dep, microhttpd_dep])

  # They only hand on, and would take the compiler half as long again.
  etcd_stubs_lib = static_library('etcd_stubs', etcd_stubs_pb,
    include_directories : root_inc, dependencies : [etcd_proto_dep, grpcpp_dep],
    override_options : generated_options + ['optimization=0'])

  ctl_src = files('bench/interrupt.cc', 'ctl/batch.cc', 'ctl/cluster.cc', 'ctl/copy_command.cc', 'ctl/copy_mark.cc',
    'ctl/copy_plan.cc', 'ctl/downgrade_command.cc', 'ctl/etcd_client.cc', 'ctl/export_command.cc',
    'ctl/hold_command.cc', 'ctl/import_command.cc', 'ctl/imported_leases.cc', 'ctl/job.cc', 'ctl/job_supervisor.cc',
    'ctl/json.cc', 'ctl/key_line.cc', 'ctl/key_range.cc', 'ctl/key_variables.cc', 'ctl/lease_commands.cc',
    'ctl/lease_keeper.cc', 'ctl/line_reader.cc', 'ctl/output.cc', 'ctl/pages.cc', 'ctl/process_tree.cc',
    'ctl/program.cc', 'ctl/range_commands.cc', 'ctl/recover_command.cc', 'ctl/snapshot_commands.cc',
    'ctl/transaction_text.cc', 'ctl/watch_command.cc', 'ctl/watcher.cc')
  # These include CLI11, which is slow to compile: they share their groups.
  ctl_flags_src = files('ctl/cluster_subcommands.cc', 'ctl/completion.cc', 'ctl/coordination_subcommands.cc',
    'ctl/data_subcommands.cc', 'ctl/file_subcommands.cc', 'ctl/get_subcommand.cc', 'ctl/key_subcommands.cc',
    'ctl/lease_subcommands.cc', 'ctl/options.cc', 'ctl/range_flags.cc', 'ctl/snapshot_subcommands.cc')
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

  # Sanitizers bring their own allocator.
  allocator_dep = get_option('b_sanitize') == 'none' ? dependency('jemalloc') : []
  lockstepd = executable('lockstepd', files('main.cc'),
    dependencies : [server_dep, allocator_dep], install : true,
    install_tag : 'server')
  lockstepctl = executable('lockstepctl', files('ctl/main.cc'), dependencies : ctl_dep,
    install : true, install_tag : 'tools')
  # Under the name of etcd, where it is in nobody's way.
  install_symlink('etcd', pointing_to : '../../bin/lockstepd', install_dir : 'lib/lockstep',
    install_tag : 'server')
  install_data('packaging/lockstepd.service', install_dir : 'lib/systemd/system',
    install_tag : 'server')
  install_data('packaging/node.toml', install_dir : get_option('sysconfdir') / 'lockstep',
    install_tag : 'server')

  subdir('bench')
  lockstep_bench = executable('lockstep-bench', files('bench/main.cc'), dependencies : bench_dep,
    install : true, install_tag : 'tools')
endif
subdir('packaging')
