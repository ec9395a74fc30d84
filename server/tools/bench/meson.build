# lockstep-bench does not use the gRPC library, and links few of the project's libraries, so that it builds fast.

bench_src = files('certificates.cc', 'child.cc', 'client.cc', 'cluster.cc',
  'compare_command.cc', 'comparison.cc', 'etcd_api.cc', 'find_leader.cc', 'histogram.cc',
  'key_revisions.cc', 'load.cc', 'lockstep_api.cc', 'memory.cc', 'options.cc', 'page.cc',
  'pod_values.cc', 'progress.cc', 'report.cc', 'run_command.cc', 'scenarios.cc', 'series.cc', 'series_flags.cc', 'usage.cc',
  'watches.cc', 'workload.cc')
bench_deps = [rpc_dep, nghttp2_dep, protobuf_dep, cli11_dep, net_client_dep, core_dep, absl_dep,
  etcd_proto_dep, dependency('nlohmann_json')]
bench_lib = static_library('bench', bench_src,
  cpp_args : version_arg, include_directories : root_inc, implicit_include_directories : false,
  dependencies : bench_deps, override_options : unity)
bench_dep = declare_dependency(link_with : bench_lib,
  dependencies : bench_deps)
