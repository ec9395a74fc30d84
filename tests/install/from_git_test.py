"""From a git URL of this repository's HEAD, and outside the checkout, the manual's commands build what they promise.

Each case compiles for minutes, so only scripts/check-release runs this file. It needs root. The builds use the caller's
compiler cache; an ordinary user then installs and runs the results.
"""

import re
import shutil
import tempfile
from pathlib import Path

import pytest

from harness import ROOT, run
from install_page import PROGRAMS, block, blocks

USER = 65534


@pytest.fixture
def home():
    with tempfile.TemporaryDirectory() as path:
        yield Path(path)


def with_url(text):
    assert 'file:///path/to/lockstep' in text
    return text.replace('file:///path/to/lockstep', ROOT.as_uri())


def first_block(page, language):
    return re.findall(rf'^```{language}\n(.*?)^```$', page, re.DOTALL | re.MULTILINE)[0]


def build(home, script):
    # The compiler and the cache's settings are those of scripts/build, so that its entries can match.
    cache = run('ccache', '--get-config', 'cache_dir').stdout.strip()
    run('bash', '-ec', script, cwd=home, timeout=4 * 3600,
        env={'HOME': home, 'PATH': '/usr/bin:/usr/sbin', 'CXX': 'ccache g++', 'CCACHE_DIR': cache,
             'CCACHE_BASEDIR': home, 'CCACHE_NOHASHDIR': 1})


def as_user(home, script, code=0):
    """The namespaces keep the manual's ports private, and end whatever a failed script leaves running."""
    run('chown', '-R', f'{USER}:{USER}', home)
    return run('unshare', '--net', '--pid', '--fork', '--kill-child', '--mount-proc',
               'sh', '-c', 'ip link set lo up && "$@"', '-', 'setpriv', f'--reuid={USER}', f'--regid={USER}',
               '--clear-groups', 'env', '-i', f'HOME={home}', 'PATH=/usr/bin', 'bash', '-ec', script,
               cwd=home, code=code, timeout=900).stdout


def add_wrap(home, page):
    (home / 'subprojects').mkdir()
    (home / 'subprojects/lockstep.wrap').write_text(with_url(first_block(page, 'ini')))


def test_programs(home):
    compile_step, install = blocks('from-source')
    check = block('check-the-installation')
    build(home, with_url(compile_step.code))
    printed = as_user(home, f'cd lockstep\n{install.code}cd ..\nrm -rf lockstep\n{check.code}'
                            'lockstep-sim hunt --seeds 3 -- lockstepctl put a b --timeout 60s\n' +
                            ''.join(f'.local/bin/{name} --version\n' for name in PROGRAMS))
    assert check.shows(printed) and '3 passed, 0 failed' in printed


def test_simulator_as_subproject(home):
    page = (ROOT / 'docs/develop/tutorial.md').read_text()
    shutil.copytree(ROOT / 'docs/examples', home, dirs_exist_ok=True)
    add_wrap(home, page)
    build(home, first_block(page, 'sh'))
    assert (home / 'subprojects/lockstep/.git').is_dir(), 'Meson has used an installed Lockstep'
    as_user(home, first_block(page, 'sh fails'), code=1)
    assert (home / 'hunt/01-each-job-has-one-result/shrunk.txt').is_file()


def test_client_as_subproject(home, new_cluster):
    """The application talks to a member from --build-dir."""
    page, = (text for text in map(Path.read_text, ROOT.glob('docs/develop/*.md')) if "project('greet'" in text)
    (home / 'meson.build').write_text(first_block(page, 'meson'))
    (home / 'greet.cc').write_text(first_block(page, 'cpp'))
    add_wrap(home, page)
    build(home, 'meson setup build && ninja -C build greet')
    assert (home / 'subprojects/lockstep/.git').is_dir(), 'Meson has used an installed Lockstep'
    cluster = new_cluster().start()
    cluster.put('greeting', 'none')
    assert run(home / 'build/greet', cluster[1].client).stdout == first_block(page, 'output')
