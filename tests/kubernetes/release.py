"""The Helm release `orders` in a cluster with real kubelets, and the load on it."""

import json
import re
import ssl
from contextlib import closing, suppress
from http.client import HTTPException

from addons import volume_path
from cluster import Cluster, Namespace
from harness import ROOT, b64
from load import Client, Load, Login
from pods import follow_pods
from watching import background, errors, wait

# With --wait, Helm 4.2 sometimes fails immediately because the StatefulSet is still terminating.
UNINSTALL = 'helm uninstall orders && kubectl wait pod -l app.kubernetes.io/instance=orders --for delete --timeout 5m'


class Release(Namespace):
    def __init__(self, cluster, namespace):
        super().__init__(cluster.paths, cluster.api, namespace)
        self.cluster = cluster
        self.host = f'orders.{namespace}.svc.cluster.local'
        self.tls: ssl.SSLContext | None = None
        self.login: Login | None = None
        self.load = Load(self.endpoints, lambda ip, timeout: Client(ip, self.host, self.tls, self.login, timeout))
        self.fewest_ready = 0
        self.revision_before_start: dict[str, int] = {}
        self.pods_by_uid = follow_pods(cluster, namespace, self.on_change)

    def ctl(self, pod, arguments):
        return json.loads(self.sh(f'kubectl exec {pod.name} -- lockstepctl --json --timeout 60s {arguments}'))

    def use_tls(self, certificate=None):
        self.tls = ssl.create_default_context(cafile=self.directory / 'pki/members.pem')
        self.tls.verify_flags |= ssl.VERIFY_X509_STRICT  # the default since Python 3.13
        if certificate:
            self.tls.load_cert_chain(*(self.directory / f'pki/{certificate}.{suffix}' for suffix in ('pem', 'key')))

    def all_pods(self):
        return list(self.pods_by_uid.values())

    def pods(self):
        """The StatefulSet's pods that are not deleted, by name."""
        return sorted((pod for pod in self.all_pods() if re.fullmatch(r'orders-\d', pod.name) and not pod.is_deleted),
                      key=lambda pod: pod.name)

    def endpoints(self):
        return [ip for ip, name in self.cluster.dns.records() if name == self.host]

    def members(self, pod):
        """The members that have the pod's address, as another pod lists them."""
        other = wait('a ready pod', lambda: [each for each in self.pods() if each.is_ready and each is not pod])[0]
        return [member for member in self.ctl(other, 'member list')['members']
                if member['peer_address'].startswith(f'{pod.name}.')]

    def node_id(self, pod):
        [member] = self.members(pod)
        return member['node_id']

    def leader(self):
        leader = wait('a leader', lambda: self.ctl(self.pods()[0], 'status || true')['nodes'][0].get('leader_id'))
        return next(pod for pod in self.pods() if self.node_id(pod) == leader)

    def on_change(self, pod, was_ready):
        self.fewest_ready = min(self.fewest_ready, sum(each.is_ready for each in self.pods()))
        if pod.uid not in self.revision_before_start:
            self.note_revision(pod)
        if pod.is_ready and not was_ready:
            background(self.check_caught_up, pod, self.revision_before_start[pod.uid])

    def note_revision(self, pod):
        self.revision_before_start[pod.uid] = self.load.revision() if self.load.is_running else 0

    def check_caught_up(self, pod, revision):
        """A pod that becomes ready must have the writes that preceded its creation, or the loss of its volume."""
        with suppress(OSError, HTTPException), closing(self.load.connect(pod.ip, 3)) as client:
            header = client.call('kv/range', key=b64('load/'), serializable=True)['header']
            assert int(header.get('revision', 0)) >= revision, f'{pod.name} is ready, but has not caught up'

    def freeze(self, *pods):
        """Stops the containers with SIGSTOP, and returns a command for the guest that kills them."""
        pids = ' '.join(str(pod.pid()) for pod in pods)
        self.cluster.guest.sh(f'kill -STOP {pids}')
        return f'kill -KILL {pids}'

    def lose_volumes(self, *pods):
        """Kills the containers, and waits until they have restarted on empty data volumes."""
        restarts = [pod.restarts for pod in pods]
        claims = [self.api.request(f'/api/v1/namespaces/{self.namespace}/persistentvolumeclaims/data-{pod.name}')
                  for pod in pods]
        kill = self.freeze(*pods)
        for pod in pods:
            self.note_revision(pod)
        self.cluster.guest.sh(''.join(f'rm -r {volume_path(claim)}/node\n' for claim in claims) + kill)
        wait('the containers restart', lambda: all(pod.restarts > count for pod, count in zip(pods, restarts)))

    def await_voters(self, count):
        wait(f'{count} ready pods', lambda: [pod.is_ready for pod in self.pods()] == [True] * count)
        wait(f'{count} voters', lambda: sorted(
            (member['peer_address'].split('.')[0], member['standing'])
            for member in self.ctl(self.pods()[0], 'member list')['members']
        ) == [(f'orders-{number}', 'voter') for number in range(count)])

    def missing(self, pod):
        return wait(f'a read at {pod.name}', lambda: [self.load.missing(pod.ip)])[0]

    def verify(self, count):
        """Asserts that each of `count` pods is a voter and has all acknowledged writes, and that writes continue."""
        self.await_voters(count)
        goal = len(self.load.times) + 30
        wait('more writes', lambda: len(self.load.times) >= goal)
        for pod in self.pods():
            lost = self.missing(pod)
            assert not lost, f'{pod.name} lacks {len(lost)} acknowledged writes'
        self.fewest_ready = count

    def verify_restored(self, revision):
        """Asserts that the pods have exactly the writes up to the revision. Discards the record of later writes."""
        later = {key for key, written in self.load.acknowledged.items() if written[1] > revision}
        assert 0 < len(later) < len(self.load.acknowledged)
        for pod in self.pods():
            assert self.missing(pod) == later, f'{pod.name} does not have the keys of revision {revision}'
        for key in later:
            del self.load.acknowledged[key]

    def logs(self):
        return self.attempt('kubectl get pods -o wide; kubectl events | tail -n 30').stdout + '\n'.join(
            f'--- {pod.name}, exit codes {pod.exit_codes}\n{pod.log()[-2500:]}'
            for pod in self.all_pods() if not pod.is_gone)


def with_release(steps, namespace, paths):
    """Starts a cluster, and runs steps(release) in it. Prints the load's progress, and the logs after a failure."""
    yield 'the guest and the control plane start'
    release = Release(Cluster(paths), namespace)
    writes = 0

    def end_step():
        nonlocal writes
        assert not errors, errors.pop()
        times = sorted(release.load.times[writes:])
        writes += len(times)
        if len(times) > 1:
            pause = max(later - earlier for earlier, later in zip(times, times[1:]))
            print(f'# {len(times)} acknowledged writes, longest pause {pause:.1f} s')

    try:
        for step in steps(release):
            end_step()
            yield step
        end_step()
    except Exception:
        print(release.logs())
        raise


def page():
    """The command blocks of docs/operate/kubernetes.md, by heading."""
    sections = (ROOT / 'docs/operate/kubernetes.md').read_text().split('\n## ')[1:]
    return {section.partition('\n')[0]: re.findall(r'^```sh\n(.*?)^```$', section, re.M | re.S) for section in sections}


def revision_of(snapshot):
    return int(snapshot.split('-')[2].removeprefix('r'))
