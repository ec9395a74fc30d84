# The decisions of `lockstepctl doctor`. They are deterministic, and the simulator runs them too.
doctor_src = files('availability.cc', 'causes.cc', 'doctor.cc', 'finding.cc', 'member_checks.cc', 'survey.cc')
doctor_deps = [net_client_dep, node_base_dep]
doctor_lib = static_library('doctor', doctor_src, include_directories : root_inc, dependencies : doctor_deps,
  override_options : unity)
doctor_dep = declare_dependency(link_with : doctor_lib, dependencies : doctor_deps)
