"""Emulates the kubelets, the volume provisioner and the cluster's DNS, beside a real control plane."""

import itertools
import json
import os
import queue
import signal
import subprocess
import threading
import time
import traceback
from base64 import b64decode
from http.client import HTTPConnection, HTTPException
from pathlib import Path

from container import BRIDGE, Container
from control_plane import RequestError
from harness import run

DNS_DELAY = 3  # seconds for which names keep their old addresses, as in a cache
TICK = 0.1

errors: list[str] = []  # failures in background threads


def background(function, *arguments):
    def guarded():
        try:
            function(*arguments)
        except Exception:
            errors.append(traceback.format_exc())
    thread = threading.Thread(target=guarded, daemon=True)
    thread.start()
    return thread


def now():
    return time.strftime('%Y-%m-%dT%H:%M:%SZ', time.gmtime())


def watch(api, path, on_event):
    """Calls on_event(kind, object) for all objects, and then for each change."""
    def follow():
        with api.open(f'{path}?watch=true&timeoutSeconds=86400', timeout=86400) as events:
            for event in map(json.loads, events):
                assert event['type'] != 'ERROR', event
                on_event(event['type'], event['object'])
        raise AssertionError(f'the watch of {path} has ended')
    background(follow)


def update(api, path, change):
    while True:
        try:
            found = api.request(path)
            change(found)
            api.request(path, 'PUT', found)
            return
        except RequestError as error:
            if error.status != 409:
                raise


class Probe:
    """Counts the consecutive failures of an httpGet probe."""

    def __init__(self, container, kind):
        self.spec = container.get(kind)
        self.ports = {port['name']: port['containerPort'] for port in container.get('ports', [])}
        self.due = 0.0
        self.failures = 0

    def check(self, ip):
        """Returns True after a success, False at the failure threshold, otherwise None."""
        if self.spec is None:
            return True
        if time.monotonic() < self.due:
            return None
        self.due = time.monotonic() + self.spec['periodSeconds']
        get = self.spec['httpGet']
        connection = HTTPConnection(ip, self.ports[get['port']], timeout=self.spec['timeoutSeconds'])
        try:
            connection.request('GET', get['path'])
            self.failures = 0 if connection.getresponse().status < 400 else self.failures + 1
        except (OSError, HTTPException):
            self.failures += 1
        connection.close()
        return True if self.failures == 0 else False if self.failures >= self.spec['failureThreshold'] else None


class Pod:
    """Runs one pod, from its binding to a node until its deletion."""

    def __init__(self, kubelet, pod, number):
        self.kubelet, self.api, self.pod, self.number = kubelet, kubelet.api, pod, number
        self.name, self.uid = pod['metadata']['name'], pod['metadata']['uid']
        self.namespace = pod['metadata']['namespace']
        self.path = f'/api/v1/namespaces/{self.namespace}'
        self.directory = kubelet.directory / f'{number}-{self.name}'
        self.container: Container
        self.volumes: dict[str, Path] = {}
        self.is_deleted = self.is_ready = False
        self.is_held = False  # delays the restart of the container
        self.exit_codes: list[int] = []
        self.killed_by_probe = 0

    def report(self, phase, is_ready):
        was_ready, self.is_ready = self.is_ready, is_ready
        if was_ready != is_ready:
            self.kubelet.on_readiness(self)
        conditions = [{'type': kind, 'status': str(is_ready), 'lastTransitionTime': now()}
                      for kind in ('Ready', 'ContainersReady')]
        update(self.api, f'{self.path}/pods/{self.name}/status', lambda pod: pod['status'].update(
            phase=phase, conditions=conditions, podIP=self.container.ip, podIPs=[{'ip': self.container.ip}]))

    def prepare(self, volume):
        """Returns the volume's directory."""
        group = self.pod['spec']['securityContext'].get('fsGroup')
        if 'persistentVolumeClaim' in volume:
            claim = self.api.request(f'{self.path}/persistentvolumeclaims/'
                                     + volume['persistentVolumeClaim']['claimName'])
            directory = self.kubelet.directory / claim['spec']['volumeName']
            if group and directory.stat().st_gid != group:
                run('chgrp', '-R', group, directory)
                run('chmod', '-R', 'g+rwX', directory)
                run('chmod', 'g+s', directory)
            return directory
        source, directory = volume['secret'], self.directory / volume['name']
        data = self.api.request(f'{self.path}/secrets/{source["secretName"]}')['data']
        directory.mkdir()
        for item in source.get('items') or [{'key': key, 'path': key} for key in data]:
            file = directory / item['path']
            file.write_bytes(b64decode(data[item['key']]))
            os.chown(file, 0, group or 0)
            file.chmod(source['defaultMode'])
        return directory

    def lifecycle(self):
        self.directory.mkdir()
        self.volumes = {volume['name']: self.prepare(volume) for volume in self.pod['spec']['volumes']}
        self.container = Container(self.kubelet.image, self.pod, self.number, self.directory, self.volumes)
        self.run_container()
        self.container.disconnect()
        while not self.is_deleted:
            time.sleep(TICK)
        self.api.error_status(f'{self.path}/pods/{self.name}', 'DELETE',
                              {'gracePeriodSeconds': 0, 'preconditions': {'uid': self.uid}})

    def run_container(self):
        while not self.is_deleted:
            self.kubelet.on_start(self)
            self.container.start(self.kubelet.directory / f'exec.{self.namespace}.{self.name}')
            self.report('Running', False)
            self.probe()
            if self.is_ready:
                self.report('Running', False)
            self.stop()
            if self.pod['spec']['restartPolicy'] == 'Never':
                self.report('Failed' if self.exit_codes[-1] else 'Succeeded', False)
                return
            if not self.is_deleted:
                time.sleep(1)
            while self.is_held and not self.is_deleted:
                time.sleep(TICK)

    def probe(self):
        """Runs the probes until the container exits, fails a probe or is deleted."""
        startup, liveness, readiness = (Probe(self.pod['spec']['containers'][0], f'{kind}Probe')
                                        for kind in ('startup', 'liveness', 'readiness'))
        has_started = False
        while self.container.exit_code() is None and not self.is_deleted:
            is_alive = (liveness if has_started else startup).check(self.container.ip)
            if is_alive is False:
                self.killed_by_probe += 1
                return
            has_started = has_started or bool(is_alive)
            if has_started and (is_ready := readiness.check(self.container.ip)) not in (None, self.is_ready):
                self.report('Running', is_ready)
            time.sleep(TICK)

    def stop(self):
        deadline = time.monotonic() + self.pod['spec']['terminationGracePeriodSeconds']
        self.container.signal(signal.SIGTERM)
        while self.container.exit_code() is None:
            if time.monotonic() > deadline:
                self.container.signal(signal.SIGKILL)
            time.sleep(TICK)
        self.exit_codes.append(self.container.exit_code())


class Kubelet:
    """Serves all nodes. Each pod gets an address that no pod has had."""

    def __init__(self, api, image, directory):
        self.api, self.image, self.directory = api, image, directory
        self.pods: dict[str, Pod] = {}  # by UID, deleted ones too
        self.numbers = itertools.count()
        self.on_start = self.on_readiness = lambda pod: None
        directory.mkdir()
        watch(api, '/api/v1/persistentvolumeclaims', self.provision)
        watch(api, '/api/v1/pods', self.on_pod)

    def add_node(self, name, labels):
        def ready(node):
            node['spec'] = {}  # without the taint of a new node
        self.api.request('/api/v1/nodes', 'POST', {
            'metadata': {'name': name, 'labels': {'kubernetes.io/hostname': name, **labels}},
            'status': {'capacity': {'cpu': '8', 'memory': '32Gi', 'pods': '110'}}})
        update(self.api, f'/api/v1/nodes/{name}', ready)

    def on_pod(self, _, pod):
        uid = pod['metadata']['uid']
        if pod['spec'].get('nodeName') and uid not in self.pods:
            self.pods[uid] = Pod(self, pod, next(self.numbers))
            background(self.pods[uid].lifecycle)
        if uid in self.pods and 'deletionTimestamp' in pod['metadata']:
            self.pods[uid].is_deleted = True

    def provision(self, kind, claim):
        if kind != 'ADDED':
            return
        name = f'pvc-{claim["metadata"]["uid"]}'
        (self.directory / name / 'lost+found').mkdir(0o700, parents=True)
        self.api.create('/api/v1/persistentvolumes', 'PersistentVolume', 'v1', name, spec={
            'accessModes': claim['spec']['accessModes'], 'capacity': claim['spec']['resources']['requests'],
            'hostPath': {'path': str(self.directory / name)},
            'claimRef': {key: claim['metadata'][key] for key in ('name', 'namespace', 'uid')}})


class Dns:
    """dnsmasq, with the records that the EndpointSlices imply. A Service's name leads straight to its pods."""

    def __init__(self, api, directory):
        self.slices: dict[str, dict] = {}
        self.hosts = directory / 'hosts'
        self.hosts.touch()
        self.changes: queue.Queue[tuple[float, str]] = queue.Queue()
        self.server = subprocess.Popen(
            ['dnsmasq', '--keep-in-foreground', '--conf-file=/dev/null', '--no-resolv', '--no-hosts', '--pid-file=',
             '--user=root', '--local=/#/', '--bind-interfaces', f'--listen-address={BRIDGE}',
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
