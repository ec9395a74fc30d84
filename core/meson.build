# The sources of each unit of the unity build. Each should compile in about 20 s. Few should include core/replica.h,
# which costs each a third of that.
core_units = {
  'replica' : files('replica/replica.cc', 'replica/impl_apply.cc', 'replica/impl_leases.cc', 'replica/impl_requests.cc',
    'replica/impl_snapshots.cc', 'replica/impl_space.cc'),
  'reads' : files('replica/read_execution.cc', 'replica/value_loads.cc', 'replica/waiting_reads.cc',
    'replica/watches.cc'),
  'requests' : files('replica/administration.cc', 'replica/applier.cc', 'replica/checkpoints.cc',
    'replica/digest_exchange.cc', 'replica/digest_watch.cc', 'replica/disk_space.cc', 'replica/forwarding.cc',
    'replica/lag_tracker.cc', 'replica/log_clock.cc', 'replica/maintenance_schedule.cc', 'replica/request_limits.cc',
    'replica/requests.cc', 'replica/retention.cc', 'replica/session_eviction.cc', 'leases/expiry_queue.cc',
    'leases/lease_authority.cc', 'leases/lease_barriers.cc', 'leases/renewal_exchange.cc', 'leases/renewal_table.cc'),
  'admission' : files('admission/admission.cc', 'admission/cost.cc', 'admission/footprint.cc',
    'admission/index_growth.cc', 'admission/ledger.cc', 'admission/readiness.cc', 'admission/reservations.cc',
    'admission/shares.cc', 'admission/user_limiter.cc', 'admission/write_gate.cc', 'base/assert.cc',
    'base/compression.cc', 'base/parsing.cc', 'base/random.cc'),
}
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
core_options = {'include_directories' : root_inc, 'implicit_include_directories' : false,
  'dependencies' : [protobuf_lite_dep, absl_dep, zstd_dep], 'override_options' : mutated_unity}
core_objects = []
foreach name, sources : core_units
  unit = static_library('core_' + name, sources, core_proto_headers, kwargs : core_options)
  core_objects += unit.extract_all_objects(recursive : false)
endforeach
core_lib = static_library('core', objects : core_objects)
core_dep = declare_dependency(link_with : [core_lib, core_proto_lib], include_directories : root_inc,
  sources : core_proto_headers,
  dependencies : [protobuf_lite_dep, absl_dep, zstd_dep])
