"""A pytest plugin that gives each test a simulated cluster. See docs/develop/test-frameworks.md.

A test with seeds or a simulated clock is the command of lockstep-sim, so it runs in a child pytest. Any other test
runs in this process, beside its cluster.
"""

from __future__ import annotations

import contextlib
import dataclasses
import http.client
import json
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import weakref
from pathlib import Path
from typing import Any, Generator, Iterable, Iterator, NoReturn, Sequence, cast

import pytest

# The cluster lives as long as this command, whose input closes even if pytest is killed.
_COMMAND = ('sh', '-c', 'echo "$LOCKSTEP_ENDPOINTS $LOCKSTEP_SIM_URL"; read code; exit $code')

# Set in a child, which uses the cluster of LOCKSTEP_ENDPOINTS. The first child writes the file _OUTCOME in this
# directory: why the test was skipped, or nothing.
_TEST_DIR = 'LOCKSTEP_TEST_DIR'
_OUTCOME = 'outcome.txt'
# A child must not distribute or retry its test, wait for input, or replace the files of its parent.
_CHILD_OPTIONS = {'numprocesses': 0, 'dist': 'no', 'tx': [], 'reruns': 0, 'usepdb': False, 'trace': False,
                  'lf': False, 'cacheclear': False, 'basetemp': None, 'xmlpath': None, 'htmlpath': None}
_PLUGINS_THAT_WRITE_THE_CACHE = 'lfplugin', 'nfplugin', 'stepwiseplugin'


class ControlError(Exception):
    """The simulator has refused a command."""


class Cluster:
    """`endpoints` has each member's HOST:PORT, and `urls` its http://HOST:PORT."""

    def __init__(self, endpoints: str, control_url: str) -> None:
        self.endpoints = endpoints.split(',')
        self.urls = [f'http://{endpoint}' for endpoint in self.endpoints]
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

    def settle(self) -> None:
        """Returns when faults have ended, delayed requests have arrived, and abandoned leases have expired."""
        self._post('settle', '')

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
        self.skipped = False
        self.xfailed = False  # by its marker
        self.stderr = tempfile.TemporaryFile()  # a full pipe would block the simulator

    def output(self) -> str:
        file = self.stderr.fileno()  # pread keeps the offset, which the simulator shares
        return os.pread(file, os.fstat(file).st_size, 0).decode(errors='replace').rstrip()


_RUNS: weakref.WeakKeyDictionary[pytest.Item, _Run] = weakref.WeakKeyDictionary()  # pytest 6 has no stash
_ERRORS: weakref.WeakSet[pytest.Item] = weakref.WeakSet()  # their current phase has called _error()


def _error(item: pytest.Item, message: str) -> NoReturn:
    """Fails a test that could not be judged, even if it has the marker xfail."""
    _ERRORS.add(item)
    pytest.fail(message, pytrace=False)


def _has_error(output: str) -> bool:
    """Such as an unused fault."""
    return bool(re.search('(?m)^lockstep-sim: error: ', output))


def _fail_with_exit(item: pytest.Item, program: str, code: int, output: str) -> NoReturn:
    message = f'{program} exited with code {code}:\n{output}'
    has_test_failed = code in (1, 124) or (code > 128 and code - 128 not in (signal.SIGINT, signal.SIGTERM))
    if not has_test_failed or _has_error(output):
        _error(item, message)
    pytest.fail(message, pytrace=False)


def _find_simulator(item: pytest.Item) -> str:
    # The first is the plugin's own installation: both site-packages and share/lockstep/python are three levels deep.
    path = [os.path.normpath(f'{__file__}/../../../../bin'), os.path.dirname(sys.executable), *os.get_exec_path()]
    program = shutil.which('lockstep-sim', path=os.pathsep.join(path))
    if not program:
        _error(item, f'lockstep-sim is neither beside {sys.executable} nor in PATH: install the wheel of Lockstep, '
               'or add the bin directory of its archive to PATH')
    return program


def _seed_list(seeds: Iterable[int]) -> str:
    if isinstance(seeds, range) and seeds.step == 1 and seeds:  # a long one would not fit in an argument
        return f'{seeds[0]}-{seeds[-1]}'
    return ','.join(map(str, seeds))


@dataclasses.dataclass
class _Settings:
    flags: list[str]  # of lockstep-sim
    seeds: str  # for --seed-list, or empty
    needs_child: bool


def _settings_of(item: pytest.Item) -> _Settings:
    def lockstep(*faults: str, seeds: Sequence[int] = (), kinds: str = '', nodes: int = 3, clock: str = 'real',
                 parallel: bool = False, flags: Sequence[str] = ()) -> _Settings:
        if kinds and not seeds:
            _error(item, 'the marker lockstep has kinds, so it needs seeds')
        clock = item.config.option.lockstep_clock or clock
        return _Settings(['--nodes', str(nodes), *(['--faults', kinds] if kinds else []),
                          *(['--clock', clock] if clock != 'real' else []),
                          *(['--jobs', '1'] if seeds and not parallel else []),
                          *(word for fault in faults for word in ('--fault', fault)), *flags],
                         (item.config.option.lockstep_seeds or _seed_list(seeds)) if seeds else '',
                         bool(seeds) or clock != 'real')

    marker = item.get_closest_marker('lockstep')
    if marker and isinstance(marker.kwargs.get('seeds'), Iterator):  # the tests of a class share their marker
        cast('dict[str, Any]', marker.kwargs)['seeds'] = list(marker.kwargs['seeds'])
    try:
        return lockstep(*marker.args, **marker.kwargs) if marker else lockstep()
    except TypeError as error:
        _error(item, f'the marker lockstep is invalid: {str(error).partition("() ")[2] or error}')


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption('--lockstep-seeds', metavar='SEEDS', default=os.environ.get('LOCKSTEP_SEEDS'),
                     help='Seeds, such as 7 or 1-500, that replace those of the marker lockstep (LOCKSTEP_SEEDS)')
    parser.addoption('--lockstep-clock', metavar='CLOCK', default=os.environ.get('LOCKSTEP_CLOCK'),
                     help='Clock of all tests with the fixture lockstep: real, virtual or exact (LOCKSTEP_CLOCK)')


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line('markers', 'lockstep(*faults, seeds, kinds, nodes, clock, parallel, flags): '
                            'configures the fixture lockstep')


@pytest.fixture
def lockstep(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """A new simulated cluster. It is healthy unless the marker lockstep names seeds or faults."""
    if request.config.pluginmanager.has_plugin(_Child.NAME):
        yield Cluster(os.environ['LOCKSTEP_ENDPOINTS'], os.environ['LOCKSTEP_SIM_URL'])
        return
    settings = _settings_of(request.node)
    if settings.needs_child:  # request.getfixturevalue() comes too late for that
        _error(request.node, 'a test with seeds or a clock must have the fixture lockstep as an argument')
    command = [_find_simulator(request.node), 'serve', *settings.flags, '--', *_COMMAND]
    run = _RUNS[request.node] = _Run()
    # In its own session, the cluster survives Ctrl-C until the fixtures that use it have cleaned up.
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=run.stderr, text=True,
                          start_new_session=True) as process:
        assert process.stdout
        endpoints, _, control_url = process.stdout.readline().strip().partition(' ')
        if control_url:
            yield Cluster(endpoints, control_url)
        code = int(run.failed or run.skipped)  # a skipped test need not use its faults
        process.communicate(f'{code}\n')
    if not control_url or process.returncode != code or (run.xfailed and _has_error(run.output())):
        _fail_with_exit(request.node, 'lockstep-sim', process.returncode, run.output())


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, Any, None]:
    report = (yield).get_result()
    if item in _ERRORS:
        _ERRORS.remove(item)
        report.outcome = 'failed'
        vars(report).pop('wasxfail', None)
    run = _RUNS.get(item)
    if run and not run.stderr.closed:
        run.failed |= report.failed
        run.skipped |= report.skipped
        run.xfailed |= hasattr(report, 'wasxfail') and item.get_closest_marker('xfail') is not None
        # The hints come when the simulator exits. pytest shows the sections of a teardown with a failed call.
        if report.when == 'teardown' or (run.failed and report.when == 'setup'):
            report.sections.append((f'Captured stderr of lockstep-sim {report.when}', run.output()))
        if report.when == 'teardown':
            run.stderr.close()


def pytest_terminal_summary(terminalreporter: Any) -> None:
    """Shows what weakens the verdict of a test that has passed. Python's warnings would fail it with -W error."""
    passed = {report.nodeid for report in terminalreporter.getreports('passed')}
    for report in terminalreporter.getreports(''):  # the report of a teardown has the sections of all phases
        if report.when == 'teardown' and report.nodeid in passed:
            output = '\n'.join(text for title, text in report.sections if 'lockstep-sim' in title)
            for warning in re.findall(r'(?m)^(?:lockstep-sim: )?(warning: .*)', output):
                terminalreporter.write_line(f'{report.nodeid}: lockstep-sim: {warning}', yellow=True)


def pytest_runtest_setup(item: pytest.Item) -> None:
    if 'lockstep' in getattr(item, 'fixturenames', ()) and not item.config.pluginmanager.has_plugin(_Child.NAME):
        settings = _settings_of(item)
        if settings.needs_child:  # which also runs the fixtures
            vars(item).update(setup=lambda: None, teardown=lambda: None,
                              runtest=lambda: _run_in_children(item, settings))


def _child_command(item: pytest.Item, directory: Path) -> list[str]:
    """The command that runs only this test. It also works later, and from another directory."""
    config, start = item.config, item.config.invocation_params.dir
    given = [str(word) for word in config.invocation_params.args]
    # A path that is also the value of an option stays. The child collects only its last argument.
    options = [word for word in given if word != '--' and given.count(word) > config.args.count(word)]
    options += (['-c', os.path.relpath(config.inipath, start)] if config.inipath else
                ['--rootdir', os.path.relpath(config.rootpath, start)])
    options += ['--runxfail'] if item.get_closest_marker('xfail') else []  # the parent applies the marker
    options += ['--no-cov'] if getattr(config.option, 'cov_source', None) else []
    names = [node.name for node in item.listchain() if isinstance(node, (pytest.Class, pytest.Item))]
    variables = [f'{name}={os.environ[name]}' for name in ('PYTHONPATH', 'PYTEST_ADDOPTS', 'PYTEST_PLUGINS')
                 if os.environ.get(name)]
    python = ['sh', '-c', 'exec "$0" "$@"'] if '=' in sys.executable else []  # env would take it for a variable
    return ['env', '-C', str(start), f'{_TEST_DIR}={directory}', *variables, *python, sys.executable, '-m', 'pytest',
            *options, '-q', '--tb=short', '::'.join([os.path.relpath(item.path, start), *names])]


def _run_guarded(command: list[str]) -> tuple[int, str]:
    """Returns the exit code and the output of lockstep-sim. It ends with the test, even if pytest is killed."""
    with tempfile.TemporaryFile('w+', errors='replace') as output:
        process = subprocess.Popen([*command[:2], '--stop-with-stdin', *command[2:]], stdin=subprocess.PIPE,
                                   stdout=output, stderr=output, start_new_session=True)
        try:
            process.wait()
        finally:
            process.communicate()
        output.seek(0)
        return process.returncode, output.read()


def _read(path: Path) -> str | None:
    return path.read_text(errors='replace') if path.exists() else None


def _run_in_children(item: pytest.Item, settings: _Settings) -> None:
    simulator = _find_simulator(item)
    parent = item.config.invocation_params.dir / (os.environ.get('LOCKSTEP_OUT') or tempfile.gettempdir())
    parent.mkdir(parents=True, exist_ok=True)
    name = re.sub(r'\W+', '-', item.name, flags=re.ASCII)[:60]
    directory = Path(tempfile.mkdtemp(prefix=f'lockstep-{name}-', dir=parent))
    if settings.seeds:
        arguments = ['hunt', *settings.flags, '--seed-list', settings.seeds, '--out', str(directory)]
    else:
        html = [] if '--html' in settings.flags else ['--html', f'{directory}/story.html']
        arguments = ['serve', *settings.flags, *html]
    command = [simulator, *arguments, '--', *_child_command(item, directory)]
    with contextlib.ExitStack() as cleanup:
        cleanup.callback(shutil.rmtree, directory)
        code, output = _run_guarded(command)
        outcome = _read(directory / _OUTCOME)
        if outcome:
            verb, _, reason = outcome.partition(' ')
            if verb == 'xfail':
                pytest.xfail(reason)
            pytest.skip(reason)
        if code != 0 or outcome is None:
            cleanup.pop_all()
            if code == 0:
                output += 'the test did not finish in the child process'
            elif settings.seeds:
                output = _read(directory / 'failures.txt') or output
            else:
                output += f'to repeat:\n{shlex.join(command)}'
            _fail_with_exit(item, f'lockstep-sim {arguments[0]}', code, output)
        item.add_report_section('call', 'lockstep-sim', output)


class _Child:
    """The plugin of a pytest that is the command of lockstep-sim."""

    NAME = 'lockstep-child'

    def __init__(self, directory: str) -> None:
        self.path = Path(directory, _OUTCOME)
        self.outcome: str | None = None

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if hasattr(report, 'context'):  # of a subtest
            return
        if report.skipped and isinstance(report.longrepr, tuple):
            self.outcome = 'skip ' + report.longrepr[2].removeprefix('Skipped: ')
        elif report.skipped:
            self.outcome = 'xfail ' + getattr(report, 'wasxfail', '').removeprefix('reason: ')
        elif report.when == 'call':
            self.outcome = ''

    def pytest_sessionfinish(self, exitstatus: int) -> None:
        if exitstatus == 0 and self.outcome is not None:
            with contextlib.suppress(FileExistsError, FileNotFoundError), self.path.open('x') as file:
                file.write(self.outcome)


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_cmdline_main(config: pytest.Config) -> Iterator[None]:
    directory = os.environ.pop(_TEST_DIR, None)  # a pytest that the test starts is no child
    if directory:
        config.pluginmanager.register(_Child(directory), _Child.NAME)
        config.args = config.args[-1:]
        vars(config.option).update(_CHILD_OPTIONS)
        for name in _PLUGINS_THAT_WRITE_THE_CACHE:
            config.pluginmanager.set_blocked(name)
    yield
