sim_disk_src = files('directory_tree.cc', 'disk.cc', 'file_image.cc', 'sharing.cc', 'vfs.cc')
sim_disk_lib = static_library('sim_disk', sim_disk_src,
  include_directories : root_inc,
  dependencies : [core_dep, sqlite_dep, absl_dep], override_options : unity)
sim_disk_dep = declare_dependency(link_with : sim_disk_lib, include_directories : root_inc,
  dependencies : [core_dep, sqlite_dep, absl_dep])
