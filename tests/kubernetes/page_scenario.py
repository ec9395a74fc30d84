"""Follows docs/operate/kubernetes.md with mutual TLS and users, under load. Each `yield` names the next step."""

import re
import ssl
from contextlib import closing
from http.client import HTTPException

from harness import b64
from load import Client, Login
from release import page, revision_of
from watching import wait

ZONE = 'topology.kubernetes.io/zone'


def is_refused(release):
    try:
        with closing(Client(release.pods()[0].ip, release.host, release.tls)) as client:
            client.call('auth/status')
    except (ssl.SSLError, ConnectionError):
        return True
    return False


def certificate_of(release, pod):
    with closing(Client(pod.ip, release.host, release.tls)) as client:
        assert isinstance(client.connection.sock, ssl.SSLSocket)
        return client.connection.sock.getpeercert(binary_form=True)


def steps(release):
    blocks, load = page(), release.load
    blocks['Build the image'].clear()

    def follow(heading, **variables):
        return release.sh(blocks[heading].pop(0), **variables)

    def verify_rolled(before):
        """Asserts that the pods have stopped cleanly, one at a time."""
        assert all(pod.is_deleted and pod.exit_codes == [0] for pod in before), [pod.exit_codes for pod in before]
        assert release.fewest_ready == 2, release.fewest_ready
        release.verify(3)

    def verify_watch_is_canceled(seen):
        done = release.attempt(f'kubectl exec orders-0 -- lockstepctl --timeout 60s watch --all --revision {seen + 1}')
        assert 'was compacted' in done.stderr, done

    yield 'three nodes register'
    release.cluster.add_nodes(*(f'{ZONE}=zone-{number}' for number in range(3)))

    yield 'install with mutual TLS'
    follow('Create certificates')
    assert follow('Install').count(' voter ') == 3
    assert len({pod.pod['spec']['nodeName'] for pod in release.pods()}) == 3
    release.sh(f'kubectl exec orders-0 -- lockstepctl --timeout 60s --endpoints {release.host}:7201 get greeting')

    yield "the container has the chart's restrictions, and the member adopts its memory limit"
    pod = release.pods()[0]
    process = f'/proc/{pod.pid()}'
    status = dict(line.split(':\t', 1) for line in release.cluster.guest.sh(f'cat {process}/status').splitlines())
    assert status['Uid'].split() == ['65532'] * 4 and int(status['CapBnd'], 16) == 0, status
    assert (status['NoNewPrivs'], status['Seccomp']) == ('1', '2'), status
    assert release.cluster.guest.sh(f"awk '$2 == \"/\" {{ print $4 }}' {process}/mounts").startswith('ro,')
    assert int(re.findall(r' memory_bytes_max=(\d+)', pod.log())[0]) == (1 << 30) // 5 * 4

    yield 'clients need a certificate of the client CA, and a user'
    for certificate in (None, 'members/orders/node', 'clients/root'):
        release.use_tls(certificate)
        assert is_refused(release) == (certificate != 'clients/root'), certificate
    release.sh('''ctl() { kubectl exec -i orders-0 -- lockstepctl --timeout 60s "$@"; }
                  ctl user add root --no-password && ctl user grant-role root root
                  echo secret | ctl user add app && ctl role add app && ctl user grant-role app app
                  ctl role grant-permission app readwrite --prefix load/ && ctl auth enable''')
    try:
        load.connect(release.pods()[0].ip, 30).call('kv/range', key=b64('load/'))
        raise AssertionError('a read needs no user')
    except HTTPException as error:
        assert 'user name is empty' in str(error), error
    release.login = Login('app', 'secret')
    load.start()
    release.verify(3)

    yield 'members reload a renewed Secret'
    release.sh('mv pki/members/orders pki/members/old')
    release.sh(f"lockstepctl cert member orders --san '*.orders-members.default.svc.cluster.local,{release.host}'")
    for role in ('peer', 'server'):
        release.sh(f'kubectl create secret generic orders-{role} --type kubernetes.io/tls --dry-run=client -o yaml '
                   '--from-file tls.crt=pki/members/orders/node.pem --from-file tls.key=pki/members/orders/node.key '
                   '--from-file ca.crt=pki/members.pem | kubectl replace -f -')
    renewed = ssl.PEM_cert_to_DER_cert(release.sh('openssl x509 -in pki/members/orders/node.pem'))
    for pod in release.pods():
        wait(f'the new certificate at {pod.name}', lambda: certificate_of(release, pod) == renewed)
    assert not any(pod.restarts for pod in release.pods())

    yield 'rolling restart'
    release.sh('printf "%s\\n" "minReadySeconds: 5" "backup: {interval: 10s, keep: 3}" >>values.yaml')
    before, values = release.pods(), release.directory / 'values.yaml'
    upgrade, text = blocks['Upgrade or change settings'].pop(), values.read_text()
    # doctor stops the upgrade while it has a finding, such as a slow disk on a loaded machine.
    wait('an upgrade', lambda: values.write_text(text) and 'no findings' in release.sh(upgrade))
    verify_rolled(before)
    assert all('--history-age-ms=48h' in pod.pod['spec']['containers'][0]['args'] for pod in release.pods())

    yield 'a deleted claim'
    old = release.node_id(release.pods()[1])
    follow('Replace a lost volume')
    release.verify(3)
    assert release.node_id(release.pods()[1]) != old

    yield "the leader's volume is lost"
    leader = release.leader()
    old = release.node_id(leader)
    release.lose_volumes(leader)
    release.verify(3)
    assert release.node_id(leader) != old

    yield 'scale up'
    release.cluster.add_nodes(f'{ZONE}=zone-0')
    before = release.pods()
    follow('Scale')
    assert all(pod.exit_codes[-1] == 0 for pod in before) and release.fewest_ready >= 3, release.fewest_ready
    release.verify(4)

    yield 'scale down'
    before = release.pods()[:3]
    follow('Scale')
    verify_rolled(before)

    yield 'scheduled backups'
    listing = blocks['Find backups'].pop()

    def backups():
        return [name for name in release.sh(listing).split() if name.endswith('.snapshot')]
    first = backups()
    snapshot = wait('three newer backups', lambda: len(found := backups()) == 3 and found[0] > first[-1] and found)[-1]
    release.sh(f'kubectl cp orders-0:/backup/snapshots/{snapshot} {snapshot} && lockstepctl snapshot status {snapshot}')

    yield 'total loss and restore'
    wait('writes after the backup', lambda: load.revision() > revision_of(snapshot))
    load.stop()
    seen = load.revision()
    release.lose_volumes(*release.pods())
    wait('the pods refuse an empty cluster', lambda: all(
        not pod.is_ready and 'allow-empty-cluster' in pod.log() for pod in release.pods()))
    follow('Restore a backup', snapshot=snapshot)
    assert not release.pods()
    assert follow('Restore a backup').split()[-1] == 'hello'
    verify_watch_is_canceled(seen)
    release.verify_restored(revision_of(snapshot))
    load.start()
    release.verify(3)

    yield 'old backups and corrupt files are deleted'
    old_id = snapshot.removesuffix('.snapshot').rpartition('-')[2]
    assert snapshot in follow('Delete files', old_id=old_id) and not any(old_id in name for name in backups())
    release.sh('mkdir damaged-1 && touch damaged-1/damage && tar -cf damaged.tar damaged-1 && '
               'kubectl exec -i orders-1 -- tar -xf - -C /data/node <damaged.tar')
    follow('Delete files')
    assert 'damaged-' not in release.sh('kubectl exec orders-1 -- ls /data/node')
    assert [pod.exit_codes for pod in release.all_pods() if pod.name.startswith('cleanup')] == [[0]]
    follow('Delete files')
    release.verify(3)

    yield 'a later loss of the restored volume brings no old data back'
    release.lose_volumes(release.pods()[0])
    release.verify(3)

    yield 'two lost volumes and a recovery'
    load.stop()
    assert not release.missing(release.pods()[2])
    empty = release.pods()[:2]
    release.lose_volumes(*empty)
    wait('the empty pods wait', lambda: not any(pod.is_ready for pod in release.pods()) and all(
        pod.log().count('-waits') > 2 for pod in empty))
    follow('Recover from a lost quorum')
    verify_watch_is_canceled(load.revision())
    load.start()
    release.verify(3)

    yield 'every block of the page has run, and no probe has killed a pod'
    assert not any(blocks.values()), blocks
    assert not any(pod.killed_by_probe for pod in release.all_pods())
