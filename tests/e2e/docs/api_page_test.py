"""Runs the examples of docs/develop/api.md, with the installed library and a real member."""

import glob
import re
import shlex
import sys
import tempfile
from pathlib import Path

import pytest

from harness import ROOT, Background, wait
from installed import Installation, code_blocks, configure_with_subproject, output_of

PAGE = (ROOT / 'docs/develop/api.md').read_text()


@pytest.fixture(scope='module')
def directory():
    with tempfile.TemporaryDirectory() as path:  # pytest would keep the large files of tmp_path
        yield Path(path)


@pytest.fixture(scope='module')
def installation(build_dir, directory):
    return Installation(build_dir, directory / 'installed')


@pytest.fixture(scope='module')
def member(new_module_cluster):
    """The examples run in this member's working directory."""
    cluster = new_module_cluster().start()
    cluster.put('greeting', 'none')
    return cluster[1]


def page_command(start):
    """Returns the page's only indented command that begins with `start`, including its continuation lines."""
    line, = re.findall(rf'^    ({re.escape(start)} (?:.*\\\n)*.*)$', PAGE, re.MULTILINE)
    return line.replace('\\\n', ' ')


def test_each_installed_header_compiles_alone(installation, tmp_path):
    flags = shlex.split(output_of('pkg-config', '--cflags', 'lockstep', env=installation.env))
    headers = glob.glob('**/*.h', root_dir=installation.headers, recursive=True)
    assert 'net/client.h' in headers
    for header in sorted(headers):
        (tmp_path / 'alone.cc').write_text(f'#include "{header}"\n')
        output_of('g++', '-std=c++20', '-fsyntax-only', *flags, 'alone.cc', cwd=tmp_path)


def test_cpp_examples(installation, member):
    for code, output in zip(code_blocks(PAGE, 'cpp'), code_blocks(PAGE, 'output'), strict=True):
        (member.directory / 'greet.cc').write_text(code)
        output_of('bash', '-c', page_command('g++'), cwd=member.directory, env=installation.env)
        assert output_of('./greet', member.client, cwd=member.directory) == output


def test_meson_example(directory):
    """Compiles only the project's own source; the library is built and tested elsewhere."""
    build_file, = code_blocks(PAGE, 'meson')
    (directory / 'meson.build').write_text(build_file)
    (directory / 'greet.cc').write_text(code_blocks(PAGE, 'cpp')[0])
    configure_with_subproject(directory, PAGE)
    output_of('ninja', '-C', 'build', 'greet.p/greet.cc.o', cwd=directory)


def test_python_example(installation, member):
    code, = code_blocks(PAGE, 'python')
    (member.directory / 'greet.py').write_text(code)
    protoc = page_command('protoc').replace('/usr/include/lockstep', shlex.quote(installation.headers))
    output_of('bash', '-c', protoc, cwd=member.directory)
    output = output_of(sys.executable, 'greet.py', member.client, cwd=member.directory)
    assert re.fullmatch(r'hello version \d+\n', output)


def test_curl_examples(member):
    address, env = '127.0.0.1:7201', {'no_proxy': '*'}
    put, get, watch = (page_command(f'curl {start}').replace(address, member.client)
                       for start in (f'http://{address}/v3/kv/put', f'http://{address}/v3/kv/range', '--no-buffer'))
    output_of('bash', '-c', put, env=env)
    assert '"value":"aGVsbG8="' in output_of('bash', '-c', get, env=env)
    with Background(*shlex.split(watch), env=env) as curl:
        assert '"created":true' in wait('the watch', lambda: curl.out)[0]
        output_of('bash', '-c', put, env=env)
        assert '"value":"aGVsbG8="' in wait('the event', lambda: curl.out[1:])[0]
