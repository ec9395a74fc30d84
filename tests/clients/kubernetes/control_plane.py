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


class RequestError(Exception):
    """An HTTP error from the API server."""

    def __init__(self, status: int, text: str) -> None:
        super().__init__(f'{status} {text}')
        self.status = status


class Api:
    """Kubernetes' API at one address."""

    def __init__(self, port: int, certificate: str, host: str = '127.0.0.1') -> None:
        self.url = f'https://{host}:{port}'
        self.certificate = certificate

    def open(self, path: str, method: str = 'GET', body: Object | None = None, timeout: float = 30) -> Any:
        request = urllib.request.Request(self.url + path, method=method,
                                         data=json.dumps(body).encode() if body is not None else None,
                                         headers={'Authorization': f'Bearer {TOKEN}',
                                                  'Content-Type': 'application/json'})
        trust = ssl.create_default_context(cafile=self.certificate)
        try:
            return urllib.request.urlopen(request, context=trust, timeout=timeout)
        except urllib.error.HTTPError as error:
            raise RequestError(error.code, error.read().decode(errors='replace')) from error

    def request(self, path: str, method: str = 'GET', body: Object | None = None) -> Object:
        with self.open(path, method, body) as response:
            return json.load(response)

    def create(self, path: str, kind: str, version: str, name: str, **content: Any) -> Object:
        return self.request(path, 'POST', {'kind': kind, 'apiVersion': version, 'metadata': {'name': name}, **content})

    def text(self, path: str) -> str:
        with self.open(path) as response:
            return response.read().decode()

    def error_status(self, path: str, method: str = 'GET', body: Object | None = None) -> int:
        """Returns the HTTP status if the request fails, or 0 if it succeeds."""
        try:
            self.request(path, method, body)
        except RequestError as error:
            return error.status
        return 0


class Kubernetes:
    """Starts an API server and the controllers. They run until the caller's process group or namespace is killed."""

    def __init__(self, programs: str, directory: str, addresses: str, controller_flags: Sequence[str] = (),
                 host: str = '127.0.0.1', api_flags: Sequence[str] = (), compaction_seconds: int = 10) -> None:
        self.programs = programs
        self.directory = directory
        port, controllers_port = free_ports(2)
        self.api = Api(port, self.file('certificates/apiserver.crt'), host)
        run('openssl', 'genpkey', '-quiet', '-algorithm', 'RSA', '-out', self.file('accounts.key'))
        with open(self.file('tokens'), 'w', encoding='utf-8') as tokens:
            tokens.write(f'{TOKEN},admin,1,"system:masters"\n')
        self.server = self.start(
            'kube-apiserver', f'--etcd-servers={",".join("http://" + one for one in addresses.split(","))}',
            '--service-account-issuer=https://kubernetes.default.svc',
            f'--service-account-key-file={self.file("accounts.key")}',
            f'--service-account-signing-key-file={self.file("accounts.key")}',
            f'--token-auth-file={self.file("tokens")}', '--authorization-mode=RBAC',
            f'--bind-address={host}', f'--advertise-address={host}', f'--secure-port={port}',
            '--endpoint-reconciler-type=none', '--service-cluster-ip-range=10.0.0.0/24',
            f'--cert-dir={self.file("certificates")}', '--event-ttl=5s',
            f'--etcd-compaction-interval={compaction_seconds}s', *api_flags)
        try:
            wait('the API server is ready', self.ready)
        except AssertionError as error:
            raise AssertionError(f'{error}\n{self.log_tails()}') from error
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
        return os.path.join(self.directory, name)

    def start(self, program: str, *flags: str) -> subprocess.Popen[bytes]:
        with open(self.file(f'{program}.log'), 'wb') as log:
            return subprocess.Popen([os.path.join(self.programs, program), *flags], stdin=subprocess.DEVNULL,
                                    stdout=log, stderr=log)

    def ready(self) -> bool:
        assert self.server.poll() is None, f'the API server has exited with {self.server.returncode}'
        try:
            return self.api.text('/readyz') == 'ok'
        except (RequestError, OSError):
            return False

    def log_tails(self) -> str:
        lines = []
        for program in ('kube-apiserver', 'kube-controller-manager'):
            if os.path.exists(self.file(f'{program}.log')):
                with open(self.file(f'{program}.log'), encoding='utf-8', errors='replace') as log:
                    lines += [f'{program}:', *(line.rstrip() for line in log.readlines()[-8:])]
        return '\n'.join(lines)
