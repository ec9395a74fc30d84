#!/usr/bin/env python3
"""Real nodes with more data than memory.

usage: large_data_test.py BIN [TEST...]
"""

import functools
import os
import random
import re
import signal
import sqlite3
import subprocess
import sys
from contextlib import closing
from pathlib import Path
from unittest import mock

from kv_calls import ALL_KEYS, Calls, put
from nodes import TIMING, Nodes, run_tests

MIB = 1 << 20
FLAGS = [*TIMING, '--memory-bytes-max', '128MiB']
EXIT_DISK = 5


def value_of(number, size=MIB):
    return random.Random(number).randbytes(size)


def fill(call, count, size=MIB):
    for number in range(count):
        call('Put', key=b'%04d' % number, value=value_of(number, size))


def anonymous_memory(process):
    status = Path(f'/proc/{process.pid}/status').read_text(encoding='ascii')
    return int(re.findall(r'RssAnon:\s+(\d+)', status)[0]) << 10


def data_beyond_the_ceiling_survives_a_crash_and_gives_its_space_back(programs):
    with Nodes(1, programs) as nodes:
        nodes.start(1, [1], timing=FLAGS)
        fill(Calls(nodes), 300)
        assert anonymous_memory(nodes.running[1]) < 128 * MIB
        nodes.stop(1, signal.SIGKILL)
        nodes.start(1, [1], timing=FLAGS)
        call = Calls(nodes)
        for number in range(300):
            assert call('Range', key=b'%04d' % number).kvs[0].value == value_of(number), number
        assert anonymous_memory(nodes.running[1]) < 128 * MIB
        assert 'too large' in call.error('Range', **ALL_KEYS, sort_order='DESCEND')
        assert 'too large' in call.error('Txn', success=[put(b'k'), {'request_range': ALL_KEYS}])
        assert call('Put', key=b'0000', prev_kv=True).prev_kv.value == value_of(0)

        call('DeleteRange', **ALL_KEYS)
        call('Compact', revision=call('Put', key=b'last').header.revision)
        state = Path(nodes.folder, '1', 'state.db')
        nodes.wait('state.db shrinks', lambda: state.stat().st_size < 200 * MIB, seconds=90)


def freed_memory_is_released_near_the_ceiling(programs):
    # The allocator then releases nothing by itself.
    with mock.patch.dict(os.environ, MALLOC_CONF='dirty_decay_ms:-1'), Nodes(1, programs) as nodes:
        nodes.start(1, [1], timing=FLAGS)
        call = Calls(nodes)
        fill(call, 150)
        assert len(call('DeleteRange', **ALL_KEYS, prev_kv=True).prev_kvs) == 150
        nodes.wait('the memory is released', lambda: anonymous_memory(nodes.running[1]) < 96 * MIB)


def a_list_may_exceed_256_mib(programs):
    with Nodes(1, programs) as nodes:
        nodes.start(1, [1], timing=[*TIMING, '--memory-bytes-max', '2GiB'])
        call = Calls(nodes)
        for number in range(270):
            call('Put', key=b'%04d' % number, value=bytes([number % 256]) * MIB)
        kvs = call('Range', **ALL_KEYS).kvs
        assert [kv.value.count(number % 256) for number, kv in enumerate(kvs)] == [MIB] * 270


def the_scrub_finds_corruption_and_peers_repair_it(programs):
    members = [1, 2, 3]
    with Nodes(3, programs) as nodes:
        for node in members:
            nodes.start(node, members, timing=FLAGS)
        fill(Calls(nodes, nodes.leader()), 40, 600_000)
        assert Calls(nodes, 3)('Range', **ALL_KEYS, count_only=True).count == 40
        nodes.stop(3)
        with closing(sqlite3.connect(Path(nodes.folder, '3', 'state.db'))) as database, database:
            for table in ('values_a', 'values_b'):
                database.execute(f'UPDATE {table} SET content = substr(content, 2) '
                                 f'WHERE id = (SELECT min(id) FROM {table})')

        suspect = Path(nodes.folder, '3', 'suspect')
        nodes.start(3, members, timing=[*FLAGS, '--scrub-bytes-per-second', '0'])
        Calls(nodes, 3)
        assert not nodes.ctl(3, 'snapshot', 'save', os.path.join(nodes.folder, 'backup'), timeout='60s')['ok']
        assert nodes.running.pop(3).wait(60) == EXIT_DISK, nodes.log(3)
        assert suspect.exists(), 'a backup that meets corruption leaves the note too'
        suspect.unlink()

        # A directory in the place of the note's temporary file makes the write fail.
        obstacle = Path(nodes.folder, '3', 'suspect.new')
        obstacle.mkdir()
        nodes.start(3, members, timing=[*FLAGS, '--scrub-bytes-per-second', '0'])
        Calls(nodes, 3)
        saved = subprocess.run([os.path.join(programs, 'lockstepctl'), '--timeout', '60s',
                                '--endpoints', f'{nodes.client[3]},{nodes.client[1]}',
                                'snapshot', 'save', os.path.join(nodes.folder, 'backup')],
                               check=True, capture_output=True, text=True)
        assert f'started over at {nodes.client[1]}' in saved.stderr, saved.stderr
        assert nodes.running.pop(3).wait(60) == EXIT_DISK, nodes.log(3)
        assert nodes.log(3).count('event=corruption-not-recorded') == 1, nodes.log(3)
        nodes.start(3, members, timing=FLAGS)
        assert nodes.running.pop(3).wait(60) == EXIT_DISK, nodes.log(3)
        assert nodes.log(3).count('event=corruption-not-recorded') == 2, nodes.log(3)
        assert not suspect.exists()
        obstacle.rmdir()

        nodes.start(3, members, timing=FLAGS)
        assert nodes.running.pop(3).wait(60) == EXIT_DISK, nodes.log(3)
        assert nodes.log(3).count('event=recovered') == 5, 'a start reads only the index'
        assert 'wrong checksum' in nodes.log(3), nodes.log(3)
        nodes.start(3, members, timing=FLAGS)
        assert Calls(nodes, 3)('Range', key=b'0000').kvs[0].value == value_of(0, 600_000)
        assert 'event=verifying' in nodes.log(3), nodes.log(3)
        assert not suspect.exists()


def recovery_copies_more_than_one_batch(programs):
    with Nodes(1, programs) as nodes:
        nodes.start(1, [1], timing=FLAGS)
        call = Calls(nodes)
        fill(call, 40)
        call('Put', key=b'0000', ignore_value=True)
        nodes.stop(1, signal.SIGKILL)
        recovered = subprocess.run(
            [os.path.join(programs, 'lockstepctl'), 'recover', '--data-dir', os.path.join(nodes.folder, '1'),
             '--new-cluster-name', 'recovered', '--peer-address', nodes.peer[1], '--client-address', nodes.client[1],
             '--yes-lose-what-only-others-had'], capture_output=True, text=True, check=False, timeout=120)
        assert recovered.returncode == 0, recovered
        nodes.start(1, [1], timing=[*FLAGS, '--cluster-name', 'recovered'])
        assert [kv.value for kv in Calls(nodes)('Range', **ALL_KEYS).kvs] == [value_of(n) for n in range(40)]


def main():
    tests = {test.__name__: test for test in (
        data_beyond_the_ceiling_survives_a_crash_and_gives_its_space_back, a_list_may_exceed_256_mib,
        freed_memory_is_released_near_the_ceiling, the_scrub_finds_corruption_and_peers_repair_it,
        recovery_copies_more_than_one_batch)}
    programs = os.path.abspath(sys.argv[1])
    return run_tests({name: functools.partial(tests[name], programs) for name in sys.argv[2:] or tests})


if __name__ == '__main__':
    sys.exit(main())
