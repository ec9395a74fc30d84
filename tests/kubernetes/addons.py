"""Substitutes for two add-ons of a cluster: a volume provisioner and the name server."""

import queue
import signal
import subprocess
import time

from guest import HOST
from watching import background, watch

DNS_DELAY = 3  # seconds for which names keep their old addresses, as in a cache


def volume_path(claim):
    return f'/volumes/pvc-{claim["metadata"]["uid"]}'


def provision_volumes(api, guest):
    """Gives each claim a local volume that every node can mount. Like a new file system, it belongs to root."""
    def provision(kind, claim):
        if kind != 'ADDED':
            return
        path = volume_path(claim)
        guest.sh(f'mkdir -p -m 700 {path}/lost+found')
        api.create('/api/v1/persistentvolumes', 'PersistentVolume', 'v1', path.rpartition('/')[2], spec={
            'accessModes': claim['spec']['accessModes'], 'capacity': claim['spec']['resources']['requests'],
            'local': {'path': path},
            'nodeAffinity': {'required': {'nodeSelectorTerms': [
                {'matchExpressions': [{'key': 'kubernetes.io/hostname', 'operator': 'Exists'}]}]}},
            'claimRef': {key: claim['metadata'][key] for key in ('name', 'namespace', 'uid')}})
    watch(api, '/api/v1/persistentvolumeclaims', provision)


class Dns:
    """dnsmasq, with the records that the EndpointSlices imply. A Service's name leads straight to its pods."""

    def __init__(self, api, directory):
        self.slices: dict[str, dict] = {}
        self.hosts = directory / 'hosts'
        self.hosts.touch()
        self.changes: queue.Queue[tuple[float, str]] = queue.Queue()
        self.server = subprocess.Popen(
            ['dnsmasq', '--keep-in-foreground', '--conf-file=/dev/null', '--no-resolv', '--no-hosts', '--pid-file=',
             '--user=root', '--local=/#/', '--bind-interfaces', f'--listen-address={HOST}',
             f'--addn-hosts={self.hosts}', f'--log-facility={directory}/dnsmasq.log'])
        watch(api, '/apis/discovery.k8s.io/v1/endpointslices', self.on_slice)
        background(self.publish)

    def records(self):
        for found in list(self.slices.values()):
            service = found['metadata']['labels']['kubernetes.io/service-name']
            domain = f'{service}.{found["metadata"]["namespace"]}.svc.cluster.local'
            for endpoint in found.get('endpoints') or []:
                if endpoint['conditions']['ready']:
                    yield endpoint['addresses'][0], domain
                    if 'hostname' in endpoint:
                        yield endpoint['addresses'][0], f'{endpoint["hostname"]}.{domain}'

    def on_slice(self, kind, found):
        self.slices[found['metadata']['uid']] = found
        if kind == 'DELETED':
            del self.slices[found['metadata']['uid']]
        self.changes.put((time.monotonic() + DNS_DELAY, ''.join(f'{ip} {name}\n' for ip, name in self.records())))

    def publish(self):
        while True:
            due, text = self.changes.get()
            time.sleep(max(0, due - time.monotonic()))
            self.hosts.with_suffix('.new').write_text(text)
            self.hosts.with_suffix('.new').replace(self.hosts)
            self.server.send_signal(signal.SIGHUP)
