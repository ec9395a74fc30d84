"""The task pages of docs/operate/ work as written. Selecting a page runs its whole walkthrough."""

import functools
import os
import sys

import pytest

import manual_reader
from harness import ROOT, run
from manual_machines import ISOLATE
from manual_pages import Block
from manual_reader import BUMP_SNAPSHOT, PAGES, PRECONDITIONS, REPLACEMENTS, WALKTHROUGHS
from optional_tools import require

pytestmark = pytest.mark.skipif(os.geteuid() != 0 or run(*ISOLATE, 'true', code=None).returncode != 0,
                                reason='needs root and namespaces')


@functools.cache
def follow(programs, *pages):
    require('/usr/sbin/adduser', 'curl', 'etcd', 'etcdctl', 'ip', 'openssl')
    return run(*ISOLATE, sys.executable, manual_reader.__file__, programs, *pages, code=None, timeout=600,
               env={'PYTHONPATH': ROOT / 'tests/e2e'})


@pytest.mark.parametrize('page', PAGES)
def test_page(page, programs):
    pages = next(pages for pages in WALKTHROUGHS if page in pages)
    result = follow(programs, *pages)
    failed = [each for each in pages if each not in result.stdout.split()]
    if page in failed:
        pytest.fail(result.stderr if page == failed[0] else f'not reached, because {failed[0]} has failed')


def test_every_block_has_run(programs):
    executed = {location for pages in WALKTHROUGHS for location in follow(programs, *pages).stdout.split()}
    steps = [step for page in PAGES.values() for step in page
             if step.section != BUMP_SNAPSHOT or not manual_reader.etcdutl_bumps()]
    assert not {step.location for step in steps if isinstance(step, Block) and not step.skip_reason} - executed
    assert not {*PRECONDITIONS, *REPLACEMENTS} - {step.section for step in steps}
