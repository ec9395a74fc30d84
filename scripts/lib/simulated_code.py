"""Decides which product sources the simulator runs. tests/repo/layers_test.py keeps them deterministic."""

import os
import re

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))

PRODUCT = ('core', 'storage', 'net', 'server')
NOT_SIMULATED = ('core/base/parsing.', 'net/shell/', 'server/shell/', 'server/tools/')
SIMULATED_TOOLS = ('server/tools/ctl/import/', 'server/tools/ctl/doctor/')


def is_simulated(path: str) -> bool:
    """`path` is relative to the repository's root."""
    return path.startswith(SIMULATED_TOOLS) or (path.split('/')[0] in PRODUCT and not path.startswith(NOT_SIMULATED))


def product_sources(root: str = ROOT) -> list[str]:
    """All .cc files of the product, sorted."""
    return sorted(os.path.relpath(os.path.join(directory, name), root)
                  for top in PRODUCT for directory, _, names in os.walk(os.path.join(root, top))
                  for name in names if name.endswith('.cc'))


def directory_of(path: str) -> str:
    """The directory under which a file is reported: core/raft, server/node/etcd."""
    return '/'.join(path.split('/')[:-1][:4 if path.startswith(SIMULATED_TOOLS) else 3])


def code_lines(path: str) -> int:
    """Counts the lines that are neither empty nor only a comment."""
    with open(os.path.join(ROOT, path), encoding='utf-8') as file:
        return sum(1 for line in file if not re.match(r'\s*(//|$)', line))
