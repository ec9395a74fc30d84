"""Members with more data than memory."""

import random
import time

from harness import MIB, wait
from harness.rpc import ALL_KEYS, Client, put_op

MEMORY_LIMIT = '--memory-bytes-max=128MiB'
EXIT_DISK = 5


def value_of(number, size=MIB):
    return random.Random(number).randbytes(size)


def fill(member, count, size=MIB):
    """Writes `count` keys, and returns the client."""
    call = Client(member)
    for number in range(count):
        call('Put', key=b'%04d' % number, value=value_of(number, size))
    return call


def test_data_beyond_the_memory_limit_survives_a_crash_and_is_reclaimed(member):
    fill(member.start(MEMORY_LIMIT), 300)
    assert member.memory('RssAnon') < 128 * MIB
    call = Client(member.restart())
    for number in range(300):
        assert call('Range', key=b'%04d' % number).kvs[0].value == value_of(number), number
    assert member.memory('RssAnon') < 128 * MIB
    assert 'too large' in call.error('Range', **ALL_KEYS, sort_order='DESCEND')
    assert 'too large' in call.error('Txn', success=[put_op(b'k'), {'request_range': ALL_KEYS}])
    assert call('Put', key=b'0000', prev_kv=True).prev_kv.value == value_of(0)

    call('DeleteRange', **ALL_KEYS)
    call('Compact', revision=call('Put', key=b'last').header.revision)
    wait('smaller files', lambda: member.state_bytes() < 200 * MIB, 90)


def test_freed_memory_is_released_near_the_limit(member):
    # With this setting, the allocator releases no memory automatically.
    call = fill(member.start(MEMORY_LIMIT, env={'MALLOC_CONF': 'dirty_decay_ms:-1'}), 150)
    assert 'memory-bytes-max' in call.error('DeleteRange', **ALL_KEYS, prev_kv=True)
    for end in (b'0050', b'0100', b'0150'):
        assert len(call('DeleteRange', key=b'0', range_end=end, prev_kv=True).prev_kvs) == 50
    assert member.memory('VmHWM') > 96 * MIB
    wait('the release of memory', lambda: member.memory('VmRSS') < 96 * MIB)


def test_metrics_show_what_takes_the_memory(member):
    fill(member.start(MEMORY_LIMIT), 1000, size=10)
    metrics = member.metrics()
    assert metrics['lockstep_memory_limit_bytes'] == 128 * MIB
    assert metrics['lockstep_memory_reserved_bytes{account="data"}'] == metrics['lockstep_index_bytes'] > 180_000
    assert metrics['lockstep_memory_reserved_bytes{account="lists"}'] == 0


def test_small_responses_leave_connections_small(member):
    """Python's client allows large frames."""
    member.start(MEMORY_LIMIT)
    clients = [Client(member) for _ in range(50)]
    time.sleep(2)  # until the port has replaced its estimates
    assert member.metrics()['lockstep_memory_reserved_bytes{account="connections"}'] < len(clients) * 64_000


def test_range_may_exceed_256_mib(member):
    call = Client(member.start('--memory-bytes-max=2GiB'))
    for number in range(270):
        call('Put', key=b'%04d' % number, value=bytes([number % 256]) * MIB)
    assert [kv.value.count(number % 256) for number, kv in enumerate(call('Range', **ALL_KEYS).kvs)] == [MIB] * 270


def test_scrub_finds_corruption_and_peers_repair_it(new_cluster):
    cluster = new_cluster(3).start(MEMORY_LIMIT)
    healthy, _, member = cluster
    fill(cluster.leader(), 40, 600_000)
    assert Client(member)('Range', **ALL_KEYS, count_only=True).count == 40
    member.stop()
    for path in (member.data_dir / 'state.db', *member.value_files()):
        path.write_bytes(path.read_bytes().replace(value_of(0, 600_000)[:16], bytes(16)))

    marker = member.data_dir / 'suspect'
    Client(member.start(MEMORY_LIMIT, '--scrub-bytes-per-second=0'))
    assert not member.ctl_json('snapshot', 'save', 'backup', timeout='60s')['ok']
    assert member.wait_exit() == EXIT_DISK
    assert marker.exists(), 'a backup that finds corruption must write the marker too'
    marker.unlink()

    # A directory in the place of the marker's temporary file makes the write fail.
    obstacle = member.data_dir / 'suspect.new'
    obstacle.mkdir()
    Client(member.restart())
    saved = cluster.ctl('--timeout=60s', f'--endpoints={member.client},{healthy.client}', 'snapshot', 'save', 'backup')
    assert f'started over at {healthy.client}' in saved.stderr
    assert member.wait_exit() == EXIT_DISK
    assert member.log(all_starts=True).count('event=corruption-not-recorded') == 1
    assert member.start(MEMORY_LIMIT, wait=False).wait_exit() == EXIT_DISK
    assert member.log().count('event=corruption-not-recorded') == 1
    assert not marker.exists()
    obstacle.rmdir()

    assert member.start(MEMORY_LIMIT, wait=False).wait_exit() == EXIT_DISK
    assert member.log(all_starts=True).count('event=recovered') == 5, 'a start must read only the index'
    assert 'wrong checksum' in member.log()
    assert Client(member.restart())('Range', key=b'0000').kvs[0].value == value_of(0, 600_000)
    assert 'event=verifying' in member.log()
    assert not marker.exists()


def test_recovery_copies_more_than_one_batch(member):
    call = fill(member.start(MEMORY_LIMIT), 40)
    call('Put', key=b'0000', ignore_value=True)
    member.kill()
    member.recover('--yes-lose-what-only-others-had')
    call = Client(member.start(MEMORY_LIMIT, '--cluster-name=recovered'))
    assert [kv.value for kv in call('Range', **ALL_KEYS).kvs] == [value_of(n) for n in range(40)]
