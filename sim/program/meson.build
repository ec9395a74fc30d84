sim_cold_src += files('clients.cc', 'key_pattern.cc', 'leak_hints.cc', 'profile.cc', 'program.cc',
  'program_faults.cc', 'request_info.cc', 'stuck_hints.cc', 'watch_hints.cc', 'write_hints.cc')
