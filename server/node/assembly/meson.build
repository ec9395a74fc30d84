node_assembly_src = files('services.cc')
