"""A Kubernetes cluster, and the Helm release `orders` in one of its namespaces."""

import json
import os
import re
import shutil
import signal
import ssl
import subprocess
import time
from contextlib import closing, suppress
from http.client import HTTPException

from container import Image, create_network
from control_plane import Kubernetes
from harness import ROOT, b64, run
from kubelet import Dns, Kubelet, errors
from load import Client, Load

CHART = 'server/packaging/helm/lockstep'
TIMEOUT = 600
# With --wait, Helm 4.2 sometimes fails immediately because the StatefulSet is still terminating.
UNINSTALL = 'helm uninstall orders && kubectl wait pod -l app.kubernetes.io/instance=orders --for delete --timeout 5m'

# The API server cannot reach the fake kubelet, so `kubectl exec POD -- COMMAND` enters the container directly.
PRELUDE = '''kubectl() {
  if [[ $1 == exec && $3 == -- ]]; then sh "$KUBELET/exec.$HELM_NAMESPACE.$2" "${@:4}"
  else command kubectl --namespace "$HELM_NAMESPACE" "$@"; fi
}
'''


def wait(what, condition):
    """Returns the first true result. A request that fails counts as false."""
    deadline = time.monotonic() + TIMEOUT
    while True:
        assert not errors, errors.pop()
        try:
            if result := condition():
                return result
        except (OSError, HTTPException) as error:
            what = f'{what.partition(" (")[0]} ({error!r})'
        assert time.monotonic() < deadline, f'timed out after {TIMEOUT} s: {what}'
        time.sleep(0.2)


class Cluster:
    """Starts Kubernetes. The processes exit with the PID namespace that scripts/try-kubernetes creates."""

    def __init__(self, programs, tools, directory):
        self.programs, self.tools, self.directory = programs, tools, directory
        create_network()
        run(ROOT / 'server/packaging/image_root.sh', programs, directory / 'image')
        with open(directory / 'etcd.log', 'wb') as log:
            subprocess.Popen([programs / 'lockstepd', 'etcd', '--data-dir', directory / 'etcd'], stderr=log)
        # No kubelet renews the nodes' leases.
        control_plane = Kubernetes(str(tools), str(directory), '127.0.0.1:2379',
                                   ['--controllers=*,-node-lifecycle-controller', '--leader-elect=false'])
        control_plane.start('kube-scheduler', f'--kubeconfig={directory}/config', '--leader-elect=false',
                            '--secure-port=0')
        self.api = control_plane.api
        self.dns = Dns(self.api, directory)
        self.kubelet = Kubelet(self.api, Image(ROOT / 'server/packaging/Containerfile', directory / 'image'),
                               directory / 'kubelet')


class Release:
    def __init__(self, cluster, namespace):
        self.cluster, self.namespace, self.kubelet = cluster, namespace, cluster.kubelet
        self.directory = cluster.directory / namespace
        self.directory.mkdir()
        (self.directory / 'server').symlink_to(ROOT / 'server')
        self.host = f'orders.{namespace}.svc.cluster.local'
        self.tls: ssl.SSLContext | None = None
        self.login: dict[str, str] | None = None
        self.load = Load(self.endpoints, lambda ip, timeout: Client(ip, self.host, self.tls, self.login, timeout))
        self.fewest_ready = 0
        self.revision_at_start: dict[str, int] = {}
        self.kubelet.on_start, self.kubelet.on_readiness = self.on_start, self.on_readiness
        if namespace != 'default':
            self.sh(f'kubectl create namespace {namespace}')
        self.sh(f'kubectl label namespace {namespace} pod-security.kubernetes.io/enforce=restricted')
        wait('the service account', lambda: not cluster.api.error_status(
            f'/api/v1/namespaces/{namespace}/serviceaccounts/default'))

    def attempt(self, script, **variables):
        return run(
            'bash', '-euo', 'pipefail', '-c', PRELUDE + script, cwd=self.directory, code=None, timeout=2 * TIMEOUT,
            env={'PATH': f'{self.cluster.tools}:{self.cluster.programs}:{os.environ["PATH"]}',
                 'HOME': str(self.cluster.directory),
                 'KUBECONFIG': f'{self.cluster.directory}/config', 'KUBELET': str(self.kubelet.directory),
                 'HELM_NAMESPACE': self.namespace, **variables})

    def sh(self, script, **variables):
        done = self.attempt(script, **variables)
        assert done.returncode == 0, f'exit code {done.returncode}:\n{script}\n{done.stdout}{done.stderr}'
        return done.stdout

    def ctl(self, pod, arguments):
        return json.loads(self.sh(f'kubectl exec {pod.name} -- lockstepctl --json --timeout 60s {arguments}'))

    def use_tls(self, certificate=None):
        self.tls = ssl.create_default_context(cafile=self.directory / 'pki/members.pem')
        self.tls.verify_flags |= ssl.VERIFY_X509_STRICT  # the default since Python 3.13
        if certificate:
            self.tls.load_cert_chain(*(self.directory / f'pki/{certificate}.{suffix}' for suffix in ('pem', 'key')))

    def all_pods(self):
        return [pod for pod in list(self.kubelet.pods.values()) if pod.namespace == self.namespace]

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
        leader = wait('a leader', lambda: self.ctl(self.pods()[0], 'status')['nodes'][0].get('leader_id'))
        return next(pod for pod in self.pods() if self.node_id(pod) == leader)

    def on_start(self, pod):
        self.revision_at_start[pod.uid] = self.load.revision() if self.load.is_running else 0

    def on_readiness(self, pod):
        """A pod that becomes ready must have caught up with the writes that preceded its start."""
        self.fewest_ready = min(self.fewest_ready, sum(each.is_ready for each in self.pods()))
        if pod.is_ready:
            with suppress(OSError, HTTPException), closing(self.load.connect(pod.container.ip, 3)) as client:
                header = client.call('kv/range', key=b64('load/'), serializable=True)['header']
                if int(header.get('revision', 0)) < self.revision_at_start[pod.uid]:
                    errors.append(f'{pod.name} is ready, but has not caught up')

    def lose_volumes(self, *pods):
        """Kills the containers, which restart on empty data volumes. Kubernetes is not notified."""
        for pod in pods:
            pod.is_held = True
            pod.container.signal(signal.SIGKILL)
        wait('the containers exit', lambda: all(pod.container.exit_code() is not None and not pod.is_ready
                                                for pod in pods))
        for pod in pods:
            shutil.rmtree(pod.volumes['data'] / 'node')
        for pod in pods:
            pod.is_held = False

    def await_voters(self, count):
        wait(f'{count} ready pods', lambda: [pod.is_ready for pod in self.pods()] == [True] * count)
        wait(f'{count} voters', lambda: sorted(
            (member['peer_address'].split('.')[0], member['standing'])
            for member in self.ctl(self.pods()[0], 'member list')['members']
        ) == [(f'orders-{number}', 'voter') for number in range(count)])

    def missing(self, pod):
        return wait(f'a read at {pod.name}', lambda: [self.load.missing(pod.container.ip)])[0]

    def verify(self, count):
        """Asserts that each of `count` pods is a voter and has all acknowledged writes, and that writes continue."""
        self.await_voters(count)
        goal = len(self.load.times) + 100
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
        return '\n'.join(f'--- {pod.directory}, exit codes {pod.exit_codes}\n{pod.container.log.read_text()[-1500:]}'
                         for pod in self.all_pods()[-5:] if hasattr(pod, 'container'))


def page():
    """The command blocks of docs/operate/kubernetes.md, by heading."""
    sections = (ROOT / 'docs/operate/kubernetes.md').read_text().split('\n## ')[1:]
    return {section.partition('\n')[0]: re.findall(r'^```sh\n(.*?)^```$', section, re.M | re.S) for section in sections}


def revision_of(snapshot):
    return int(snapshot.split('-')[2].removeprefix('r'))
