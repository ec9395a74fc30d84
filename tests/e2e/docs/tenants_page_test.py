"""The examples of docs/operate/tenants.md print what the page shows."""

import os

from harness import ROOT, run
from harness.auth import FAST_BCRYPT
from manual_pages import Block, parse

PAGE = 'docs/operate/tenants.md'


def test_examples(new_cluster, programs):
    member = new_cluster().start(FAST_BCRYPT).leader()
    env = {'LOCKSTEP_ENDPOINTS': member.client, 'PATH': f'{programs}:{os.environ["PATH"]}'}
    blocks = [step for step in parse(PAGE, (ROOT / PAGE).read_text()) if isinstance(step, Block)]
    assert blocks
    for block in blocks:
        result = run('bash', '-ec', block.code, env=env, code=None if block.output else 0)
        assert block.shows(result.stdout + result.stderr), f'{block.location} printed:\n{result.stdout}{result.stderr}'
