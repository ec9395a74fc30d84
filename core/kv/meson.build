core_units += {
  'mvcc' : files('mvcc/change_finder.cc', 'mvcc/change_index.cc', 'mvcc/growth.cc', 'mvcc/history.cc', 'mvcc/leases.cc',
    'mvcc/needed_values.cc', 'mvcc/range_usage.cc', 'mvcc/selection.cc', 'mvcc/store.cc', 'mvcc/store_replication.cc',
    'mvcc/value_cache.cc', 'mvcc/versions.cc', 'mvcc/work.cc'),
  'machine' : files('auth/audit.cc', 'auth/auth.cc', 'auth/authorize.cc', 'machine/hosted_machine.cc',
    'machine/machine.cc', 'machine/recovered_state.cc', 'machine/revision_skip.cc', 'machine/sessions.cc',
    'machine/state_machine.cc', 'machine/user_usage.cc', 'standby/standby.cc'),
  # With all files that include the generated messages.
  'formats' : files('auth/auth_rows.cc', 'auth/limits.cc', 'command/command_codec.cc', 'command/compressed_value.cc',
    'command/payload.cc', 'command/requests.cc', 'format/codec.cc', 'format/digest.cc', 'format/part.cc',
    'format/row_values.cc', 'format/small_rows.cc', 'format/tables.cc', 'format/tombstones.cc',
    'migrate/encoded_version.cc', 'migrate/rules.cc', 'standby/codec.cc'),
}

foreach base : ['command', 'snapshot']
  generated = custom_target('core_kv_' + base,
    input : base + '.proto',
    output : [base + '.pb.cc', base + '.pb.h'],
    depfile : base + '.proto.d',
    command : core_protoc + ('core/kv/' + base + '.proto'))
  core_proto_src += generated
  core_proto_headers += generated[1]
endforeach
