node_inspect_src = files('usage.cc')
