core_src += files('auth/audit.cc', 'auth/auth.cc', 'auth/auth_rows.cc', 'auth/authorize.cc', 'auth/limits.cc', 'format/small_rows.cc',
  'format/codec.cc', 'command/command_codec.cc', 'command/compressed_value.cc', 'format/digest.cc', 'mvcc/change_finder.cc', 'mvcc/change_index.cc', 'mvcc/history.cc', 'machine/hosted_machine.cc', 'mvcc/leases.cc', 'machine/machine.cc', 'format/part.cc', 'command/payload.cc', 'command/requests.cc', 'machine/sessions.cc',
  'mvcc/needed_values.cc', 'format/row_values.cc', 'mvcc/selection.cc', 'mvcc/store.cc', 'machine/recovered_state.cc', 'machine/revision_skip.cc', 'format/tables.cc', 'format/tombstones.cc', 'mvcc/value_cache.cc', 'mvcc/versions.cc', 'mvcc/work.cc',
  'machine/user_usage.cc', 'mvcc/growth.cc', 'mvcc/range_usage.cc',
  'migrate/encoded_version.cc', 'migrate/rules.cc', 'mvcc/store_replication.cc', 'standby/codec.cc', 'standby/standby.cc')

foreach base : ['command', 'snapshot']
  generated = custom_target('core_kv_' + base,
    input : base + '.proto',
    output : [base + '.pb.cc', base + '.pb.h'],
    depfile : base + '.proto.d',
    command : core_protoc + ('core/kv/' + base + '.proto'))
  core_proto_src += generated
  core_proto_headers += generated[1]
endforeach
