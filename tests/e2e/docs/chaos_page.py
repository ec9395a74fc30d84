"""Runs the commands of one example of docs/develop/chaos-tests.md, and compares their output with the page.

usage: chaos_page.py SIMULATOR_DIR EXAMPLE_COPY

A block `sh` must exit with 0, and `sh fails` with 1; its numbers may vary. Prints TAP, for scripts/test-clients.
"""

import os
import re
import sys
from pathlib import Path

from harness import ROOT, run
from manual_pages import Block

PAGE = (ROOT / 'docs/develop/chaos-tests.md').read_text()
STATES = ('passes without faults', 'fails in a hunt', 'passes a hunt after its fix')


def follow(simulator_dir, example):
    """Yields each of STATES once it is checked. Patches the files in `example`."""
    section, = (text for text in PAGE.split('\n## ') if f'(../examples/{example.name}/' in text)
    assert f'```diff\n{(example / "fix.patch").read_text()}```' in section, 'the page shows another patch'
    blocks = re.findall(r'^```sh( fails)?\n(.*?)^```\n\n```output\n(.*?)^```$', section, re.DOTALL | re.MULTILINE)
    for state, (fails, commands, output) in zip(STATES, blocks, strict=True):
        printed = run('bash', '-ec', commands, code=1 if fails else 0, cwd=example, timeout=400,
                      env={'PATH': f'{simulator_dir}:{os.environ["PATH"]}'}).stdout
        pattern = re.sub(r'\d+', '...', output) if fails else output
        assert Block('', '', commands, None, pattern).shows(printed), f'the page shows:\n{output}\nnot:\n{printed}'
        yield state


if __name__ == '__main__':
    print(f'1..{len(STATES)}', flush=True)
    for number, checked in enumerate(follow(sys.argv[1], Path(sys.argv[2])), 1):
        print(f'ok {number} - the example {checked}', flush=True)
