# A project of its own: copy this directory (docs/develop/tutorial.md).
project('lockstep-examples', 'cpp', default_options : ['cpp_std=c++20', 'buildtype=debugoptimized'])

# Installed libraries, or else the subproject.
options = ['libraries=sim,node']
sim = dependency('lockstep-sim', default_options : options)
node = dependency('lockstep-node', default_options : options)

executable('worker-sim', 'worker/worker_sim.cc', dependencies : sim)
worker_test = executable('worker-test', 'worker/worker_test.cc', build_by_default : false,
  dependencies : [sim, dependency('gtest_main'), meson.get_compiler('cpp').find_library('rapidcheck')])
test('worker', worker_test, workdir : meson.current_source_dir(), timeout : 300,
  env : {'RC_PARAMS' : 'seed=1 max_success=10'})

executable('ledger-sim', 'ledger/ledger_sim.cc', dependencies : sim)
executable('ledger', 'ledger/ledger.cc', dependencies : node)
