"""The examples of docs/data-model.md print what the page shows, apart from empty lines."""

from harness import ROOT, Background, run, wait
from manual_pages import Block, parse
from optional_tools import require

PAGE = 'docs/data-model.md'


def output_of(block, env):
    command = ['bash', '-ec', block.code]
    if 'Ctrl-C' not in block.code:
        return run(*command, env=env).stdout
    with Background(*command, env=env) as process:
        wait(f'the output of {block.location}', lambda: block.shows('\n'.join(process.out)))
        return '\n'.join(process.out)


def test_examples(etcd_member):
    require('etcdctl')
    etcd_member.start()
    env = {'ETCDCTL_ENDPOINTS': etcd_member.client, 'ETCDCTL_DIAL_TIMEOUT': '60s', 'ETCDCTL_COMMAND_TIMEOUT': '60s'}
    blocks = [step for step in parse(PAGE, (ROOT / PAGE).read_text()) if isinstance(step, Block)]
    assert blocks
    for block in blocks:
        printed = output_of(block, env)
        assert block.output and block.shows(printed), f'{block.location} printed:\n{printed}'
        assert len([line for line in printed.splitlines() if line]) == len(block.output.splitlines()), block.location
