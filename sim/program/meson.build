sim_cold_src += files('program.cc', 'request_info.cc', 'watch_hints.cc', 'write_hints.cc')
