"""Nodes that require client certificates and have authentication enabled, for run_session.py --secure.

The sessions rely on these users:

  root   has the password root-secret
  app    has the password app-secret, and reads and writes the keys from "/" up to "z"
  guest  has no password, and only reads those keys. The certificate that every session shows has this name, so a
         client that loses its token cannot write
"""

import os
import subprocess

from etcd_members import AUTHORITY, Certificates
from nodes import TIMING, Nodes

USERS = [
    'user add root', 'user grant-role root root',
    'user add app', 'role add app', 'role grant-permission app readwrite / --range-end z',
    'user grant-role app app',
    'user add guest --no-password', 'role add guest', 'role grant-permission guest read / --range-end z',
    'user grant-role guest guest',
]
AS_ROOT = {'cacert': 'members.pem', 'cert': 'root.pem', 'key': 'root.key'}


class SecureNodes(Nodes):
    """Members and clients have a CA each, as docs/operate/security.md recommends."""

    def __init__(self, count: int, programs: str) -> None:
        super().__init__(count, programs)
        certificates = Certificates(self.folder)
        for authority in ('members', 'clients'):
            certificates.make(authority, extensions=AUTHORITY)
        certificates.make('node', 'members', ['subjectAltName=IP:127.0.0.1,DNS:localhost'])
        for user in ('root', 'guest'):
            certificates.make(user, 'clients', ['extendedKeyUsage=clientAuth'])

    def files(self, flags: dict[str, str]) -> list[str]:
        return [f'--{flag}={os.path.join(self.folder, name)}' for flag, name in flags.items()]

    def start(self, node, members, programs=None, timing=TIMING):
        tls = self.files({'cert-file': 'node.pem', 'key-file': 'node.key', 'trusted-ca-file': 'clients.pem',
                          'peer-cert-file': 'node.pem', 'peer-key-file': 'node.key',
                          'peer-trusted-ca-file': 'members.pem'})
        super().start(node, members, programs, [*timing, *tls])

    def ctl(self, node, *arguments, timeout='3s'):
        return super().ctl(node, *self.files(AS_ROOT), *arguments, timeout=timeout)

    def enable_authentication(self) -> None:
        for command in (*USERS, 'auth enable'):
            words = command.split()
            subprocess.run([os.path.join(self.programs, 'lockstepctl'), '--endpoints', ','.join(self.client.values()),
                            '--timeout', '30s', *self.files(AS_ROOT), *words],
                           input=f'{words[-1]}-secret\n', stdout=subprocess.DEVNULL, text=True, check=True)
