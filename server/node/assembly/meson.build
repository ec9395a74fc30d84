node_assembly_src = files('access_guard.cc', 'call_gate.cc', 'loop_services.cc', 'services.cc')
