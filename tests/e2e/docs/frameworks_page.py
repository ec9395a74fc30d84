"""Shared by the tests of the simulator's bindings: the examples of their page, and a check for leftover processes."""

import contextlib
import signal
from pathlib import Path

from harness import ROOT, Background, wait
from installed import code_blocks
from manual_pages import Block

PAGE = (ROOT / 'docs/develop/test-frameworks.md').read_text()


def example(heading, language):
    """Returns a section's source code, its `sh` blocks, and a function that asserts its output."""
    section, = (text for text in PAGE.split('\n## ') if text.startswith(f'{heading}\n'))
    (source,), (output,) = code_blocks(section, language), code_blocks(section, 'output')

    def assert_output(printed):
        assert Block('', '', '', None, output).shows(printed), f'the page shows:\n{output}\nnot:\n{printed}'
    return source, code_blocks(section, 'sh'), assert_output


def running_processes():
    """Maps the ID of each process that is no zombie to its name and its parent's ID."""
    processes = {}
    for path in Path('/proc').glob('[0-9]*'):
        with contextlib.suppress(OSError):  # it has exited
            name, _, fields = (path / 'stat').read_text(errors='replace').partition('(')[2].rpartition(')')
            state, parent = fields.split()[:2]
            if state != 'Z':
                processes[int(path.name)] = name, int(parent)
    return processes


def assert_kill_leaves_no_process(*command, **options):
    """The command is a test that starts a cluster, prints "serving", and waits."""
    with Background(*command, **options) as test:
        wait('the cluster', lambda: any('serving' in line for line in test.out))
        processes, family = running_processes(), [test.process.pid]
        for member in family:
            family += [child for child, (_, parent) in processes.items() if parent == member]
        assert {'lockstep-sim', 'sh'} <= {processes[member][0] for member in family}
        test.finish(signal.SIGKILL)
    wait('the exit of all descendants', lambda: not running_processes().keys() & family)
