"""Members that are started with etcd's flags, and certificates for them."""

import base64
import http.client
import json
import os
import shutil
import signal
import socket
import ssl
import subprocess
import tempfile
import time
from typing import Any

from nodes import free_ports


def b64(text):
    return base64.b64encode(text.encode() if isinstance(text, str) else text).decode()


def wait(what, holds, seconds=40):
    end = time.monotonic() + seconds
    while not (result := holds()):
        assert time.monotonic() < end, f'not in {seconds} s: {what}'
        time.sleep(0.05)
    return result


class Member:
    def __init__(self, name, directory):
        self.name = name
        self.directory = directory
        self.client, self.peer, self.spare = free_ports(3)
        self.process: Any = None
        self.tls = None  # the context for requests, if clients use TLS

    def log(self):
        with open(os.path.join(self.directory, f'{self.name}.log'), encoding='utf-8', errors='replace') as log:
            return log.read()

    def connect(self, port=None, tls=None, timeout=20):
        if context := tls or (self.tls if port is None else None):
            return http.client.HTTPSConnection('127.0.0.1', port or self.client, timeout=timeout, context=context)
        return http.client.HTTPConnection('127.0.0.1', port or self.client, timeout=timeout)

    def request(self, method, path, body=None, headers=None, **where):
        """The status, the body and the headers; status 0 if the connection has failed."""
        connection = self.connect(**where)
        try:
            connection.request(method, path, body, headers or {})
            response = connection.getresponse()
            return response.status, response.read().decode(), response.headers
        except (OSError, http.client.HTTPException) as error:
            return 0, str(error), {}
        finally:
            connection.close()

    def call(self, path, request=None, **options):
        status, body, _ = self.request('POST', f'/v3/{path}', json.dumps(request or {}), **options)
        assert status != 0, f'{path}: {body}\n{self.log()[-2000:]}'
        return json.loads(body)

    def put(self, key, value='v', **options):
        return self.call('kv/put', {'key': b64(key), 'value': b64(value)}, **options)

    def peak_mib(self):
        """The highest resident set size so far."""
        with open(f'/proc/{self.process.pid}/status', encoding='ascii') as status:
            return next(int(line.split()[1]) for line in status if line.startswith('VmHWM:')) // 1024

    def is_listening(self):
        assert self.process.poll() is None, f'{self.name} has exited:\n{self.log()[-2000:]}'
        with socket.socket() as probe:
            return probe.connect_ex(('127.0.0.1', self.client)) == 0

    def kill(self):
        if self.process is not None:
            self.process.kill()
            self.process.wait(30)


class Members:
    """`program` is etcd, or lockstepd with the argument etcd. Flags may contain {client}, {peer} and {spare}: ports."""

    def __init__(self, program, count=1):
        self.program = program
        self.directory = tempfile.mkdtemp(prefix='lockstep-test-')
        self.all = [Member(f'm{n}', self.directory) for n in range(count)]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for member in self.all:
            member.kill()
        shutil.rmtree(self.directory)

    def command(self, member, flags, client='http', peer='http'):
        cluster = ','.join(f'{each.name}={peer}://127.0.0.1:{each.peer}' for each in self.all)
        urls = {'listen-client': f'{client}://127.0.0.1:{member.client}',
                'advertise-client': f'{client}://127.0.0.1:{member.client}',
                'listen-peer': f'{peer}://127.0.0.1:{member.peer}',
                'initial-advertise-peer': f'{peer}://127.0.0.1:{member.peer}'}
        return [*self.program, f'--name={member.name}', f'--initial-cluster={cluster}',
                *(f'--{flag}-urls={url}' for flag, url in urls.items()),
                *(flag.format(client=member.client, peer=member.peer, spare=member.spare) for flag in flags)]

    def spawn(self, member, command):
        with open(os.path.join(self.directory, f'{member.name}.log'), 'ab') as log:
            member.process = subprocess.Popen(command, cwd=self.directory, stdin=subprocess.DEVNULL, stdout=log,
                                              stderr=log)

    def start(self, *flags, **schemes):
        """Starts all, and returns the first when their ports are open."""
        for member in self.all:
            self.spawn(member, self.command(member, flags, **schemes))
        for member in self.all:
            wait(f'{member.name} listens', member.is_listening)
        return self.all[0]

    def check(self, *flags, **schemes):
        """The exit code and the output of --check-config."""
        run = subprocess.run(self.command(self.all[0], [*flags, '--check-config'], **schemes), cwd=self.directory,
                             stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                             check=False, timeout=30)
        return run.returncode, run.stdout

    def leader(self):
        def find():
            for member in self.all:
                if member.process.poll() is None:
                    status = member.call('maintenance/status')
                    if status.get('leader') == status['header']['member_id']:
                        return member
            return None
        return wait('a leader', find)

    def pause(self, members):
        for member in members:
            member.process.send_signal(signal.SIGSTOP)
            # The other threads run on until one of them is scheduled to take the signal.
            os.waitid(os.P_PID, member.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)


LEAF = ['subjectAltName=IP:127.0.0.1']
AUTHORITY = ['basicConstraints=critical,CA:TRUE', 'keyUsage=keyCertSign,cRLSign']
NO_KEY_IDS = ['subjectKeyIdentifier=none', 'authorityKeyIdentifier=none']


class Certificates:
    """NAME.pem and NAME.key in a directory."""

    def __init__(self, directory):
        self.directory = directory
        self.serials = {}

    def path(self, name):
        return os.path.join(self.directory, name)

    def read(self, name):
        with open(self.path(name), 'rb') as file:
            return file.read()

    def write(self, name, content):
        with open(self.path(name), 'wb') as file:
            file.write(content)

    def openssl(self, *arguments):
        subprocess.run(['openssl', *arguments], cwd=self.directory, check=True, capture_output=True)

    def make(self, name, issuer=None, extensions=LEAF, subject=None, options=('-days', '2'), expired=False):
        if expired:
            options = [*options, '-days', '0']  # Debian 13's OpenSSL refuses a negative number
        self.serials[name] = len(self.serials) + 16
        self.write('extensions', '\n'.join(extensions).encode())
        self.openssl(*'req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -out request'.split(),
                     '-subj', f'/CN={subject or name}', '-keyout', f'{name}.key')
        signer = ['-CA', f'{issuer}.pem', '-CAkey', f'{issuer}.key'] if issuer else ['-key', f'{name}.key']
        self.openssl(*'x509 -req -in request -extfile extensions'.split(), *signer, *options,
                     '-set_serial', str(self.serials[name]), '-out', f'{name}.pem')
        if expired:
            time.sleep(1)

    def join(self, name, *parts):
        self.write(f'{name}.pem', b''.join(self.read(f'{part}.pem') for part in parts))

    def revoke(self, name, issuer, *revoked):
        """Writes the list `name`, as DER."""
        self.write('index', ''.join(f'R\t400101000000Z\t200101000000Z\t{self.serials[each]:02X}\tunknown\t/CN={each}\n'
                                    for each in revoked).encode())
        self.write('ca.cnf', b'[ca]\ndefault_ca=own\n[own]\ndatabase=index\ndefault_md=sha256\ndefault_crl_days=2\n')
        self.openssl('ca', '-config', 'ca.cnf', '-gencrl', '-cert', f'{issuer}.pem', '-keyfile', f'{issuer}.key',
                     '-out', 'list.pem')
        self.openssl('crl', '-in', 'list.pem', '-outform', 'DER', '-out', 'list.der')
        os.replace(self.path('list.der'), self.path(name))

    def context(self, name=None):
        """For a client that shows this certificate, and accepts any."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        context.set_ciphers('DEFAULT:@SECLEVEL=0')
        if name:
            context.load_cert_chain(self.path(f'{name}.pem'), self.path(f'{name}.key'))
        return context
