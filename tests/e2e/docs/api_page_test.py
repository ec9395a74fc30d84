#!/usr/bin/env python3
"""Does what docs/develop/api.md says, with the library as `meson install` installs it, and a node to speak to.

usage: api_page_test.py SOURCE_ROOT BUILD_ROOT

Speaks TAP. The example in Python is skipped where python3-grpcio is not installed, and the one for curl where
that is not.
"""

import glob
import importlib.util
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile

from installed import install, run, write
from nodes import Nodes, describe_failure


class Page:
    """The examples of docs/develop/api.md."""

    def __init__(self, root: str) -> None:
        with open(os.path.join(root, 'docs', 'develop', 'api.md'), encoding='utf-8') as page:
            self.text = page.read()

    def examples(self, language: str) -> list[str]:
        return re.findall(rf'^```{language}\n(.*?)^```$', self.text, re.DOTALL | re.MULTILINE)

    def example(self, language: str) -> str:
        """The only one in this language."""
        (code,) = self.examples(language)
        return code

    def command(self, program: str) -> str:
        """The indented line that calls this program, with those that it goes on with."""
        (line,) = re.findall(rf'^    ({re.escape(program)} (?:.*\\\n)*.*)$', self.text, re.MULTILINE)
        return line.replace('\\\n', ' ')


def try_headers(folder: str, headers: str, pkg_config: str) -> None:
    """Each installed header compiles alone."""
    flags = shlex.split(run(['pkg-config', '--cflags', 'lockstep'], folder, PKG_CONFIG_PATH=pkg_config))
    names = glob.glob('**/*.h', root_dir=headers, recursive=True)
    assert 'net/client.h' in names, names
    for name in sorted(names):
        write(folder, 'alone.cc', f'#include "{name}"\n')
        run(['g++', '-std=c++20', '-fsyntax-only', *flags, 'alone.cc'], folder)


def try_cpp(page: Page, folder: str, pkg_config: str, address: str) -> None:
    """Compiles and runs the examples in C++."""
    for code, output in zip(page.examples('cpp'), page.examples('output'), strict=True):
        write(folder, 'greet.cc', code)
        run(['bash', '-c', page.command('g++')], folder, PKG_CONFIG_PATH=pkg_config)
        printed = run(['./greet', address], folder)
        assert printed == output, printed


def try_meson(page: Page, folder: str, root: str) -> None:
    """Configures the example project and compiles its own source; the library is built and tested elsewhere."""
    project = os.path.join(folder, 'project')
    os.makedirs(os.path.join(project, 'subprojects'))
    os.symlink(root, os.path.join(project, 'subprojects', 'lockstep'))  # in place of the download
    write(project, 'subprojects/lockstep.wrap', page.example('ini'))
    write(project, 'meson.build', page.example('meson'))
    write(project, 'greet.cc', page.examples('cpp')[0])
    run(['meson', 'setup', '--wrap-mode=nodownload', '--force-fallback-for=lockstep', 'build'], project)
    run(['ninja', '-C', 'build', 'greet.p/greet.cc.o'], project)


def try_python(page: Page, folder: str, headers: str, address: str) -> None:
    """Runs the example in Python, with what protoc makes of the installed files."""
    write(folder, 'greet.py', page.example('python'))
    command = page.command('protoc').replace('/usr/include/lockstep', shlex.quote(headers))
    run(['bash', '-c', command], folder)
    answer = run([sys.executable, 'greet.py', address], folder)
    assert re.fullmatch(r'hello version \d+\n', answer), answer


def try_curl(page: Page, folder: str, address: str) -> None:
    """Writes, reads and watches by JSON."""
    answers = []
    for method in ('put', 'range'):
        command = page.command(f'curl http://127.0.0.1:7201/v3/kv/{method}')
        answers.append(run(['bash', '-c', command.replace('127.0.0.1:7201', address)], folder, no_proxy='*'))
    assert '"value":"aGVsbG8="' in answers[1], answers
    watch = shlex.split(page.command('curl --no-buffer').replace('127.0.0.1:7201', address))
    with subprocess.Popen([*watch, '--silent', '--max-time', '60', '--noproxy', '*'], stdout=subprocess.PIPE) as curl:
        try:
            assert curl.stdout and b'"created":true' in curl.stdout.readline()
            put = page.command('curl http://127.0.0.1:7201/v3/kv/put').replace('127.0.0.1:7201', address)
            run(['bash', '-c', put], folder, no_proxy='*')
            assert b'"value":"aGVsbG8="' in curl.stdout.readline()
        finally:
            curl.kill()


def main() -> int:
    """Runs all."""
    root, build = (os.path.abspath(argument) for argument in sys.argv[1:])
    page = Page(root)
    failed = 0
    print('1..5', flush=True)
    with tempfile.TemporaryDirectory() as folder, Nodes(1, os.path.join(build, 'server')) as nodes:
        headers, pkg_config = install(build, folder)
        nodes.start(1, [1])
        nodes.put('greeting', 'none')
        address = nodes.client[1]
        tests = {'headers': lambda: try_headers(folder, headers, pkg_config),
                 'C++': lambda: try_cpp(page, folder, pkg_config, address),
                 'Meson': lambda: try_meson(page, folder, root),
                 'Python': lambda: try_python(page, folder, headers, address),
                 'curl': lambda: try_curl(page, folder, address)}
        for number, (name, test) in enumerate(tests.items(), 1):
            if name == 'Python' and importlib.util.find_spec('grpc') is None:
                print(f'ok {number} - {name} # SKIP there is no python3-grpcio')
                continue
            if name == 'curl' and shutil.which('curl') is None:
                print(f'ok {number} - {name} # SKIP there is no curl')
                continue
            try:
                test()
                print(f'ok {number} - {name}', flush=True)
            except AssertionError as error:
                failed += 1
                print(f'not ok {number} - {name}\n# ' + describe_failure(error).replace('\n', '\n# '), flush=True)
    return 1 if failed else 0


sys.exit(main())
