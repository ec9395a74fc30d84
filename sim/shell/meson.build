sim_shell_src = files(
  'child.cc', 'client_process.cc', 'clocked_run.cc', 'command_faults.cc', 'command_hunt.cc', 'command_runner.cc',
  'command_verdict.cc', 'control.cc', 'control_request.cc', 'crash_trace.cc', 'endpoints.cc', 'fault_shrinker.cc',
  'front.cc', 'journal.cc', 'live_recording.cc', 'live_run.cc', 'member_ports.cc', 'os/private_network.cc',
  'os/process_image.cc', 'serve.cc', 'settler.cc', 'stand_in.cc', 'stand_in_process.cc', 'starvation_meter.cc',
  'stdin_guard.cc', 'supervisor.cc', 'test_output.cc', 'unused_faults.cc', 'wire.cc')

# The tracer of the virtual clocks.
tracer_src = files('clock/unsupported.cc')
tracer_deps = [absl_dep]
if host_machine.cpu_family() == 'x86_64'
  tracer_src += files(
    'clock/call_effects.cc', 'clock/call_log.cc', 'clock/interceptor.cc', 'clock/isolation.cc',
    'clock/outside_peers.cc', 'clock/quiescence.cc', 'clock/root_process.cc', 'clock/schedule.cc',
    'clock/shared_clock.cc', 'clock/socket_address.cc', 'clock/sockets.cc', 'clock/stalls.cc',
    'clock/system_calls.cc', 'clock/thread_table.cc', 'clock/timed_wait.cc', 'clock/timekeeper.cc',
    'clock/timers.cc', 'clock/tracee.cc', 'clock/tracer.cc', 'clock/tracer_signals.cc',
    'clock/virtual_machine.cc', 'clock/virtual_time.cc')
  tracer_deps += dependency('libseccomp')
endif
tracer_lib = static_library('sim_tracer', tracer_src, dependencies : tracer_deps,
  kwargs : own + cold)
sim_shell_deps = [declare_dependency(link_with : tracer_lib, dependencies : tracer_deps), server_dep]
