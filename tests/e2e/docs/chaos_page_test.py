"""The Python example of docs/develop/chaos-tests.md works as written. scripts/test-clients runs the Go example."""

import shutil

from chaos_page import STATES, follow
from harness import ROOT
from optional_tools import require


def test_python_example_passes_then_fails_then_is_fixed(build_dir, tmp_path):
    require('patch')
    example = shutil.copytree(ROOT / 'docs/examples/transfer', tmp_path / 'transfer')
    assert tuple(follow(build_dir / 'sim', example)) == STATES
