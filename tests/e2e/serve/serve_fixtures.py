"""Fixtures for the tests of `lockstep-sim serve`."""

import contextlib
import functools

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
