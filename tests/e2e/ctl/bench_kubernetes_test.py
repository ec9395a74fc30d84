"""The Kubernetes workloads of lockstep-bench, and the data that they leave in real members."""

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


def test_heartbeats_update_each_lease_in_turn_and_report_threads(new_cluster, programs):
    cluster = new_cluster(3, flags=[]).start()
    members = [cluster[number] for number in (1, 2, 3)]
    output = run(programs / 'lockstep-bench', 'run', '--api=etcd', '--op=heartbeats', '--fill', '--keys=100',
                 '--endpoints', ','.join(member.client for member in members), '--to=all', '--concurrency=1',
                 '--pids', ','.join(str(member.process.pid) for member in members),
                 '--warmup=0s', '--duration=1s', '--timeout=1m', '--json', timeout=300).stdout
    result = json.loads(output.splitlines()[-1])
    assert result['events'] > 0 and 'watch_lag_s' in result

    prefix = b'/loadtest/leases/kube-node-lease/'
    leases = Client(cluster.leader())('Range', key=prefix, range_end=prefix + b'z').kvs
    versions = [lease.version for lease in leases]
    assert len(leases) == 100 and max(versions) - min(versions) <= 1
    assert sum(versions) - 100 >= result['operations']
    assert all(lease.value.startswith(b'k8s\0') and 500 < len(lease.value) < 700 for lease in leases)

    assert sorted(server['role'] for server in result['servers']) == ['follower', 'follower', 'leader']
    for server in result['servers']:
        assert server['threads']['core']['count'] == 1
        assert sum(kind['cpu_us_per_op'] for kind in server['threads'].values()) > 0
