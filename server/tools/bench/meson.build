# lockstep-bench does not use the gRPC library, and links few of the project's libraries, so that it builds fast.

bench_load_src = files('etcd_api.cc', 'histogram.cc', 'load.cc', 'lockstep_api.cc', 'node_lease.cc',
  'resumed_watches.cc', 'revisions.cc', 'watches.cc', 'workload.cc')
bench_src = files('certificates.cc', 'child.cc', 'cluster.cc', 'comparison.cc', 'comparison_html.cc',
  'etcd_benchmark.cc', 'idle.cc', 'options.cc', 'report.cc', 'scenarios.cc', 'series.cc', 'thread_costs.cc', 'usage.cc')
bench_deps = [rpc_dep, nghttp2_dep, protobuf_dep, cli11_dep, net_api_dep, core_dep, absl_dep,
  etcd_proto_dep, dependency('nlohmann_json')]
bench_load_lib = static_library('bench_load', bench_load_src, kwargs : own, dependencies : bench_deps,
  override_options : unity)
bench_lib = static_library('bench', bench_src, kwargs : own + cold, dependencies : bench_deps)
bench_dep = declare_dependency(link_with : [bench_load_lib, bench_lib], dependencies : bench_deps)
# A library, because a program's own objects would be linked first.
bench_main_lib = static_library('bench_main', 'main.cc', kwargs : own + cold, dependencies : bench_deps)
