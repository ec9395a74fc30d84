"""Shared by the tests of the simulator's bindings: their page's examples, and checks of output and processes."""

import contextlib
import re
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


def repeat_line(printed):
    """The only command of lockstep-sim that a failed test has printed."""
    lines = re.findall(r'(?m)^ *(/\S*lockstep-sim serve .*)', printed)
    assert len(lines) == 1, printed
    return lines[0]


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


def assert_signal_leaves_no_process(*command, started, sent=signal.SIGKILL, **options):
    """The command is a test that gets a cluster, creates the file `started`, and waits."""
    with Background(*command, **options) as test:
        wait('the cluster', started.exists)
        processes, family = running_processes(), [test.process.pid]
        for member in family:
            family += [child for child, (_, parent) in processes.items() if parent == member]
        assert {'lockstep-sim', 'supervisor'} <= {processes[member][0] for member in family}
        test.finish(sent)
    wait('the exit of all descendants', lambda: not running_processes().keys() & family)
    started.unlink()
