"""Snapshots of a member on a nearly full file system, concurrent with deletes and puts."""

import hashlib
import json
import os
import random
import shutil
import time
from base64 import b64decode
from pathlib import Path

import pytest

from harness import MIB, b64, can_mount, ok, with_tmpfs

pytestmark = pytest.mark.skipif(not can_mount(), reason='needs a mount namespace')
KEYS, VALUE_BYTES = 28, 1_000_000


@pytest.fixture
def disk(member):
    """Starts `member` on a small file system and writes the keys. Returns a path into its mount namespace."""
    member.data_dir.mkdir()
    member.start('--disk-reserve-mib=8', '--checkpoint-bytes=1000000', wrapper=with_tmpfs(member.data_dir, '96m'))
    for number in range(KEYS):
        put_random_value(member, f'k{number:02}')
    return Path(f'/proc/{member.process.pid}/root{member.data_dir}')


def put_random_value(member, key, size=VALUE_BYTES):
    value = random.Random(key).randbytes(size)
    member.wait('a put', lambda: member.ctl('put', key, '-', stdin=value, code=None).returncode == 0)


def fill(member, disk, free_mib):
    member.wait('an empty write-ahead log', lambda: (disk / 'state.db-wal').stat().st_size == 0)
    with open(disk / 'ballast', 'wb') as ballast:
        os.posix_fallocate(ballast.fileno(), 0, shutil.disk_usage(disk).free - free_mib * MIB)


def test_snapshot_needs_no_space(member, disk):
    fill(member, disk, free_mib=2)
    status = member.ctl_json('snapshot', 'status', member.save_snapshot())
    assert status['verified'] and status['bytes'] > KEYS * VALUE_BYTES


def test_freeing_space_waits_for_a_snapshot(member, disk):
    fill(member, disk, free_mib=6)
    with member.send('maintenance/snapshot').getresponse() as stream:
        lines = [stream.readline()]
        deleted = ok(member.try_call('kv/deleterange', {'key': b64('k00'), 'range_end': b64('k14')}))
        compacted = member.try_call('kv/compaction', {'revision': deleted['header']['revision'], 'physical': True})
        # A member that is short of space also compacts automatically.
        assert 'code' not in compacted or 'has been compacted' in compacted['message']
        time.sleep(3)  # maintenance runs meanwhile, and must do nothing
        assert member.is_running() and shutil.disk_usage(disk).free > 4 * MIB
        lines += stream.readlines()
    *database, trailer = (b64decode(json.loads(line)['result']['blob']) for line in lines)
    assert hashlib.sha256(b''.join(database)).digest() == trailer
    member.wait('free space', lambda: shutil.disk_usage(disk).free > 9 * MIB)


# A checkpoint writes a value file if it has at least 1 MiB of values.
@pytest.mark.parametrize('size', [VALUE_BYTES, MIB], ids=['write-ahead log', 'value files'])
def test_snapshot_is_aborted_before_writes_fill_the_disk(member, disk, size):
    fill(member, disk, free_mib=26)
    with member.send('maintenance/snapshot').getresponse() as stream:
        stream.readline()
        for number in range(10):
            put_random_value(member, f'more{number}', size)
        if size == MIB:
            assert (disk / 'state.db-wal').stat().st_size < MIB, 'the write-ahead log must not cause the abort'
        assert b'no space for a snapshot' in stream.readlines()[-1]
    member.cluster.put('after')
    assert member.is_running()
