#!/usr/bin/env python3
"""Real processes with system calls that fail (injected by strace), and with corrupt files.

Usage: disk_faults_test.py DIRECTORY_OF_PROGRAMS [TEST...]
"""

import functools
import json
import os
import random
import shlex
import signal
import subprocess
import sys
from base64 import b64encode
from collections.abc import Callable
from pathlib import Path

from nodes import TIMING, Nodes, run_tests

BLOCK = 512
PAGE = 4096
LARGE = random.Random(1).randbytes(60_000).hex()  # a few of them are more than write-back waits for
EXIT_DATA_DIRECTORY = 3
EXIT_DISK = 5


def failing(nodes: Nodes, call: str, how: str, path: str | None = None) -> str:
    """A directory of programs whose `call` fails, on `path` only if there is one."""
    directory = Path(nodes.folder, 'failing')
    directory.mkdir(exist_ok=True)
    # With -D the program stays our child, and strace exits with it.
    strace = ['strace', '-Df', '-o', f'{nodes.folder}/trace', '-e', f'trace={call}', '-e', f'inject={call}:{how}']
    if path:
        strace += ['-P', os.path.realpath(os.path.join(nodes.folder, path))]
    for name in ('lockstepd', 'lockstepctl'):
        # LeakSanitizer does not work under ptrace.
        (directory / name).write_text('#!/bin/sh\nexport ASAN_OPTIONS="$ASAN_OPTIONS:detect_leaks=0"\n'
                                      f'exec {shlex.join([*strace, os.path.join(nodes.programs, name)])} "$@"\n')
        (directory / name).chmod(0o755)
    return str(directory)


def was_injected(nodes: Nodes) -> bool:
    trace = Path(nodes.folder, 'trace')
    return trace.exists() and '(INJECTED)' in trace.read_text(encoding='utf-8')


def expect_exit(nodes: Nodes, code: int, text: str) -> None:
    nodes.wait('the node exits', lambda: nodes.running[1].poll() is not None, seconds=20)
    assert nodes.running.pop(1).returncode == code, nodes.log(1)
    assert text in nodes.log(1), nodes.log(1)


def ctl(nodes: Nodes, programs: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([os.path.join(programs, 'lockstepctl'), '--endpoints', nodes.client[1], *arguments],
                          cwd=nodes.folder, capture_output=True, text=True, check=False, timeout=60)


def write_until_injected(nodes: Nodes, call: str, how: str, file: str) -> list[str]:
    """Returns the acknowledged keys."""
    nodes.start(1, [1])
    nodes.put('first', LARGE)
    nodes.stop(1)
    nodes.start(1, [1], failing(nodes, call, how, f'1/{file}'),
                [*TIMING, '--checkpoint-entries', '2', '--entries-retained', '0'])
    keys = ['first']

    def write() -> bool:
        key = f'k{len(keys)}'
        if nodes.ctl(1, 'put', key, LARGE, timeout='1s')['ok']:
            keys.append(key)
        return was_injected(nodes)
    nodes.wait(f'a failed {call}', write)
    return keys


def error_stops_the_node(call: str, how: str, file: str, nodes: Nodes) -> None:
    keys = write_until_injected(nodes, call, how, file)
    expect_exit(nodes, EXIT_DISK, file.removesuffix('-wal'))
    nodes.start(1, [1])
    nodes.put('last', 'v')
    for key in keys:
        assert nodes.get(1, key) == LARGE, f'{key} is lost'


def missing_system_call_is_no_error(nodes: Nodes) -> None:
    write_until_injected(nodes, 'sync_file_range', 'error=ENOSYS', 'state.db-wal')
    nodes.put('last', LARGE)
    nodes.running[1].terminate()
    assert nodes.running[1].wait(30) == 0, nodes.log(1)


def failed_directory_sync_stops_the_start(nodes: Nodes) -> None:
    nodes.start(1, [1], failing(nodes, 'fsync,fdatasync', 'error=EIO', '1'))
    expect_exit(nodes, EXIT_DATA_DIRECTORY, 'Input/output error')


def failed_backup_keeps_the_previous_one(nodes: Nodes) -> None:
    nodes.start(1, [1])
    nodes.put('first', LARGE)
    saved = ctl(nodes, nodes.programs, 'snapshot', 'save', 'backup')
    assert saved.returncode == 0, saved
    previous = Path(nodes.folder, 'backup').read_bytes()
    nodes.put('second', LARGE)
    for call in ('sync_file_range', 'fsync', '/^rename'):
        saved = ctl(nodes, failing(nodes, call, 'error=EIO:when=1'), 'snapshot', 'save', './backup')
        assert saved.returncode != 0 and 'Input/output error' in saved.stderr, (call, saved)
        assert Path(nodes.folder, 'backup').read_bytes() == previous, call


def last_copy_is_salvaged(nodes: Nodes) -> None:
    data = Path(nodes.folder, '1')
    nodes.start(1, [1])
    nodes.put('kept', 'v')
    key = b'line\nbreak \xff"'
    values = [random.Random(number).randbytes(40_000) for number in range(2)]
    for value in values:
        subprocess.run([os.path.join(nodes.programs, 'lockstepctl'), '--endpoints', nodes.client[1], 'put', key, '-'],
                       input=value, capture_output=True, check=True)
    assert ctl(nodes, nodes.programs, 'snapshot', 'save', 'backup').returncode == 0  # makes a checkpoint
    nodes.stop(1)

    def corrupt(value: bytes) -> bytes:
        file = bytearray((data / 'state.db').read_bytes())
        file[file.index(value[:16])] ^= 1
        (data / 'state.db').write_bytes(file)
        return bytes(file)

    def recover(*flags: str) -> subprocess.CompletedProcess[str]:
        return ctl(nodes, nodes.programs, 'recover', '--data-dir', str(data), '--new-cluster-name', 'new',
                   '--peer-address', nodes.peer[1], '--client-address', nodes.client[1], *flags)

    corrupt(values[0])
    assert 'with 2 keys' in recover().stderr, 'the history is not needed'
    corrupted = corrupt(values[1])
    refused = recover('--yes-lose-what-only-others-had')
    assert refused.returncode == 4 and '--salvage' in refused.stderr, refused
    assert 'lost "line\\nbreak \\xff\\""\n' in recover('--salvage').stderr

    aside = data / 'damaged-20240131T235959.123Z'
    aside.mkdir()
    for path in list(data.glob('*.db*')):
        path.rename(aside / path.name)
    hint = recover().stderr
    assert aside.name in hint, hint
    subprocess.run(hint.split("'")[1], shell=True, check=True, cwd=data)

    salvaged = recover('--salvage', '--yes-lose-what-only-others-had', '--json')
    assert json.loads(salvaged.stdout) == {
        'ok': True, 'lost': [{'key_base64': b64encode(key).decode()}], 'uncertain': []}, salvaged
    [copy] = data.glob('before-recovery-*')
    assert (copy / 'state.db').read_bytes() == corrupted
    nodes.start(1, [1], timing=[*TIMING, '--cluster-name', 'new'])
    nodes.put('later', 'v')
    assert ctl(nodes, nodes.programs, 'get', '--all', '--keys-only').stdout.split() == ['kept', 'later']


def corrupt_log_is_refused(how: str, nodes: Nodes) -> None:
    nodes.start(1, [1])
    for number in range(8):
        nodes.put(f'k{number}', 'v')
    nodes.stop(1, signal.SIGKILL)
    path = Path(nodes.folder, '1', 'log.db-entries')
    log = bytearray(path.read_bytes())
    # Each block names its batch (storage/log/batch_file.h).
    newest = sorted(range(0, len(log), BLOCK), key=lambda at: -int.from_bytes(log[at + 4:at + 12], 'little'))
    if how == 'bit flips':
        for block in newest[:5]:
            log[block + 100] ^= 1
    elif how == 'truncation':
        del log[len(log) // 2 // BLOCK * BLOCK:]
    else:
        begin = newest[0] // PAGE * PAGE
        size = min(PAGE, len(log) - begin)
        log[begin:begin + size] = bytes(size) if how == 'zeros' else random.Random(1).randbytes(size)
    path.write_bytes(log)
    nodes.start(1, [1])
    expect_exit(nodes, EXIT_DATA_DIRECTORY, 'log.db-entries')
    assert path.read_bytes() == log, 'the refused file was changed'


def main() -> int:
    tests: dict[str, Callable[[Nodes], None]] = {test.__name__: test for test in (
        missing_system_call_is_no_error, failed_directory_sync_stops_the_start,
        failed_backup_keeps_the_previous_one, last_copy_is_salvaged)}
    # strace counts for each thread; `when` is past the calls of the start. Each error occurs once.
    for call, how, file in (('sync_file_range', 'error=ENOSPC:when=2', 'state.db-wal'),
                            ('fdatasync', 'error=EIO:when=2', 'state.db'),
                            ('fdatasync', 'error=EIO:when=3', 'state.db-wal'),
                            ('pwrite64', 'error=EIO:when=8', 'log.db-entries'),
                            ('fdatasync', 'error=EIO:when=6', 'log.db-entries')):
        tests[f'failed {call} of {file}'] = functools.partial(error_stops_the_node, call, how, file)
    for how in ('garbage', 'zeros', 'bit flips', 'truncation'):
        tests[f'log with {how}'] = functools.partial(corrupt_log_is_refused, how)

    def run(name: str) -> None:
        with Nodes(1, os.path.abspath(sys.argv[1])) as nodes:
            tests[name](nodes)
    return run_tests({name: functools.partial(run, name) for name in sys.argv[2:] or tests})


if __name__ == '__main__':
    sys.exit(main())
