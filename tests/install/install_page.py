"""The commands of docs/operate/install.md, which the tests of this directory run."""

import sys

from harness import ROOT

sys.path.append(str(ROOT / 'tests/e2e/docs'))

from manual_pages import Block, parse  # noqa: E402

PROGRAMS = ('lockstepd', 'lockstepctl', 'lockstep-bench', 'lockstep-sim')


def blocks(anchor):
    steps = parse('', (ROOT / 'docs/operate/install.md').read_text())
    return [step for step in steps if isinstance(step, Block) and step.section == f'#{anchor}']


def block(anchor):
    only, = blocks(anchor)
    return only
