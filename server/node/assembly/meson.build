node_assembly_src = files('access_guard.cc', 'loop_services.cc', 'services.cc')
