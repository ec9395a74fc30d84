"""Faults under load, without TLS and with a shared backup claim. Each `yield` names the step that follows."""

import json
import secrets
from contextlib import closing

from cluster import CHART
from harness import b64
from image import REPOSITORY
from release import UNINSTALL, page, revision_of
from watching import wait

VALUES = {
    'image': {'repository': REPOSITORY}, 'minReadySeconds': 5, 'nodeSelector': {'pool': 'faults'},
    'backup': {'existingClaim': 'shared', 'interval': '10s', 'keep': 3},
    # A new member needs a Raft snapshot, which takes a while.
    'settings': {'checkpoint-entries': 100, 'entries-retained': 100, 'snapshot-part-bytes': '64KiB',
                 'snapshot-bytes-per-second': '128KiB'},
}
SHARED = {'apiVersion': 'v1', 'kind': 'PersistentVolumeClaim', 'metadata': {'name': 'shared'},
          'spec': {'accessModes': ['ReadWriteMany'], 'resources': {'requests': {'storage': '1Gi'}}}}


def steps(release):
    load, api = release.load, release.cluster.api
    pods_path = f'/api/v1/namespaces/{release.namespace}/pods'
    install = f'helm upgrade --install orders {CHART} -f values.yaml'

    def eviction(pod):
        return api.error_status(f'{pods_path}/{pod.name}/eviction', 'POST',
                                {'apiVersion': 'policy/v1', 'kind': 'Eviction', 'metadata': {'name': pod.name}})

    def learners(pod):
        return [member['node_id'] for member in release.members(pod) if member['standing'] == 'learner']

    def backups():
        listed = release.sh('kubectl exec orders-0 -- ls /backup/snapshots').split()
        return [name for name in listed if name.endswith('.snapshot')]

    yield 'two pods wait for the third, which needs a node of its own'
    (release.directory / 'values.yaml').write_text(json.dumps(VALUES))
    api.request(f'/api/v1/namespaces/{release.namespace}/persistentvolumeclaims', 'POST', SHARED)
    release.cluster.add_nodes('pool=faults', 'pool=faults')
    release.sh(install)
    wait('two waiting pods', lambda: sum(pod.log().count('forming-waits') > 3 for pod in release.pods()) == 2)
    assert not any(pod.is_ready or pod.exit_codes for pod in release.pods())

    yield 'bootstrap'
    release.cluster.add_nodes('pool=faults')
    load.start()
    release.verify(3)
    with closing(load.connect(release.pods()[0].ip, 30)) as client:
        for number in range(40):
            client.call('kv/put', key=b64(f'bulk/{number}'), value=b64(secrets.token_hex(100_000)))

    yield 'rolling restart'
    before = release.pods()
    release.sh('kubectl rollout restart statefulset orders && kubectl rollout status statefulset orders')
    assert [pod.exit_codes for pod in before] == [[0]] * 3 and release.fewest_ready == 2
    release.verify(3)

    yield 'all pods are killed, and get new addresses'
    before = release.pods()
    ids = list(map(release.node_id, before))
    kill = release.freeze(*before)
    release.sh('kubectl delete pod orders-0 orders-1 orders-2 --wait=false')
    release.cluster.guest.sh(kill)
    wait('the end of the pods', lambda: all(pod.is_gone for pod in before))
    release.verify(3)
    assert not {pod.ip for pod in before} & {pod.ip for pod in release.pods()}
    assert list(map(release.node_id, release.pods())) == ids

    yield "the leader's volume is lost: no pod is evicted while it is replaced"
    lost = release.leader()
    other = next(pod for pod in release.pods() if pod is not lost)
    release.lose_volumes(lost)
    [first] = wait('a learner', lambda: learners(lost))
    wait('the budget is used', lambda: release.sh('kubectl get pdb orders -o jsonpath={.status.currentHealthy}') == '2')
    assert eviction(other) == 429

    yield 'the same volume is lost again before the learner has caught up; only a voter is ready'
    assert learners(lost) == [first]
    release.lose_volumes(lost)
    wait('a ready pod', lambda: lost.is_ready)
    assert not learners(lost)
    release.verify(3)
    assert release.node_id(lost) > first

    yield 'an eviction from a healthy cluster'
    wait('the eviction', lambda: eviction(other) == 0)
    wait('the end of the pod', lambda: other.is_gone)
    assert other.exit_codes == [0]
    release.verify(3)

    yield 'the liveness probe restarts a frozen leader'
    frozen = release.leader()
    restarts = frozen.restarts
    release.freeze(frozen)
    wait('the restart', lambda: frozen.killed_by_probe and frozen.restarts > restarts and frozen.is_ready)
    release.verify(3)

    yield 'TLS is turned on by a new installation on the same volumes'
    load.stop()
    release.sh(page()['Create certificates'][0].replace('.default.', f'.{release.namespace}.'))
    install += ' --set tls.peerSecret=orders-peer,tls.serverSecret=orders-server'
    install += ' --set backup.keep=100'  # the backup that is chosen below must not expire before it is restored
    release.sh(f'{UNINSTALL} && {install}')
    release.use_tls()
    load.start()
    release.verify(3)

    yield 'a restore leaves a volume with data alone'
    revision = load.revision()
    snapshot = wait('a later backup', lambda: revision_of((found := backups())[-1]) > revision and found)[-1]
    load.stop()
    restore = f'--set replicas=1,clusterName=new,restore.snapshot={snapshot} --wait --wait-for-jobs'
    done = release.attempt(f'{UNINSTALL} && {install} {restore}')
    assert done.returncode != 0 and 'data-orders-0' in done.stderr, done
    release.sh(f'{install} --wait')
    assert not release.missing(release.pods()[0])

    yield 'restore of a revision from the shared claim, as one member'
    release.sh(f'{UNINSTALL} && kubectl delete pvc data-orders-0 data-orders-1 data-orders-2\n'
               f'{install} {restore} --set "restore.flags={{--revision={revision}}}"\n'
               f'{install} --set replicas=1,clusterName=new --wait')
    release.verify_restored(revision)
    load.start()
    release.verify(1)

    yield 'scale from one member to three'
    release.sh(f'{install} --set clusterName=new && kubectl rollout status statefulset orders')
    release.verify(3)
    assert [pod for pod in release.all_pods() if pod.killed_by_probe] == [frozen]
