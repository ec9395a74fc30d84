# lockstep-bench does not use the gRPC library, and links few of the project's libraries, so that it builds fast.

bench_src = files('certificates.cc', 'child.cc', 'cluster.cc', 'comparison.cc',
  'comparison_html.cc', 'etcd_api.cc', 'etcd_benchmark.cc', 'histogram.cc', 'idle.cc', 'load.cc',
  'lockstep_api.cc', 'node_lease.cc', 'options.cc', 'report.cc', 'resumed_watches.cc', 'revisions.cc',
  'scenarios.cc', 'series.cc', 'thread_costs.cc', 'usage.cc', 'watches.cc', 'workload.cc')
bench_deps = [rpc_dep, nghttp2_dep, protobuf_dep, cli11_dep, net_api_dep, core_dep, absl_dep,
  etcd_proto_dep, dependency('nlohmann_json')]
bench_lib = static_library('bench', bench_src,
  cpp_args : version_arg, include_directories : root_inc, implicit_include_directories : false,
  dependencies : bench_deps, override_options : unity)
bench_dep = declare_dependency(link_with : bench_lib,
  dependencies : bench_deps)
