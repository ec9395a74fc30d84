# sim
subdir('disk')
subdir('history')

# The simulated world. Without implicit_include_directories : false, standard headers would be looked
# for among ours first.
sim_src = []
foreach layer : ['base', 'trace', 'plan', 'machine', 'check', 'report', 'workload', 'program', 'drills', 'faults',
    'world', 'explore']
  subdir(layer)
endforeach
sim_deps = [node_services_dep, import_dep, doctor_dep, sim_disk_dep, sim_check_dep, dependency('nlohmann_json')]
# In no group: tests/repo/layers_test.py lets only the object file of run.cc read the real clock.
sim_run_lib = static_library('sim_run', 'world/run.cc', page_template, kwargs : own, dependencies : sim_deps)
sim_lib = static_library('sim', sim_src, objects : sim_run_lib.extract_all_objects(recursive : false),
  kwargs : own, dependencies : sim_deps, override_options : unity)
sim_dep = declare_dependency(link_with : sim_lib, include_directories : root_inc,
  dependencies : [node_services_dep, import_dep, doctor_dep, sim_disk_dep, sim_check_dep])

subdir('hunt')

# CLI11 is heavy to compile: it is in program.cc alone.
sim_cli_src = files('cli/explore_command.cc', 'cli/program.cc', 'cli/run_command.cc')
sim_cli_lib = static_library('sim_cli', sim_cli_src,
  include_directories : root_inc, implicit_include_directories : false,
  dependencies : [sim_hunt_dep, dependency('CLI11')], override_options : unity)
sim_cli_dep = declare_dependency(link_with : sim_cli_lib, dependencies : sim_hunt_dep)
meson.override_dependency('lockstep-sim', sim_cli_dep)
if is_subproject
  subdir_done()
endif

if with_grpc
  install_headers('application.h', 'gtest.h', 'rapidcheck.h', 'simulator.h', subdir : 'lockstep/sim')
  simulator_lib = static_library('lockstep-sim', install : true,
    link_whole : [sim_cli_lib, sim_hunt_lib, sim_lib, sim_disk_lib, sim_check_lib])
  pkgconfig.generate(name : 'lockstep-sim', filebase : 'lockstep-sim', subdirs : 'lockstep',
    description : 'the deterministic simulator of Lockstep, for applications and state machines of your own',
    libraries : ['-L${libdir}', '-llockstep-sim', '-llockstep-common'] + common_system_deps,
    requires : 'lockstep')
endif

# Half of a run's time is SQLite's and the allocator's. Without sanitizers, which bring their own
# allocator, the program has a quicker one if it is there, and it has the libraries that it calls
# most in itself: a shared library calls even its own functions by way of a table.
quick_deps = []
if get_option('b_sanitize') == 'none'
  foreach name : ['libtcmalloc_minimal', 'sqlite3', 'protobuf']
    quick_deps += dependency(name, static : true, required : false)
  endforeach
endif

sim_main = files('shell/main.cc')
sim_main_deps = quick_deps + [sim_cli_dep]
if with_grpc
  sim_main += files('shell/child.cc', 'shell/command_hunt.cc', 'shell/control.cc', 'shell/front.cc',
    'shell/live_run.cc', 'shell/serve.cc')
  sim_main_deps += http_dep
endif

lockstep_sim = executable('lockstep-sim', sim_main, cpp_args : with_grpc ? [] : ['-DLOCKSTEP_CORE_ONLY'],
  include_directories : root_inc, implicit_include_directories : false,
  dependencies : sim_main_deps, override_options : unity,
  install : true, install_tag : 'tools')
