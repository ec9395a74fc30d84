# Installs each program's manual page, generated from its --help, and its shell completion. lockstepctl generates its
# own completion; the others share a script that reads --help.
programs = [['lockstep-sim', lockstep_sim, 'tools']]
if with_grpc
  programs += [['lockstepd', lockstepd, 'server'], ['lockstepctl', lockstepctl, 'tools'],
    ['lockstep-bench', lockstep_bench, 'tools']]
endif
foreach program : programs
  custom_target(program[0] + '.1', output : program[0] + '.1', capture : true,
    command : [python, files('manual_page.py'), program[1],
      meson.project_version()],
    install : true, install_dir : get_option('mandir') / 'man1', install_tag : program[2])
  if program[0] != 'lockstepctl'
    install_data('completion.bash', rename : program[0],
      install_dir : get_option('datadir') / 'bash-completion/completions', install_tag : program[2])
  endif
endforeach
if with_grpc
  # Debian's zsh has a separate directory for completions from packages.
  zsh_folder = get_option('prefix') == '/usr' ? 'zsh/vendor-completions' : 'zsh/site-functions'
  foreach shell : [['bash', 'lockstepctl.bash', 'bash-completion/completions'],
      ['zsh', '_lockstepctl', zsh_folder], ['fish', 'lockstepctl.fish', 'fish/vendor_completions.d']]
    custom_target('completion_' + shell[0], output : shell[1], capture : true,
      command : [lockstepctl, 'completion', shell[0]],
      install : true, install_dir : get_option('datadir') / shell[2], install_tag : 'tools')
  endforeach
endif
