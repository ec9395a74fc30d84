"""Runs the examples of docs/develop/api.md and cpp-client.md, with the installed library and a real member."""

import glob
import importlib
import re
import shlex
import sys
import tempfile
from pathlib import Path

import pytest

from harness import ROOT, Background, wait
from installed import Installation, code_blocks, configure_with_subproject, output_of
from optional_tools import require

PAGE = (ROOT / 'docs/develop/api.md').read_text()
CLIENT_PAGE = (ROOT / 'docs/develop/cpp-client.md').read_text()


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
    """Both pages make one program. The client's examples are functions, which run before the first page's main()."""
    greet, = code_blocks(PAGE, 'cpp')
    declarations, *examples = code_blocks(CLIENT_PAGE, 'cpp')
    names = [re.findall(r'\Avoid (\w+)', example)[0] for example in examples]
    outputs = code_blocks(CLIENT_PAGE, 'output')
    assert len(outputs) == len(names)
    main = 'int main(int argc, char** argv) {'
    calls = f'for (auto example : {{{", ".join(names)}}}) example(*Open({{argv[1]}}).value());'
    (member.directory / 'greet.cc').write_text(
        '\n'.join([declarations, *examples, greet.replace(main, main + calls)]))
    output_of('bash', '-c', page_command('g++'), cwd=member.directory, env=installation.env)
    assert output_of('./greet', member.client, cwd=member.directory) == ''.join(outputs + code_blocks(PAGE, 'output'))


def undocumented(header, page):
    """The header's public functions, and fields of its options, that the page's prose does not name."""
    code = re.sub(r'(?ms)^ private:.*?^};', '', re.sub(r'//.*', '', header))
    functions = set(re.findall(r'(?m)^(?:  )?[\w[][^=(;{\n]*[\w>&*]\s+(\w+)\(', code))
    options = ''.join(re.findall(r'(?ms)^struct \w+Options {(.*?)^};', code))
    fields = set(re.findall(r'(\w+)(?: = .*|{})?;', options))
    return sorted((functions - set(re.findall(r'`(?:\w+::)?(\w+)\(', page))) |
                  (fields - set(re.findall(r'`(\w+)`', page))))


def test_client_page_names_every_call_and_option(installation):
    net = Path(installation.headers, 'net')
    for header in (net / 'client.h', *(net / 'client').iterdir()):
        assert undocumented(header.read_text(), ''), f'found no call in {header}'
        assert undocumented(header.read_text(), CLIENT_PAGE) == []


@pytest.mark.parametrize('name', ['Connect', 'RangePages', 'Close', 'options', 'Is', 'max_age', 'cancelled', 'tls'])
def test_finds_a_name_that_the_page_lacks(name):
    assert undocumented((ROOT / 'net/client.h').read_text(), re.sub(rf'\b{name}\b', 'other', CLIENT_PAGE)) == [name]


def test_meson_example(directory):
    """Compiles only the project's own source; the library is built and tested elsewhere."""
    build_file, = code_blocks(PAGE, 'meson')
    (directory / 'meson.build').write_text(build_file)
    (directory / 'greet.cc').write_text(code_blocks(PAGE, 'cpp')[0])
    configure_with_subproject(directory, PAGE)
    output_of('ninja', '-C', 'build', 'greet.p/greet.cc.o', cwd=directory)


def test_python_example(installation, member):
    importlib.import_module('grpc')  # skips the test if it is missing
    code, = code_blocks(PAGE, 'python')
    (member.directory / 'greet.py').write_text(code)
    protoc = page_command('protoc').replace('/usr/include/lockstep', shlex.quote(installation.headers))
    output_of('bash', '-c', protoc, cwd=member.directory)
    output = output_of(sys.executable, 'greet.py', member.client, cwd=member.directory)
    assert re.fullmatch(r'hello version \d+\n', output)


def test_curl_examples(member):
    require('curl')
    address, env = '127.0.0.1:7201', {'no_proxy': '*'}
    put, get, watch = (page_command(f'curl {start}').replace(address, member.client)
                       for start in (f'http://{address}/v3/kv/put', f'http://{address}/v3/kv/range', '--no-buffer'))
    output_of('bash', '-c', put, env=env)
    assert '"value":"aGVsbG8="' in output_of('bash', '-c', get, env=env)
    with Background(*shlex.split(watch), env=env) as curl:
        assert '"created":true' in wait('the watch', lambda: curl.out)[0]
        output_of('bash', '-c', put, env=env)
        assert '"value":"aGVsbG8="' in wait('the event', lambda: curl.out[1:])[0]
