# sim
subdir('disk')
subdir('history')

# The simulated world. Without implicit_include_directories : false, standard headers would be looked
# for among ours first.
sim_src = []
foreach layer : ['base', 'trace', 'plan', 'workloads', 'machine', 'oracles', 'rules', 'story', 'clients',
    'drills', 'users', 'faults', 'planner', 'page', 'world', 'explore']
  subdir(layer)
endforeach
if grouped
  sim_src = custom_target('sim_groups', input : sim_src, kwargs : in_groups)
endif
# run.cc is in no group: tests/rooms_test.py lets only its object file read the real clock.
sim_lib = static_library('sim', sim_src, 'world/run.cc', page_template,
  include_directories : root_inc, implicit_include_directories : false,
  dependencies : [node_services_dep, import_dep, sim_disk_dep, sim_check_dep,
    dependency('nlohmann_json')])
sim_dep = declare_dependency(link_with : sim_lib, include_directories : root_inc,
  dependencies : [node_services_dep, import_dep, sim_disk_dep, sim_check_dep])

subdir('search')

# Half of a run's time is SQLite's and the allocator's. Without sanitizers, which bring their own
# allocator, the program has a quicker one if it is there, and it has the libraries that it calls
# most in itself: a shared library calls even its own functions by way of a table.
quick_deps = []
if get_option('b_sanitize') == 'none'
  foreach name : ['libtcmalloc_minimal', 'sqlite3', 'protobuf']
    quick_deps += dependency(name, static : true, required : false)
  endforeach
endif

# CLI11 is heavy to compile: it is in main.cc alone.
sim_program_src = files('cli/explore_command.cc', 'cli/main.cc', 'cli/run_command.cc',
  'cli/shrink_command.cc')
if grouped
  sim_program_src = custom_target('sim_program_groups', input : sim_program_src, kwargs : few_in_groups)
endif
lockstep_sim = executable('lockstep-sim', sim_program_src,
  cpp_args : '-DLOCKSTEP_VERSION="@0@"'.format(meson.project_version()),
  include_directories : root_inc, implicit_include_directories : false,
  dependencies : quick_deps + [sim_search_dep, sim_check_dep, dependency('CLI11')],
  install : true, install_tag : 'tools')
