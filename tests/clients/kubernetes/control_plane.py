"""Kubernetes' API server and controller manager, for tests."""

import json
import os
import ssl
import subprocess
import urllib.error
import urllib.request
from typing import Any, Sequence

from harness import free_ports, run, wait

TOKEN = 'token'

Object = dict[str, Any]


class Refused(Exception):
    """An answer that is none."""

    def __init__(self, status: int, text: str) -> None:
        super().__init__(f'{status} {text}')
        self.status = status


class Api:
    """Kubernetes' API at one address."""

    def __init__(self, port: int, certificate: str) -> None:
        self.url = f'https://127.0.0.1:{port}'
        self.certificate = certificate

    def open(self, path: str, method: str = 'GET', sent: Object | None = None, patience: float = 30) -> Any:
        request = urllib.request.Request(self.url + path, method=method,
                                         data=json.dumps(sent).encode() if sent is not None else None,
                                         headers={'Authorization': f'Bearer {TOKEN}',
                                                  'Content-Type': 'application/json'})
        trust = ssl.create_default_context(cafile=self.certificate)
        try:
            return urllib.request.urlopen(request, context=trust, timeout=patience)
        except urllib.error.HTTPError as error:
            raise Refused(error.code, error.read().decode(errors='replace')) from error

    def ask(self, path: str, method: str = 'GET', sent: Object | None = None) -> Object:
        with self.open(path, method, sent) as answer:
            told: Object = json.load(answer)
            return told

    def create(self, path: str, kind: str, version: str, name: str, **content: Any) -> Object:
        return self.ask(path, 'POST', {'kind': kind, 'apiVersion': version, 'metadata': {'name': name}, **content})

    def page(self, path: str) -> str:
        with self.open(path) as answer:
            text: str = answer.read().decode()
            return text

    def refusal(self, path: str, method: str = 'GET', sent: Object | None = None) -> int:
        """The status of an answer that must be a refusal, or 0."""
        try:
            self.ask(path, method, sent)
        except Refused as refusal:
            return refusal.status
        return 0


class Kubernetes:
    """An API server and the controllers, in a folder of their own. Whoever ends the session ends them."""

    def __init__(self, programs: str, folder: str, addresses: str, controller_flags: Sequence[str] = ()) -> None:
        self.programs = programs
        self.folder = folder
        port, controllers_port = free_ports(2)
        self.api = Api(port, self.file('certificates/apiserver.crt'))
        run('openssl', 'genpkey', '-quiet', '-algorithm', 'RSA', '-out', self.file('accounts.key'))
        with open(self.file('tokens'), 'w', encoding='utf-8') as tokens:
            tokens.write(f'{TOKEN},admin,1,"system:masters"\n')
        self.start('kube-apiserver', f'--etcd-servers={",".join("http://" + one for one in addresses.split(","))}',
                   '--service-account-issuer=https://kubernetes.default.svc',
                   f'--service-account-key-file={self.file("accounts.key")}',
                   f'--service-account-signing-key-file={self.file("accounts.key")}',
                   f'--token-auth-file={self.file("tokens")}', '--authorization-mode=RBAC',
                   '--bind-address=127.0.0.1', '--advertise-address=127.0.0.1', f'--secure-port={port}',
                   '--endpoint-reconciler-type=none', '--service-cluster-ip-range=10.0.0.0/24',
                   f'--cert-dir={self.file("certificates")}', '--event-ttl=5s', '--etcd-compaction-interval=10s')
        wait('the API server is ready', self.ready)
        with open(self.file('config'), 'w', encoding='utf-8') as config:
            json.dump({'kind': 'Config', 'apiVersion': 'v1', 'current-context': 'here',
                       'clusters': [{'name': 'here', 'cluster': {'server': self.api.url,
                                                                 'certificate-authority': self.api.certificate}}],
                       'users': [{'name': 'here', 'user': {'token': TOKEN}}],
                       'contexts': [{'name': 'here', 'context': {'cluster': 'here', 'user': 'here'}}]}, config)
        self.start('kube-controller-manager', f'--kubeconfig={self.file("config")}', '--bind-address=127.0.0.1',
                   f'--secure-port={controllers_port}', f'--cert-dir={self.file("certificates")}',
                   f'--service-account-private-key-file={self.file("accounts.key")}',
                   f'--root-ca-file={self.api.certificate}', '--use-service-account-credentials=true',
                   *controller_flags)

    def file(self, name: str) -> str:
        return os.path.join(self.folder, name)

    def start(self, program: str, *flags: str) -> None:
        with open(self.file(f'{program}.log'), 'wb') as log:
            subprocess.Popen([os.path.join(self.programs, program), *flags], stdin=subprocess.DEVNULL, stdout=log,
                             stderr=log)

    def ready(self) -> bool:
        try:
            return self.api.page('/readyz') == 'ok'
        except (Refused, OSError):
            return False

    def complaints(self) -> str:
        """The last lines of both logs."""
        told = []
        for program in ('kube-apiserver', 'kube-controller-manager'):
            if os.path.exists(self.file(f'{program}.log')):
                with open(self.file(f'{program}.log'), encoding='utf-8', errors='replace') as log:
                    told += [f'{program}:', *(line.rstrip() for line in log.readlines()[-8:])]
        return '\n'.join(told)
