"""Large values: compressed before they enter the log, and stored in value files beside state.db."""

import json
import random

import pytest

from harness import MIB, b64
from harness.rpc import ALL_KEYS, Client


def fill(member, count=4):
    """Writes incompressible values, and returns them in the order of their keys."""
    values = [random.Random(number).randbytes(MIB) for number in range(count)]
    call = Client(member)
    for number, value in enumerate(values):
        call('Put', key=b'%02d' % number, value=value)
    member.save_snapshot()  # forces a checkpoint
    assert member.value_files()
    return values


def has_values(member, values):
    return [kv.value for kv in Client(member)('Range', **ALL_KEYS).kvs] == values


def corrupt(path, fault):
    if fault == 'missing':
        path.unlink()
    elif fault == 'truncated':
        path.write_bytes(path.read_bytes()[:-MIB // 2])
    elif fault == 'stale':
        path.write_bytes(max(path.parent.glob('state.db-values_*')).read_bytes())
    else:
        content = bytearray(path.read_bytes())
        content[len(content) // 2 + 1000] ^= 1
        path.write_bytes(content)


def reported_bytes(member):
    return int(member.call('maintenance/status')['dbSize'])


@pytest.mark.parametrize('directory', ['data', 'a %41 100% b?mode=ro#c'], ids=['plain name', 'URI characters'])
def test_value_files_survive_a_crash_and_are_reclaimed(member, directory):
    member.data_dir = member.directory / directory
    values = fill(member.start())
    member.wait('a size that includes the values', lambda: reported_bytes(member) > 4 * MIB)
    files = member.value_files()
    assert has_values(member.restart(), values)
    assert member.value_files() == files and (member.data_dir / 'state.db').stat().st_size < MIB
    member.wait('that size after a restart', lambda: reported_bytes(member) > 4 * MIB)

    call = Client(member)
    call('DeleteRange', **ALL_KEYS)
    call('Compact', revision=call('Put', key=b'last').header.revision, physical=True)
    call('Put', key=b'last')  # the entry after a compaction removes its versions
    member.save_snapshot()  # only a checkpoint frees space
    member.wait('the deletion of the files', lambda: not member.value_files(), 20)
    member.wait('a smaller size', lambda: reported_bytes(member) < MIB, 20)


@pytest.mark.parametrize('checkpoint', ['100KiB', '2MiB'], ids=['state.db', 'value files'])
def test_defragment_erases_compacted_values(new_cluster, checkpoint):
    cluster = new_cluster(3).start(f'--checkpoint-bytes={checkpoint}')
    call = Client(cluster.leader())
    values = {b'%d/%d' % (number % 2, number): random.Random(number).randbytes(10_000) for number in range(400)}
    for key, value in values.items():
        call('Put', key=key, value=value)
    secrets = [values.pop(key) for key in sorted(values) if key < b'1']

    def remains(member):
        content = b''.join(path.read_bytes() for path in member.data_dir.glob('state.db*'))
        return sum(secret[:16] in content or secret[-16:] in content for secret in secrets)

    def dead_bytes(member):
        status = Client(member)('Status')
        return status.dbSize - status.dbSizeInUse

    cluster.wait_converged()
    for member in cluster:
        member.save_snapshot()  # forces a checkpoint
    assert remains(cluster[1]) == len(secrets)
    call('Compact', revision=call('DeleteRange', key=b'0', range_end=b'1').header.revision)
    Client(cluster[1])('Defragment')
    assert remains(cluster[1]) == 0

    cluster.wait_converged()
    for member in cluster.others(cluster[1]):
        member.save_snapshot()
        assert dead_bytes(member) > 1_500_000
        Client(member)('Defragment')
        member.wait_log('event=defragment-ended result=OK')
        assert (remains(member), dead_bytes(member)) == (0, 0)
        assert reported_bytes(member) < 2_500_000
    assert has_values(cluster[1].restart(), [values[key] for key in sorted(values)])

    call = Client(cluster[1])
    for member in cluster.others(cluster[1]):
        member.kill()
    cluster[1].wait('the loss of the leader', lambda: not call('Status').leader)
    call('Defragment')


def test_compressible_value_is_small_in_every_log_and_whole_for_clients(new_cluster):
    cluster = new_cluster(3).start()
    cluster.put('first')
    cluster.wait_converged()
    value = 'compressible' * 100_000
    watches = [member.watch('k') for member in cluster]
    cluster.others(cluster.leader())[0].put('k', value)
    for member, watch in zip(cluster, watches):
        with watch:
            assert json.loads(watch.readline())['result']['events'][0]['kv']['value'] == b64(value)
        assert member.contents()['k'] == value
        assert (member.data_dir / 'log.db-entries').stat().st_size < len(value) / 4
    for member in cluster:
        for operand in (value, value[:-1] + '!'):
            response = member.call('kv/txn', {'compare': [{'key': b64('k'), 'target': 'VALUE', 'value': b64(operand)}],
                                              'success': [{'request_put': {'key': b64('equal')}}]})
            assert response.get('succeeded', False) == (operand == value)
    cluster.wait_converged()


# A start verifies the values only up to 16 MiB, but always notices a missing, truncated or stale file.
@pytest.mark.parametrize('fault, mib', [('missing', 4), ('missing', 28), ('bit flip', 4), ('truncated', 28),
                                        ('stale', 28)])
def test_bad_value_file_is_repaired(new_cluster, fault, mib):
    cluster = new_cluster(3).start('--checkpoint-bytes=2MiB', '--scrub-bytes-per-second=0')
    member = cluster.others(cluster.leader())[0]
    values = fill(member, mib)
    member.stop()
    corrupt(member.value_files()[0], fault)
    names = {file.name for file in member.value_files()}
    member.start()
    assert cluster.wait_voters()[member] == 4
    assert has_values(member, values)
    [quarantine] = member.data_dir.glob('damaged-*')
    assert names <= {file.name for file in quarantine.iterdir()}


@pytest.mark.parametrize('fault, lost_count', [('missing', 3), ('bit flip', 1)])
def test_bad_value_file_is_salvaged(member, fault, lost_count):
    values = fill(member.start(), 4)
    fill(member, 3)  # writes all keys but the last to a second file
    member.stop()
    corrupt(member.value_files()[-1], fault)
    refused = member.recover('--yes-lose-what-only-others-had', code=4)
    assert f'state.db or its value files affect {lost_count} of its keys' in refused.stderr

    report = json.loads(member.recover('--salvage', '--yes-lose-what-only-others-had', '--json').stdout)
    lost = {int(each['key']) for each in report['lost']}
    assert len(lost) == lost_count and not report['uncertain']
    member.start('--cluster-name=recovered')
    assert has_values(member, [value for number, value in enumerate(values) if number not in lost])
