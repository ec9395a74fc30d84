# The decisions of `lockstepctl import`. They are deterministic, and the simulator runs them too.
import_src = files('requests.cc', 'copier.cc', 'copy_mark.cc', 'copy_plan.cc', 'imported_leases.cc')
import_deps = [net_client_dep, node_base_dep]
import_lib = static_library('import', import_src, include_directories : root_inc,
  dependencies : import_deps + [dependency('nlohmann_json')], override_options : unity)
import_dep = declare_dependency(link_with : import_lib, dependencies : import_deps)
