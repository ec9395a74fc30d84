"""Disaster drill: members are killed under load, and brought back by `recover` and by `snapshot restore`."""

import contextlib
import functools
import json
import shutil

from harness import ETCD_MODE, NATIVE, TIMING, b64, run
from harness.steps import Loop, recover_arguments


def crash_under_load(cluster, survivor):
    """Kills all members while clients write. Returns the writes that the survivor is known to have."""
    acknowledged = []

    def write(member, number):
        key = f'{member.name}-{number}'
        response = member.request('POST', '/v3/kv/put', json.dumps({'key': b64(key), 'value': b64(key)}))
        if response.status == 200:
            acknowledged.append((int(json.loads(response.body)['header']['revision']), member, key))

    def confirmed():
        last = max((revision for revision, member, _ in acknowledged if member is survivor), default=0)
        return {key: key for revision, _, key in acknowledged if revision <= last}

    assert not any(member.contents() for member in cluster)
    with contextlib.ExitStack() as writers:
        for member in cluster:
            writers.enter_context(Loop(functools.partial(write, member)))
        survivor.wait('500 writes', lambda: len(confirmed()) >= 500)
        cluster.kill()
    return confirmed()


def test_recover_and_restore_after_a_crash(new_cluster):
    first, survivor, third = cluster = new_cluster(3).start()
    written = crash_under_load(cluster, survivor)
    copy = shutil.copytree(survivor.data_dir, cluster.directory / 'copy')

    # The survivor does not know the commit index, so it must not serve its last checkpoint as a snapshot.
    survivor.start().wait_log('is ready')
    result = survivor.ctl('--timeout=4s', 'snapshot', 'save', '--allow-stale', 'stale', code=None)
    assert result.returncode != 0 and 'lockstepctl recover' in result.stderr
    assert not (cluster.directory / 'stale').exists()

    def recover():
        survivor.kill()
        survivor.ctl(*recover_arguments(survivor, 'recovered'))
        return survivor.start('--cluster-name=recovered').contents()

    contents = recover()
    assert written.items() <= contents.items()
    survivor.data_dir = copy
    assert recover() == contents
    snapshot = survivor.save_snapshot()

    for member in cluster:
        member.wipe()
        member.restore(snapshot, '--cluster-name=restored')
        member.start('--cluster-name=restored')
    for member in cluster:
        assert member.contents() == contents
    first.put('after', 'restore')
    assert third.contents() == {**contents, 'after': 'restore'}


def test_no_empty_cluster_starts_beside_restored_data(new_cluster):
    member, = new_cluster(flags=[])
    parent = member.data_dir
    parent.mkdir()
    member.data_dir = parent / 'node'
    member.start(*TIMING).put('k', 'v')
    snapshot = member.save_snapshot()
    member.kill()
    restore = functools.partial(member.restore, snapshot, '--cluster-name=new')
    assert f'{parent}/node does' in restore('--data-dir', parent, code=4).stderr
    assert f'{parent}/node does' in member.ctl('downgrade', '--data-dir', parent, code=4).stderr
    member.wipe()
    assert '--initial-cluster-state existing' in restore('--data-dir', parent).stdout
    assert f'{parent} does' in member.run(code=3).stderr
    for file in parent.iterdir():
        file.unlink()
    restore()
    assert "cluster-name 'lockstep' is wrong" in member.run('--cluster-name=lockstep', code=3).stderr
    # etcd mode accepts a complete restore by lockstepctl, but not an interrupted one.
    member.mode = ETCD_MODE
    assert member.start().contents() == {'k': 'v'}
    member.wipe()
    (member.data_dir / 'restored.new').mkdir(parents=True)
    assert 'was interrupted' in member.run(code=3).stderr
    # Native mode rejects a restore by etcd's tool.
    member.wipe()
    member.restore(snapshot)
    member.mode = NATIVE
    assert "only 'lockstepd etcd'" in member.run(code=3).stderr


def test_snapshot_of_a_partitioned_member_is_refused(new_cluster):
    isolated, other, _ = cluster = new_cluster(3, ETCD_MODE, flags=['--election-timeout=500']).start()
    isolated.put('k', 'old')
    isolated.stop()  # after a clean shutdown, the member knows its applied index
    revision = int(other.retry('kv/put', {'key': b64('k'), 'value': b64('new')})['header']['revision'])
    isolated.start(f'--listen-peer-urls=http://127.0.0.1:{isolated.spare_port}')
    isolated.retry('kv/range', {'key': b64('k'), 'serializable': True})
    file = cluster.directory / 'snapshot'
    save = ['--json', 'snapshot', 'save', file]
    cluster.ctl_flags.clear()  # the default timeout must be enough to try the other members
    assert not cluster.ctl(*save).stderr
    assert cluster.ctl_json('snapshot', 'status', file, code=0)['revision'] == revision
    complete = file.read_bytes()
    assert 'no quorum' in isolated.ctl(*save, '--timeout=1s', code=4).stdout
    refused = run('etcdctl', f'--endpoints={isolated.client}', 'snapshot', 'save', file, code=None)
    assert '--allow-stale' in refused.stderr
    assert file.read_bytes() == complete
    stale = isolated.ctl(*save, '--timeout=4s', '--allow-stale')
    assert json.loads(stale.stdout)['may_be_stale'] and 'may lack acknowledged writes' in stale.stderr
    assert [isolated.client in line for line in stale.stderr.splitlines()] == [False, True]
