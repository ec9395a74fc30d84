"""Options, fixtures and the TAP reporter for all tests that run under pytest.

usage: /usr/bin/python3 -m pytest tests/e2e/api/kv_limits_test.py [-k CASE] [--build-dir=DIR] [--programs=DIR]
"""

import contextlib
import sys
from pathlib import Path

import pytest

pytest.register_assert_rewrite('harness')

from harness import ETCD_MODE, NATIVE, ROOT, Cluster  # noqa: E402
from optional_tools import skip_reason  # noqa: E402


def pytest_addoption(parser):
    def directory(text):
        return Path(text).resolve()
    group = parser.getgroup('lockstep')
    group.addoption('--build-dir', type=directory, default=ROOT / 'build', help="Meson's build directory")
    group.addoption('--programs', type=directory, help='directory of lockstepd and lockstepctl (BUILD_DIR/server)')
    group.addoption('--old-programs', type=directory, help='directory of the programs of the previous release')
    group.addoption('--tap', action='store_true', help='print TAP on stdout, and the usual report on stderr')


@pytest.fixture(scope='session')
def build_dir(pytestconfig):
    return pytestconfig.option.build_dir


@pytest.fixture(scope='session')
def programs(pytestconfig, build_dir):
    return pytestconfig.option.programs or build_dir / 'server'


@pytest.fixture(scope='session')
def old_programs(pytestconfig):
    """Tests that use this fixture are deselected without --old-programs, which scripts/try-upgrade passes."""
    return pytestconfig.option.old_programs


def pytest_collection_modifyitems(config, items):
    if not config.option.old_programs:
        deselected = [item for item in items if 'old_programs' in item.fixturenames]
        config.hook.pytest_deselected(items=deselected)
        items[:] = [item for item in items if item not in deselected]


def cluster_factory(programs):
    """A function that creates a Cluster without starting it. The fixture closes the cluster."""
    with contextlib.ExitStack() as stack:
        def create(size=1, mode=NATIVE, programs=programs, **options):
            return stack.enter_context(Cluster(programs, size, mode, **options))
        yield create


@pytest.fixture
def new_cluster(programs):
    yield from cluster_factory(programs)


@pytest.fixture(scope='module')
def new_module_cluster(programs):
    yield from cluster_factory(programs)


@pytest.fixture
def member(new_cluster):
    """The only member of a new cluster, not yet started."""
    return new_cluster()[1]


@pytest.fixture
def etcd_member(new_cluster):
    """The only member of a new cluster of lockstepd in etcd mode, not yet started."""
    return new_cluster(1, ETCD_MODE)[1]


def skip_if_tool_is_missing(report, node, error):
    if reason := skip_reason(error):
        report.outcome, report.longrepr = 'skipped', (str(node.path), 1, reason)


@pytest.hookimpl(hookwrapper=True)
def pytest_make_collect_report(collector):
    report = (yield).get_result()
    if report.failed:
        error = report.call.excinfo.value
        skip_if_tool_is_missing(report, collector, error.__cause__ or error)  # pytest wraps an ImportError


def pytest_sessionfinish(session, exitstatus):
    """A file that is skipped as a whole has no cases, which is otherwise an error."""
    reports = session.config.pluginmanager.get_plugin('terminalreporter').stats
    if exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED and 'skipped' in reports:
        session.exitstatus = pytest.ExitCode.OK


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    report = (yield).get_result()
    if call.excinfo:
        skip_if_tool_is_missing(report, item, call.excinfo.value)
    if report.failed:
        report.sections += [(f'Logs of {cluster.directory}', cluster.log_tails()) for cluster in list(Cluster.active)]


class TapReporter:
    """Prints one TAP line per case, for Meson and scripts/count_tests.py.

    A case fails if its setup, its body or its teardown fails. A file that fails or skips during collection counts as
    one case. An expected failure is a TODO.
    """

    def __init__(self, output):
        self.output = output
        self.count = 0
        self.uncollected = []
        self.phases = []

    def pytest_collectreport(self, report):
        if not report.passed:
            self.uncollected.append(report)

    def pytest_collection_finish(self, session):
        # The plan comes first, so that Meson notices a run that stops halfway.
        print(f'1..{len(self.uncollected) + len(session.items)}', file=self.output, flush=True)
        for report in self.uncollected:
            self.print_case(report)

    def pytest_runtest_logreport(self, report):
        self.phases.append(report)
        if report.when == 'teardown':
            self.print_case(max(self.phases, key=lambda phase: (phase.failed, phase.skipped)))
            self.phases.clear()

    def print_case(self, report):
        self.count += 1
        name = report.nodeid.split('::', 1)[-1].replace('#', '_')  # '#' would start a directive
        text = f'ok {self.count} - {name}'
        if report.failed:
            text = f'not {text}\n{getattr(report.longrepr, "reprcrash", None) or report.longreprtext}'
        elif hasattr(report, 'wasxfail'):
            text = f'not {text} # TODO {report.wasxfail}'
        elif report.skipped:
            text += f' # SKIP {report.longrepr[2].removeprefix("Skipped: ")}'
        print('\n# '.join(text.splitlines()), file=self.output, flush=True)


@pytest.hookimpl(tryfirst=True)
def pytest_configure(config):
    if config.option.tap:
        config.pluginmanager.register(TapReporter(sys.stdout))
        sys.stdout = sys.stderr  # pytest creates its own reporter next, on sys.stdout
