core_src = files('base/assert.cc', 'base/compression.cc', 'replica/disk_space.cc', 'base/random.cc', 'replica/replica.cc', 'replica/administration.cc',
  'replica/checkpoints.cc', 'replica/digest_exchange.cc', 'replica/digest_watch.cc', 'replica/applier.cc', 'replica/impl_apply.cc', 'replica/impl_requests.cc',
  'leases/expiry_queue.cc', 'leases/lease_authority.cc', 'leases/lease_barriers.cc', 'leases/renewal_exchange.cc', 'leases/renewal_table.cc', 'replica/impl_leases.cc',
  'admission/admission.cc', 'admission/cost.cc', 'admission/footprint.cc', 'admission/index_growth.cc',
  'admission/readiness.cc', 'admission/shares.cc', 'admission/user_limiter.cc', 'admission/write_gate.cc',
  'admission/ledger.cc', 'admission/reservations.cc', 'replica/value_loads.cc', 'replica/forwarding.cc', 'replica/log_clock.cc',
  'replica/impl_space.cc', 'replica/impl_snapshots.cc', 'replica/maintenance_schedule.cc', 'replica/lag_tracker.cc', 'replica/session_eviction.cc',
  'replica/requests.cc', 'replica/retention.cc', 'replica/watches.cc', 'replica/waiting_reads.cc', 'replica/read_execution.cc', 'replica/request_limits.cc', 'kv/machine/state_machine.cc', 'base/parsing.cc')
core_proto_src = []
core_proto_headers = []
# For the formats on disk; the code lands beside its .proto's place in the build tree.
core_protoc = [protoc, '--proto_path=' + meson.project_source_root(),
  '--cpp_out=' + meson.project_build_root(), '--dependency_out=@DEPFILE@']
subdir('raft')
subdir('kv')

# Generated code keeps to its own rules.
core_proto_lib = static_library('core_proto', core_proto_src,
  include_directories : root_inc,
  implicit_include_directories : false,
  dependencies : protobuf_lite_dep,
  cpp_args : no_line_tables, override_options : unity + no_warnings)

# Without implicit_include_directories : false, <cassert> would find core/assert.h.
core_lib = static_library('core', core_src, core_proto_headers,
  include_directories : root_inc,
  implicit_include_directories : false,
  dependencies : [protobuf_lite_dep, absl_dep, zstd_dep], override_options : mutated_unity)
core_dep = declare_dependency(link_with : [core_lib, core_proto_lib], include_directories : root_inc,
  sources : core_proto_headers,
  dependencies : [protobuf_lite_dep, absl_dep, zstd_dep])
