# sim
subdir('disk')
subdir('history')

# The simulated world. Without implicit_include_directories : false, standard headers would be looked
# for among ours first.
sim_src = []
sim_cold_src = []
foreach layer : ['base', 'trace', 'plan', 'machine', 'check', 'report', 'workload', 'load', 'program', 'drills', 'faults',
    'world', 'explore']
  subdir(layer)
endforeach
sim_deps = [node_services_dep, sim_disk_dep, sim_check_dep, dependency('nlohmann_json'),
  dependency('absl_symbolize')]
# In no group: tests/repo/layers_test.py lets only these object files read the real clock, and hash addresses.
sim_clock_lib = static_library('sim_clock', 'base/heap.cc', 'world/processor_time.cc', page_template, kwargs : own,
  dependencies : sim_deps)
sim_hot_lib = static_library('sim_hot', sim_src, kwargs : own, dependencies : sim_deps, override_options : unity)
sim_lib = static_library('sim', sim_cold_src, kwargs : own + cold, dependencies : sim_deps,
  objects : [sim_hot_lib.extract_all_objects(recursive : false), sim_clock_lib.extract_all_objects(recursive : false)])
sim_dep = declare_dependency(link_with : sim_lib, include_directories : root_inc,
  dependencies : [node_services_dep, sim_disk_dep, sim_check_dep])

subdir('hunt')

# Hunts and the command line. CLI11 is heavy to compile: it is in program.cc alone.
sim_cli_src = sim_hunt_src + files('cli/explore_command.cc', 'cli/program.cc', 'cli/run_command.cc')
libdw_dep = dependency('libdw')
sim_cli_lib = static_library('sim_cli', sim_cli_src, objects : sim_version_lib.extract_all_objects(recursive : false),
  dependencies : [sim_dep, libdw_dep, dependency('CLI11')], kwargs : own + cold)
sim_cli_dep = declare_dependency(link_with : sim_cli_lib, dependencies : [sim_dep, libdw_dep])
meson.override_dependency('lockstep-sim', sim_cli_dep)
if is_subproject
  subdir_done()
endif

subdir('bindings')

if with_grpc
  install_headers('application.h', 'gtest.h', 'rapidcheck.h', 'simulator.h', subdir : 'lockstep/sim')
  simulator_lib = static_library('lockstep-sim', install : true,
    link_whole : [sim_lib, sim_disk_lib, sim_check_lib, sim_cli_lib])
  pkgconfig.generate(name : 'lockstep-sim', filebase : 'lockstep-sim', subdirs : 'lockstep',
    description : 'the deterministic simulator of Lockstep, for applications and state machines of your own',
    libraries : ['-L${libdir}', '-llockstep-sim', '-llockstep-common', libdw_dep] + common_system_deps,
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

sim_main_deps = quick_deps + [sim_cli_dep]
if with_grpc
  subdir('shell')
  sim_main_deps += sim_shell_deps
else
  sim_shell_src = []
  sim_main_deps += declare_dependency(compile_args : '-DLOCKSTEP_CORE_ONLY')
endif
# A library, because a program's own objects would be linked first.
sim_main_lib = static_library('sim_main', 'shell/main.cc', sim_shell_src, dependencies : sim_main_deps,
  kwargs : own + cold)

simulation_libs = request_path_libs + [sim_disk_lib, sim_lib]
lockstep_sim = executable('lockstep-sim', link_whole : simulation_libs + [sim_main_lib], dependencies : sim_main_deps,
  install : true, install_tag : 'tools')
