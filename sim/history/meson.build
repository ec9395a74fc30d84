# The linearizability checker and the histories it reads: nothing of core, so that end-to-end tests
# of real processes can use it too.
sim_check_src = files('check_command.cc', 'file.cc', 'history.cc')
linearizability_src = files('linearizability.cc',
  'linearizability_compile.cc', 'linearizability_model.cc',
  'linearizability_problem.cc', 'linearizability_proof.cc', 'linearizability_search.cc',
  'linearizability_values.cc', 'linearizability_windows.cc')
# Apart: tests/repo/layers_test.py lets only these object files use hash tables.
linearizability_lib = static_library('linearizability', linearizability_src, kwargs : own,
  dependencies : [core_dep, absl_dep], override_options : unity)
sim_check_lib = static_library('sim_check', sim_check_src,
  objects : linearizability_lib.extract_all_objects(recursive : false),
  include_directories : root_inc, implicit_include_directories : false,
  dependencies : [core_dep, absl_dep, dependency('nlohmann_json')], kwargs : cold)
sim_check_dep = declare_dependency(link_with : sim_check_lib, include_directories : root_inc,
  dependencies : [core_dep, absl_dep])
