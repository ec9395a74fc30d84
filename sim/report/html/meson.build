# The page that tells a run, as C++.
page_template = custom_target('page_template', output : 'page_template.cc',
  input : files('page.html', 'page.css', 'page_data.js', 'page_proof.js', 'page_labels.js',
    'page_draw.js', 'page_draw_clients.js', 'page_draw_faults.js', 'page_draw_messages.js',
    'page_draw_overview.js', 'page_draw_proof.js', 'page_panel.js', 'page_program_data.js',
    'page_program.js', 'page.js'),
  command : [python, files('embed.py'), '@INPUT@', '@OUTPUT@'])
sim_cold_src += files(
  'page.cc',
)
