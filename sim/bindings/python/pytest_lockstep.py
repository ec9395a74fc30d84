"""A pytest plugin that gives each test a simulated cluster. See docs/develop/test-frameworks.md."""

from __future__ import annotations

import http.client
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import weakref
from typing import Any, Generator, Iterator, Sequence, cast

import pytest

# The cluster lives as long as this command, whose input closes even if pytest is killed.
_COMMAND = ('sh', '-c', 'echo "$LOCKSTEP_ENDPOINTS $LOCKSTEP_SIM_URL"; read code; exit $code')


class ControlError(Exception):
    """The simulator has refused a command."""


class Cluster:
    """`endpoints` has each member's HOST:PORT, and `urls` its http://HOST:PORT. `seed` may be None."""

    def __init__(self, endpoints: str, control_url: str, seed: int | None) -> None:
        self.endpoints = endpoints.split(',')
        self.urls = [f'http://{endpoint}' for endpoint in self.endpoints]
        self.seed = seed
        self._control = control_url.split('/')[2]

    def inject(self, fault: str) -> None:
        """Begins a fault such as 'crash node=leader for=2', or lets it wait for a request."""
        self._post('inject', fault)

    def advance(self, duration: float | str) -> None:
        """Advances the cluster's clock by a number of seconds, or by a duration such as '5m'."""
        self._post('advance', str(duration))

    def heal(self) -> None:
        """Ends current and planned faults."""
        self._post('heal', '')

    def _post(self, verb: str, argument: str) -> None:
        connection = http.client.HTTPConnection(self._control)  # unlike urllib, it ignores proxy variables
        try:
            connection.request('POST', f'/{verb}', argument.encode())
            error = json.load(connection.getresponse()).get('error')
        finally:
            connection.close()
        if error:
            raise ControlError(f'{verb}: {error}')


class _Run:
    """What the fixture shares with the report hook."""

    def __init__(self) -> None:
        self.failed = False
        self.stderr = tempfile.TemporaryFile()  # a full pipe would block the simulator

    def output(self) -> str:
        file = self.stderr.fileno()  # pread keeps the offset, which the simulator shares
        return os.pread(file, os.fstat(file).st_size, 0).decode(errors='replace').rstrip()


_RUNS: weakref.WeakKeyDictionary[pytest.Item, _Run] = weakref.WeakKeyDictionary()  # pytest 6 has no stash


def _find_simulator() -> str:
    # The first is the plugin's own installation: both site-packages and share/lockstep/python are three levels deep.
    path = [os.path.normpath(f'{__file__}/../../../../bin'), os.path.dirname(sys.executable), *os.get_exec_path()]
    program = shutil.which('lockstep-sim', path=os.pathsep.join(path))
    if not program:
        pytest.fail(f'lockstep-sim is neither beside {sys.executable} nor in PATH: install the wheel of Lockstep, '
                    'or add the bin directory of its archive to PATH', pytrace=False)
    return program


def _parse_seeds(text: str) -> Iterator[int]:
    for item in text.split(','):
        match = re.fullmatch(r'(\d+)(?:-(\d+))?', item.strip())
        seeds = match and range(int(match[1]), int(match[2] or match[1]) + 1)
        if not seeds:
            pytest.fail(f'--lockstep-seeds or LOCKSTEP_SEEDS: expected seeds such as 7 or 1-20,42, not {text!r}',
                        pytrace=False)
        yield from seeds


def _marker_flags(*faults: str, seeds: Sequence[int] = (), kinds: str = '', nodes: int = 3,
                  flags: Sequence[str] = ()) -> list[str]:
    if kinds and not seeds:
        pytest.fail('the marker lockstep has kinds, so it needs seeds', pytrace=False)
    return ['--nodes', str(nodes), *(['--faults', kinds] if kinds else []),
            *(word for fault in faults for word in ('--fault', fault)), *flags]


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption('--lockstep-seeds', metavar='SEEDS', default=os.environ.get('LOCKSTEP_SEEDS'),
                     help='Seeds, such as 7 or 1-500, that replace those of the marker lockstep (LOCKSTEP_SEEDS)')


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line('markers', 'lockstep(*faults, seeds, kinds, nodes, flags): configures the fixture lockstep')


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    marker = metafunc.definition.get_closest_marker('lockstep')
    if marker and isinstance(marker.kwargs.get('seeds'), Iterator):  # the tests of a class share their marker
        cast('dict[str, Any]', marker.kwargs)['seeds'] = list(marker.kwargs['seeds'])
    if marker and marker.kwargs.get('seeds') and 'lockstep' in metafunc.fixturenames:
        override = metafunc.config.getoption('lockstep_seeds')
        seeds = list(_parse_seeds(override) if override else marker.kwargs['seeds'])
        metafunc.parametrize('lockstep', seeds, indirect=True, ids=[f'seed{seed}' for seed in seeds])


@pytest.fixture
def lockstep(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """A new simulated cluster. It is healthy unless the marker lockstep names seeds or faults."""
    marker, seed = request.node.get_closest_marker('lockstep'), getattr(request, 'param', None)
    flags = _marker_flags(*marker.args, **marker.kwargs) if marker else []
    if seed is not None:
        flags += ['--seed', str(seed)]
    elif marker and marker.kwargs.get('seeds'):  # request.getfixturevalue() comes too late for parameters
        pytest.fail('a test with seeds must have the fixture lockstep as an argument', pytrace=False)
    command = [_find_simulator(), 'serve', *flags, '--', *_COMMAND]
    run = _RUNS[request.node] = _Run()
    # In its own session, the cluster survives Ctrl-C until the fixtures that use it have cleaned up.
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=run.stderr, text=True,
                          start_new_session=True) as process:
        assert process.stdout
        endpoints, _, control_url = process.stdout.readline().strip().partition(' ')
        if control_url:
            yield Cluster(endpoints, control_url, seed)
        process.communicate(f'{int(run.failed)}\n')
    if not control_url or process.returncode != int(run.failed):
        pytest.fail(f'lockstep-sim exited with code {process.returncode}:\n{run.output()}', pytrace=False)


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, Any, None]:
    outcome = yield
    run = _RUNS.get(item)
    if run and not run.stderr.closed:
        report = outcome.get_result()
        run.failed |= report.failed
        # The hints come when the simulator exits. pytest shows the sections of a teardown with a failed call.
        if run.failed and report.when != 'call':
            report.sections.append((f'Captured stderr of lockstep-sim {report.when}', run.output()))
        if report.when == 'teardown':
            run.stderr.close()
