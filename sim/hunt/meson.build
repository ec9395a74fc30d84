# What searches among runs: real time and processes are around the simulation, not in it.
sim_hunt_src = files('application_report.cc', 'breakpoints.cc', 'changed_code.cc', 'crash_site.cc', 'git_diff.cc',
  'hunt.cc', 'hunt_record.cc', 'hunt_report.cc', 'junit_report.cc', 'line_table.cc', 'run_report.cc', 'seed_list.cc',
  'seed_picker.cc', 'shrink.cc', 'shrink_report.cc', 'simulator.cc', 'spare_capacity.cc', 'starved_runs.cc',
  'subject.cc', 'worker_pool.cc')
# --git-dir: a copy of the sources inside another repository has no commit.
sim_version = vcs_tag(input : 'version.cc.in', output : 'version.cc',
  command : ['git', '-C', meson.project_source_root(), '--git-dir=.git', 'describe', '--always', '--dirty'])
# In no group, because it changes with each commit.
sim_version_lib = static_library('sim_version', sim_version, kwargs : own, dependencies : sim_dep)
