"""Fixtures for the tests of `lockstep-sim serve`."""

import contextlib
import functools
import re
import subprocess

import pytest

from harness import ServedCluster, run


@pytest.fixture
def simulator(build_dir):
    return build_dir / 'sim/lockstep-sim'


@pytest.fixture
def sim(simulator, tmp_path):
    """Runs lockstep-sim in tmp_path, like run()."""
    return functools.partial(run, simulator, cwd=tmp_path)


@pytest.fixture
def serve(programs, simulator):
    """Starts a ServedCluster with the given flags. No oracle may fail in it."""
    with contextlib.ExitStack() as stack:
        clusters = []

        def start(*flags):
            clusters.append(stack.enter_context(ServedCluster(programs)))
            return clusters[-1].serve(simulator, *flags)
        yield start
        for cluster in clusters:
            if cluster[1].process.returncode is None:  # the test has not checked the exit code
                cluster.finish()


@functools.cache
def _refusal_of(simulator, clock):
    """Returns why this system cannot have the clock, or None."""
    result = subprocess.run([simulator, 'serve', '--clock', clock, '--', 'true'], capture_output=True, text=True)
    if result.returncode == 2 and re.search('forbids|x86-64', result.stderr):
        return result.stderr.strip()
    assert result.returncode == 0, result.stderr
    return None


@pytest.fixture
def virtual_clock(simulator):
    """Skips the test where tracing is forbidden."""
    if refusal := _refusal_of(simulator, 'virtual'):
        pytest.skip(refusal)


@pytest.fixture
def exact_clock(simulator):
    """Skips the test where tracing or namespaces are forbidden."""
    if refusal := _refusal_of(simulator, 'exact'):
        pytest.skip(refusal)
