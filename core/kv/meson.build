core_src += files('audit.cc', 'auth.cc', 'auth_rows.cc', 'authorize.cc', 'key_set.cc', 'small_rows.cc',
  'codec.cc', 'command_codec.cc', 'digest.cc', 'history.cc', 'hosted_machine.cc', 'leases.cc', 'machine.cc', 'part.cc', 'payload.cc', 'requests.cc', 'sessions.cc',
  'needed_values.cc', 'row_values.cc', 'selection.cc', 'store.cc', 'successor.cc', 'tables.cc', 'value_cache.cc', 'versions.cc', 'work.cc')

foreach base : ['command', 'snapshot']
  generated = custom_target('core_kv_' + base,
    input : base + '.proto',
    output : [base + '.pb.cc', base + '.pb.h'],
    depfile : base + '.proto.d',
    command : core_protoc + ('core/kv/' + base + '.proto'))
  core_proto_src += generated
  core_proto_headers += generated[1]
endforeach
