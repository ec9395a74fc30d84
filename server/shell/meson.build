# What connects a node to the operating system: sockets, TLS, HTTP framing, threads and system calls.

# The real file system, signals and child processes, for nodes and for tools.
os_src = files('os/descendants.cc', 'os/interrupt.cc', 'os/private_files.cc', 'os/read_file.cc', 'os/system_host.cc',
  'os/write_back.cc')
os_deps = [node_base_dep, net_threads_dep]
os_lib = static_library('os', os_src, include_directories : root_inc, dependencies : os_deps, override_options : unity)
os_dep = declare_dependency(link_with : os_lib, dependencies : os_deps)

# The threads that run a replica. With gRPC they share the unit of `http`, to save its headers.
server_driver_src = files('driver/driver.cc', 'os/sqlite_disk.cc')
server_driver_deps = [node_services_dep, os_dep]

if not with_grpc
  # For ThreadSanitizer.
  server_driver_lib = static_library('server_driver', server_driver_src, include_directories : root_inc,
    dependencies : server_driver_deps, override_options : unity)
  server_driver_dep = declare_dependency(link_with : server_driver_lib, dependencies : server_driver_deps)
  subdir_done()
endif

# gRPC without its library: a port for all clients, the peer transport, and a client for benchmarks.
nghttp2_dep = dependency('libnghttp2')
# Debian has it in all supported releases; the version number does not reveal the backport.
rpc_args = []
if cpp.has_function('nghttp2_option_set_stream_reset_rate_limit', dependencies : nghttp2_dep)
  rpc_args += '-DLOCKSTEP_NGHTTP2_LIMITS_RESETS'
endif
rpc_src = files(
  'os/listener.cc',
  'peers/link.cc',
  'peers/service.cc',
  'peers/stream.cc',
  'peers/transport.cc',
  'rpc/chain_verifier.cc',
  'rpc/client_connection.cc',
  'rpc/counted_allocators.cc',
  'rpc/encodings.cc',
  'rpc/frame_filter.cc',
  'rpc/http2_anonymous.cc',
  'rpc/http2_connection.cc',
  'rpc/http2_response.cc',
  'rpc/http2_timeouts.cc',
  'rpc/http_api.cc',
  'rpc/loop_load.cc',
  'rpc/origin_policy.cc',
  'rpc/port.cc',
  'rpc/port_loop.cc',
  'rpc/port_verdicts.cc',
  'rpc/reflection.cc',
  'rpc/relay.cc',
  'rpc/san_verifier.cc',
  'rpc/socket.cc',
  'rpc/tls.cc',
  'rpc/tls_probe.cc',
  'rpc/x509.cc',
)
rpc_system_deps = [nghttp2_dep, openssl_dep, dependency('zlib'), threads_dep]
rpc_deps = [node_base_dep, os_dep] + rpc_system_deps
reflection_lib = static_library('reflection', reflection_pb, reflection_headers, include_directories : root_inc,
  dependencies : protobuf_dep, kwargs : generated_group)
rpc_lib = static_library('rpc', rpc_src, reflection_headers, link_whole : reflection_lib,
  cpp_args : rpc_args, include_directories : root_inc,
  dependencies : rpc_deps, override_options : unity)
rpc_dep = declare_dependency(link_with : rpc_lib, sources : reflection_headers, dependencies : rpc_deps)

# The table of settings, by which lockstepctl reads some flags too.
settings_src = files('config/ignored_settings.cc', 'config/rows.cc', 'config/table.cc')
settings_deps = [node_base_dep, net_dep]
settings_lib = static_library('settings', settings_src, include_directories : root_inc, dependencies : settings_deps,
  kwargs : cold)
settings_dep = declare_dependency(link_with : settings_lib, dependencies : settings_deps)

# HTTP/1.1, JSON, health checks and metrics, which `lockstep-sim serve` uses too.
http_src = files('http/gateway.cc', 'http/http_server.cc', 'http/json_writer.cc', 'http/page_renderer.cc',
  'http/websocket.cc', 'observe/etcd_metrics.cc', 'observe/etcd_snapshot_metrics.cc',
  'observe/health_metrics.cc', 'observe/health_pages.cc',
  'observe/metrics.cc', 'os/process_stats.cc')
http_deps = server_driver_deps + [rpc_dep, dependency('libmicrohttpd'),
  dependency('prometheus-cpp-core'), cpp.find_library('wslay')]
http_lib = static_library('http', http_src, server_driver_src, include_directories : root_inc,
  dependencies : http_deps, override_options : unity)
http_dep = declare_dependency(link_with : http_lib, dependencies : http_deps)
server_driver_dep = http_dep

cli11_dep = dependency('CLI11')
server_src = files(
  'auth/jwt.cc',
  'auth/system_crypto.cc',
  'config/file.cc',
  'config/flags.cc',
  'daemon/endpoints.cc',
  'daemon/daemon.cc',
  'daemon/launcher.cc',
  'daemon/node.cc',
  'daemon/replica_runtime.cc',
  'observe/audit_log.cc',
  'observe/clock_watch.cc',
  'observe/diagnostics_rpc.cc',
  'observe/monitor.cc',
  'observe/observer.cc',
  'observe/stall_probe.cc',
  'observe/status_page.cc',
  'os/line_writer.cc',
  'os/cgroup.cc',
  'os/memory.cc',
  'os/port_watch.cc',
  'os/processors.cc',
  'peers/gate.cc',
  'peers/handover.cc',
  'peers/secrets.cc',
  'rpc/certificates.cc',
  'rpc/certificate_checks.cc',
  'rpc/node_transport.cc',
  'rpc/pooled_transport.cc',
  'rpc/remote_access.cc',
  'rpc/system_tls_inspector.cc',
)
server_system_deps = [dependency('prometheus-cpp-core'), dependency('libmicrohttpd'), dependency('libxcrypt'),
  dependency('tomlplusplus'), dependency('yaml-0.1')]
status_page_html = custom_target('status_page_html', input : 'observe/status_page.html', output : 'status_page_html.h',
  command : [find_program('observe/embed_page.py'), '@INPUT@', '@OUTPUT@'])
server_deps = [http_dep, rpc_dep, settings_dep] + server_system_deps
# etcd's flags and log. A group of their own, so that lockstep-sim can link them without gRPC.
etcd_mode_lib = static_library('etcd_mode', files('config/check.cc', 'config/etcd/command_line.cc',
  'config/etcd/config_file.cc', 'config/etcd/flags.cc', 'config/etcd/values.cc', 'observe/log.cc',
  'observe/recent_warnings.cc'), include_directories : root_inc, dependencies : server_deps, kwargs : cold)
server_lib = static_library('server', server_src, status_page_html, include_directories : root_inc,
  objects : etcd_mode_lib.extract_all_objects(recursive : false),
  dependencies : server_deps + [cli11_dep], kwargs : cold)
server_dep = declare_dependency(link_with : server_lib, dependencies : server_deps)
