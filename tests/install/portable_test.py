"""The archive and the wheel install and run on this machine, also by the pages on chaos tests that start from them.

minimal_roots_test.py tries them on other systems.
"""

import importlib
import re
import shutil
import sys
import tempfile
from pathlib import Path

import pytest

from harness import ROOT, run
from install_page import PROGRAMS, block
from optional_tools import require

sys.path.append(str(ROOT / 'tests/e2e/docs'))

import chaos_page  # noqa: E402
import frameworks_page  # noqa: E402
from installed import code_blocks  # noqa: E402

pytestmark = pytest.mark.skipif(not shutil.which('dpkg-query'), reason='packages are made on Debian')
PACKAGE = ROOT / 'scripts/package'


@pytest.fixture(scope='module')
def packages(build_dir):
    require('patchelf')
    for module in 'wheel', 'ensurepip':
        importlib.import_module(module)  # skips the tests if it is missing
    with tempfile.TemporaryDirectory(prefix='with space ') as path:  # pytest would keep the large files of tmp_path
        run(PACKAGE, '--archive', '--wheel', '--from-build', build_dir, '--dir', path, timeout=900)
        yield Path(path).resolve()


@pytest.fixture(scope='module', params=['archive', 'wheel'])
def prefix(request, packages):
    if request.param == 'archive':
        run('bash', '-ec', block('from-the-archive').code, cwd=packages)
        run('sha256sum', '--check', 'SHA256SUMS', cwd=packages / 'lockstep')
        return (packages / 'lockstep').rename(packages / 'moved')
    # Running pip from its own wheel saves the seconds that installing it would take.
    pip = max(Path('/usr/share/python-wheels').glob('pip-*.whl'))
    run(sys.executable, '-m', 'venv', '--without-pip', packages / 'venv')
    run(packages / 'venv/bin/python', pip / 'pip', '--isolated', 'install', '--no-index', *packages.glob('*.whl'),
        timeout=300)
    return packages / 'venv'


def test_only_glibc_and_libgcc_come_from_the_system(prefix, tmp_path):
    (tmp_path / 'libssl.so.3').write_text('not the bundled library')
    listing = run('ldd', *(prefix / 'bin' / name for name in PROGRAMS), env={'LD_LIBRARY_PATH': tmp_path}).stdout
    outside = {name for name, path in re.findall(r'(\S+) => (.*)', listing) if not path.startswith(str(prefix))}
    assert outside == {'libc.so.6', 'libm.so.6', 'libgcc_s.so.1'}


def test_no_file_needs_a_newer_glibc_than_the_wheel_declares(prefix, packages):
    wheel, = packages.glob('*.whl')
    declared, = re.findall(r'manylinux_2_(\d+)', wheel.name)
    headers = run('objdump', '-p', *prefix.glob('bin/lockstep*'), *prefix.glob('libexec/lockstep/*'),
                  env={'LC_ALL': 'C'}).stdout
    required = ''.join(re.findall(r'required from lib[cm]\.so\.6:\n((?:    .*\n)+)', headers))
    assert max(map(int, re.findall(r'GLIBC_2\.(\d+)', required))) == int(declared)


def test_archive_has_a_systemd_unit(packages):
    archive, = packages.glob('*.tar.gz')
    files = run('tar', '-xzOf', archive, '--wildcards', '*/share/lockstep/systemd/*').stdout
    assert 'ExecStart=/opt/lockstep/bin/lockstepd --config /etc/lockstep/node.toml' in files and 'node-id = 1' in files


def test_licenses(prefix):
    licenses = prefix / 'share/doc/lockstep/licenses'
    terms, = licenses.glob('libmicrohttpd*.copyright')
    assert 'LGPL' in terms.read_text() and (licenses / 'common-licenses/LGPL-2.1').is_file()
    assert 'GCC RUNTIME LIBRARY EXCEPTION' in (licenses / 'libstdc++6.copyright').read_text()
    assert {'openssl', 'grpc', 'cli11'} <= set(re.findall(r' (\S+)=', (licenses / 'packages.txt').read_text()))


def test_member_runs_through_symbolic_links(prefix, new_cluster, tmp_path):
    for name in PROGRAMS:
        (tmp_path / name).symlink_to(prefix / 'bin' / name)
    member = new_cluster(programs=tmp_path).start()[1]
    # To supervise a command, lockstepctl executes itself again.
    assert 'held' in member.ctl('lock', 'name', '--ttl', '60s', '--', 'echo', 'held').stdout


def test_command_of_a_hunt_inherits_no_library_path(prefix, tmp_path):
    run('env', '-u', 'LD_LIBRARY_PATH', prefix / 'bin/lockstep-sim', 'hunt', '--seeds', '1', '--', 'sh', '-c',
        'test -z "$LD_LIBRARY_PATH" && "$0" put a b --timeout 60s', prefix / 'bin/lockstepctl', cwd=tmp_path)


def test_bindings_are_installed(prefix):
    run('diff', '-r', '--exclude=__pycache__', ROOT / 'sim/bindings/go', prefix / 'share/lockstep/go')
    run('diff', '-r', '--exclude=__pycache__', ROOT / 'sim/bindings/python', prefix / 'share/lockstep/python')


def test_pytest_example(prefix, tmp_path):
    source, (by_entry_point, by_name), assert_output = frameworks_page.example('pytest', 'python')
    (tmp_path / 'test_counter.py').write_text(source)
    # The plugin must find lockstep-sim, which is not in PATH.
    env = {'PREFIX': prefix, 'PATH': '/usr/bin:/bin', 'LOCKSTEP_SEEDS': '', 'PYTHON': sys.executable,
           'LOCKSTEP_OUT': tmp_path}
    commands = [by_name]
    if prefix.name == 'venv':
        site_packages, = prefix.glob('lib/*/site-packages')
        (site_packages / 'pytest.pth').write_text(str(Path(pytest.__file__).parents[1]))  # needs no registry
        env['PYTHON'] = prefix / 'bin/python'
        commands.append(by_entry_point)
    for command in commands:
        script = 'python3() { "$PYTHON" "$@"; }\n' + command
        printed = run('bash', '-ec', script, code=1, cwd=tmp_path, env=env).stdout
        assert_output(printed)
        assert 'test_counter.py .' in printed and 'ERROR' not in printed, printed


@pytest.mark.parametrize('pattern', ['*.whl', '*.tar.gz'])
def test_tutorial_on_chaos_tests(packages, pattern):
    """Follows the Python example. scripts/test-clients follows the Go example."""
    require('patch')
    install, = (code for code in code_blocks(chaos_page.PAGE.split('\n## ')[0], 'sh') if pattern in code)
    home = Path(tempfile.mkdtemp(dir=packages))
    package, = packages.glob(pattern)
    shutil.copy(package, home)
    printed = run('bash', '-ec', f'{install}command -v lockstep-sim; pwd', cwd=home, env={'PATH': '/usr/bin:/bin'},
                  timeout=600).stdout
    simulator, examples = map(Path, printed.splitlines()[-2:])
    assert simulator.is_relative_to(home)
    states = chaos_page.follow(simulator.parent, examples / 'transfer')
    if pattern == '*.whl':
        assert tuple(states) == chaos_page.STATES
    else:  # the programs are the same, so the hunts need not run again
        assert next(states) == chaos_page.STATES[0]


def test_incomplete_build_leaves_no_package(tmp_path):
    result = run(PACKAGE, '--archive', '--from-build', tmp_path, '--dir', tmp_path, code=1)
    assert 'has no server/lockstepd' in result.stderr
    assert not list(tmp_path.iterdir())


def test_an_optimized_server_replaces_that_of_the_build(build_dir, tmp_path):
    require('patchelf')
    stand_in = build_dir / 'server/lockstepctl'
    run(sys.executable, ROOT / 'server/packaging/portable.py', '--archive', '--server', stand_in, build_dir, tmp_path,
        timeout=900)
    archive, = tmp_path.glob('*.tar.gz')
    run('tar', '-xzf', archive, '-C', tmp_path, '--strip-components', '1')
    assert run(tmp_path / 'bin/lockstepd', '--version').stdout == run(stand_in, '--version').stdout
    shutil.rmtree(tmp_path)


def test_manual_has_no_dead_links(prefix):
    links = [page.parent / link for page in prefix.glob('share/doc/lockstep/**/*.md')
             for link in re.findall(r'\]\((\.\./[^)#]*)', page.read_text())]
    assert links and [link for link in links if not link.exists()] == []


def test_removes_what_a_killed_run_has_left(tmp_path):
    (tmp_path / '.lockstep-package/tree').mkdir(parents=True)
    run(PACKAGE, '--archive', '--from-build', tmp_path, '--dir', tmp_path, code=1)
    assert list(tmp_path.iterdir()) == []
