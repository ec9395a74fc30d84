"""A Kubernetes cluster. Its control plane runs on the host, where it is fast, and its nodes run in the guest."""

import json
import os
import shutil
import subprocess

from addons import Dns, provision_volumes
from control_plane import TOKEN, Kubernetes
from guest import GUEST, HOST, Guest
from harness import ROOT, b64, run
from image import lockstep_image, sandbox_image
from watching import TIMEOUT, wait

CHART = 'server/packaging/helm/lockstep'

KUBELET = {
    'apiVersion': 'kubelet.config.k8s.io/v1beta1', 'kind': 'KubeletConfiguration',
    'authentication': {'anonymous': {'enabled': True}, 'webhook': {'enabled': False}},
    'authorization': {'mode': 'AlwaysAllow'},
    'clusterDNS': [HOST], 'clusterDomain': 'cluster.local', 'resolvConf': '',
    'healthzPort': 0, 'makeIPTablesUtilChains': False, 'runtimeRequestTimeout': '10m',
    # The scenarios kill some containers often.
    'featureGates': {'KubeletCrashLoopBackOffMax': True}, 'crashLoopBackOff': {'maxContainerRestartPeriod': '10s'},
}


def start_control_plane(paths, address='127.0.0.1'):
    """Starts the API server, with lockstepd as its store, and the controllers."""
    with open(paths.work / 'etcd.log', 'wb') as log:
        subprocess.Popen([paths.programs / 'lockstepd', 'etcd', '--data-dir', paths.work / 'etcd'], stderr=log)
    return Kubernetes(str(paths.tools), str(paths.work), '127.0.0.1:2379',
                      ['--leader-elect=false', '--node-monitor-grace-period=10m'], address,
                      ['--kubelet-preferred-address-types=InternalIP', '--event-ttl=1h'])


class Namespace:
    """A namespace that enforces the restricted Pod Security Standard, and a shell whose commands use it."""

    def __init__(self, paths, api, namespace):
        self.paths, self.api, self.namespace = paths, api, namespace
        self.directory = paths.work / namespace
        self.directory.mkdir()
        (self.directory / 'server').symlink_to(ROOT / 'server')
        shutil.copy(paths.work / 'config', self.directory / 'kubeconfig')
        self.sh(f'kubectl config set-context --current --namespace {namespace}')
        if namespace != 'default':
            self.sh(f'kubectl create namespace {namespace}')
        self.sh(f'kubectl label namespace {namespace} pod-security.kubernetes.io/enforce=restricted')
        wait('the service account', lambda: not api.error_status(
            f'/api/v1/namespaces/{namespace}/serviceaccounts/default'))

    def attempt(self, script, **variables):
        return run('bash', '-euo', 'pipefail', '-c', script, cwd=self.directory, code=None, timeout=2 * TIMEOUT,
                   env={'PATH': f'{self.paths.tools}:{self.paths.programs}:{os.environ["PATH"]}',
                        'HOME': self.paths.work, 'KUBECONFIG': self.directory / 'kubeconfig', **variables})

    def sh(self, script, **variables):
        done = self.attempt(script, **variables)
        assert done.returncode == 0, f'exit code {done.returncode}:\n{script}\n{done.stdout}{done.stderr}'
        return done.stdout


class Cluster:
    """Starts a cluster without nodes."""

    def __init__(self, paths):
        self.paths, self.guest = paths, Guest(paths)
        self.nodes: list[str] = []
        control_plane = start_control_plane(paths, HOST)
        control_plane.start('kube-scheduler', f'--kubeconfig={paths.work}/config', '--leader-elect=false',
                            '--secure-port=0')
        self.api = control_plane.api
        self.dns = Dns(self.api, paths.work)
        provision_volumes(self.api, self.guest)

        shared = self.guest.shared
        (shared / 'images').mkdir()
        lockstep_image(paths.programs, paths.work / 'image').save(shared / 'images/lockstep.tar')
        sandbox_image(paths.work / 'sandbox').save(shared / 'images/sandbox.tar')
        shutil.copy(paths.tools / 'kubelet', shared)
        (shared / 'kubelet.json').write_text(json.dumps(KUBELET))
        with open(self.api.certificate, 'rb') as certificate:
            server = {'server': self.api.url, 'certificate-authority-data': b64(certificate.read())}
        (shared / 'kubeconfig.json').write_text(json.dumps({
            'current-context': 'here', 'clusters': [{'name': 'here', 'cluster': server}],
            'users': [{'name': 'here', 'user': {'token': TOKEN}}],
            'contexts': [{'name': 'here', 'context': {'cluster': 'here', 'user': 'here'}}]}))
        self.guest.sh('cp /host/kubelet /usr/bin && sysctl net.ipv4.ip_forward=1')
        run('ip', 'route', 'add', '10.244.0.0/16', 'via', GUEST)

    def add_nodes(self, *labels):
        """Starts a node for each KEY=VALUE, and waits until all are ready."""
        for label in labels:
            number = len(self.nodes)
            name = f'node-{number}'
            self.nodes.append(name)
            self.guest.sh(f'systemd-run --unit {name} -p TasksMax=infinity -p StandardOutput=file:/host/{name}.log '
                          f'unshare --mount /host/node.sh {number} --hostname-override {name} --node-ip {GUEST} '
                          f'--node-labels {label}')

        def are_ready():
            nodes = self.api.request('/api/v1/nodes')['items']
            return len(nodes) == len(self.nodes) and not any(node['spec'].get('taints') for node in nodes)
        wait('ready nodes', are_ready)
