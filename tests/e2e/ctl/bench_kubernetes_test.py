"""The Kubernetes workload of lockstep-bench, and the data that it leaves in a real member."""

import json
import zlib

from harness import run
from harness.rpc import Client


def compression_ratio(data):
    return len(data) / len(zlib.compress(data))


def test_workload_updates_lists_watches_and_compacts(member, programs):
    client = Client(member.start())
    output = run(programs / 'lockstep-bench', 'run', '--api', 'etcd', '--endpoints', member.client,
                 '--op', 'kubernetes', '--fill', '--keys', 250, '--rate', 300, '--compact-every', '2s',
                 '--warmup', '0s', '--duration', '7s', '--timeout', '1m', '--json', timeout=300).stdout
    result = json.loads(output.splitlines()[-1])
    assert result['compactions'] >= 1 and result['events'] > result['operations']
    assert result['by_op']['list']['max_us'] > 0
    assert 'compacted' in client.error('Range', key=b'k', revision=2)

    pods = [kv.value for kv in client('Range', key=b'k', range_end=b'l').kvs]
    assert len(pods) == 250 and 4000 <= min(map(len, pods)) < 6000 and 18_000 < max(map(len, pods)) <= 20_000
    assert all(3.3 < compression_ratio(pod) < 4.7 for pod in pods) and compression_ratio(b''.join(pods)) < 4.7
    assert {len(kv.value) for kv in client('Range', key=b'c', range_end=b'd').kvs} == {500}
