# The page that tells a run, as C++.
page_template = custom_target('page_template', output : 'page_template.cc',
  input : files('page.html', 'page.css', 'page_data.js', 'page_draw.js', 'page_panel.js', 'page.js'),
  command : [import('python').find_installation('python3'), files('embed.py'), '@INPUT@', '@OUTPUT@'])
sim_src += files(
  'page.cc',
)
