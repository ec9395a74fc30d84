"""Failing system calls (injected by strace) and corrupt files."""

import json
import os
import random

import pytest

from harness import SyscallFault, b64, run, wait

BLOCK, PAGE = 512, 4096
LARGE = random.Random(1).randbytes(60_000).hex()  # a few such values trigger write-back
EXIT_DATA_DIRECTORY, EXIT_DISK = 3, 5


def write_until_injected(member, call, action, file):
    """Returns the acknowledged keys."""
    member.cluster.start().put('first', LARGE)
    member.stop()
    fault = SyscallFault(member, call, action, file)
    member.start('--checkpoint-entries=2', '--entries-retained=0', wrapper=fault.wrapper, wait=False)
    keys = ['first']

    def write():
        key = f'k{len(keys)}'
        if member.ctl_json('put', key, LARGE, timeout='1s')['ok']:
            keys.append(key)
        return fault.was_injected()
    wait(f'a failed {call}', write)
    return keys


# strace counts calls per thread; `when` skips the calls during startup. Each error occurs once.
@pytest.mark.parametrize('call, action, file', [('sync_file_range', 'error=ENOSPC:when=2', 'state.db-wal'),
                                                ('fdatasync', 'error=EIO:when=2', 'state.db'),
                                                ('fdatasync', 'error=EIO:when=3', 'state.db-wal'),
                                                ('pwrite64', 'error=EIO:when=8', 'log.db-entries'),
                                                ('fdatasync', 'error=EIO:when=6', 'log.db-entries')])
def test_io_error_stops_the_member_and_loses_no_write(member, call, action, file):
    keys = write_until_injected(member, call, action, file)
    assert member.wait_exit(20) == EXIT_DISK and file.removesuffix('-wal') in member.log()
    member.cluster.start().put('last')
    stored = member.contents()
    assert [key for key in keys if stored.get(key) != LARGE] == []


def test_missing_system_call_is_tolerated(member):
    write_until_injected(member, 'sync_file_range', 'error=ENOSYS', 'state.db-wal')
    member.cluster.put('last', LARGE)
    assert member.stop() == 0


def test_failed_directory_sync_prevents_startup(member):
    member.start(wrapper=SyscallFault(member, 'fsync,fdatasync', 'error=EIO', '.').wrapper, wait=False)
    assert member.wait_exit(20) == EXIT_DATA_DIRECTORY and 'Input/output error' in member.log()


@pytest.mark.parametrize('call', ['sync_file_range', 'fsync', '/^rename'])
def test_failed_backup_keeps_the_previous_one(member, call):
    member.cluster.start().put('first', LARGE)
    member.ctl('snapshot', 'save', 'backup')
    previous = (member.directory / 'backup').read_bytes()
    member.cluster.put('second', LARGE)
    fault = SyscallFault(member, call, 'error=EIO:when=1')
    saved = member.ctl('snapshot', 'save', './backup', wrapper=fault.wrapper, code=None)
    assert saved.returncode != 0 and 'Input/output error' in saved.stderr
    assert (member.directory / 'backup').read_bytes() == previous


def test_last_copy_is_salvaged(member):
    data = member.data_dir
    member.cluster.start().put('kept')
    key = b'line\nbreak \xff"'
    old, current = (random.Random(number).randbytes(40_000) for number in range(2))
    for value in (old, current):
        member.ctl('put', os.fsdecode(key), '-', stdin=value)
    member.save_snapshot()  # forces a checkpoint
    member.stop()

    def corrupt(value):
        content = bytearray((data / 'state.db').read_bytes())
        content[content.index(value[:16])] ^= 1
        (data / 'state.db').write_bytes(content)
        return content

    corrupt(old)
    assert 'with 2 keys' in member.recover(code=None).stderr, 'recovery must not need the history'
    corrupted = corrupt(current)
    assert '--salvage' in member.recover('--yes-lose-what-only-others-had', code=4).stderr
    assert 'lost "line\\nbreak \\xff\\""\n' in member.recover('--salvage', code=None).stderr

    quarantine = data / 'damaged-20240131T235959.123Z'
    quarantine.mkdir()
    for path in list(data.glob('*.db*')):
        path.rename(quarantine / path.name)
    hint = member.recover(code=None).stderr
    assert quarantine.name in hint
    run('sh', '-c', hint.split("'")[1], cwd=data)

    salvaged = member.recover('--salvage', '--yes-lose-what-only-others-had', '--json')
    assert json.loads(salvaged.stdout) == {'ok': True, 'lost': [{'key_base64': b64(key)}], 'uncertain': []}
    [copy] = data.glob('before-recovery-*')
    assert (copy / 'state.db').read_bytes() == corrupted
    member.cluster.start('--cluster-name=recovered').put('later')
    assert member.ctl('get', '--all', '--keys-only').stdout.split() == ['kept', 'later']


@pytest.mark.parametrize('corruption', ['garbage', 'zeros', 'bit flips', 'truncation'])
def test_corrupt_log_is_refused(member, corruption):
    member.start()
    for number in range(8):
        member.cluster.put(f'k{number}')
    member.kill()
    path = member.data_dir / 'log.db-entries'
    log = bytearray(path.read_bytes())
    # Each block holds the number of its batch (storage/log/batch_file.h).
    newest = sorted(range(0, len(log), BLOCK), key=lambda at: -int.from_bytes(log[at + 4:at + 12], 'little'))
    if corruption == 'bit flips':
        for block in newest[:5]:
            log[block + 100] ^= 1
    elif corruption == 'truncation':
        del log[len(log) // 2 // BLOCK * BLOCK:]
    else:
        begin = newest[0] // PAGE * PAGE
        size = min(PAGE, len(log) - begin)
        log[begin:begin + size] = bytes(size) if corruption == 'zeros' else random.Random(1).randbytes(size)
    path.write_bytes(log)
    assert member.start(wait=False).wait_exit(20) == EXIT_DATA_DIRECTORY and path.name in member.log()
    assert path.read_bytes() == log, 'the refused file was changed'
