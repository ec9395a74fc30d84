"""Reports a test that lacks a tool of `scripts/setup --test` as skipped. scripts/test counts such a skip as a failure.

usage: optional_tools.py SCRIPT [ARGUMENT...]
       optional_tools.py -m MODULE [ARGUMENT...]

A test simply imports a module or starts a program, and skip_reason() recognizes the error. tests/conftest.py applies it
to each case. As a command, this file applies it to a whole script that prints TAP, or to pytest, which may be missing
too. A test calls require() only for a program that it starts indirectly, such as through a shell.
"""

import errno
import os
import runpy
import shutil
import subprocess
import sys

PROGRAMS = {'adduser', 'chromedriver', 'chromium', 'curl', 'dnsmasq', 'etcd', 'etcdctl', 'gnuplot', 'ip', 'nghttp',
            'openssl', 'patch', 'patchelf', 'prometheus', 'promtool', 'strace', 'xz'}
MODULES = {'ensurepip', 'etcd3', 'google', 'google.protobuf', 'grpc', 'pytest', 'selenium', 'wheel', 'yaml'}


class TracingForbidden(Exception):
    pass


def require(*programs):
    """Raises the error that starting the first missing program would raise. strace must also be able to trace."""
    for program in programs:
        if not shutil.which(program):
            raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), program)
    if 'strace' in programs and subprocess.run(['strace', '-o', os.devnull, 'true'], capture_output=True).returncode:
        raise TracingForbidden


def skip_reason(error):
    """Returns None unless `error` means that a tool is missing, or cannot work."""
    if isinstance(error, TracingForbidden):
        return 'this system forbids ptrace'
    if isinstance(error, ModuleNotFoundError) and error.name in MODULES:
        return f'needs the Python module {error.name}: run scripts/setup --test'
    if isinstance(error, FileNotFoundError):
        directory, program = os.path.split(str(error.filename))
        if program in PROGRAMS and directory in ('', '/usr/bin', '/usr/sbin'):
            return f'needs the program {program}: run scripts/setup --test'
    return None


def main():
    del sys.argv[0]
    try:
        if sys.argv[0] == '-m':
            del sys.argv[0]
            __import__(sys.argv[0])  # runpy's own error does not name the module
            runpy.run_module(sys.argv[0], run_name='__main__', alter_sys=True)
        else:
            sys.path.insert(0, os.path.dirname(os.path.abspath(sys.argv[0])))
            runpy.run_path(sys.argv[0], run_name='__main__')
    except (ModuleNotFoundError, FileNotFoundError, TracingForbidden) as error:
        if not (reason := skip_reason(error)):
            raise
        print(f'1..0 # SKIP {reason}')


if __name__ == '__main__':
    main()
