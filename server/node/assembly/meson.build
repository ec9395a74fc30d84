node_assembly_src = files('access_guard.cc', 'services.cc')
