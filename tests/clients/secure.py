"""Makes a cluster require client certificates and authentication, for run_session.py --secure.

The sessions rely on these users:

  root   has the password root-secret
  app    has the password app-secret, and reads and writes the keys from "/" up to "z"
  guest  has no password, and only reads those keys. The certificate that every session presents has this name, so a
         client that loses its token cannot write
"""

from harness import AUTHORITY, Cluster

USERS = [
    'user add root', 'user grant-role root root',
    'user add app', 'role add app', 'role grant-permission app readwrite / --range-end z',
    'user grant-role app app',
    'user add guest --no-password', 'role add guest', 'role grant-permission guest read / --range-end z',
    'user grant-role guest guest',
]


def configure_tls(cluster: Cluster) -> None:
    """Gives members and clients a CA each, as docs/operate/security.md recommends. lockstepctl acts as root."""
    for authority in ('members', 'clients'):
        cluster.certificates.make(authority, extensions=AUTHORITY)
    cluster.certificates.make('node', 'members', ['subjectAltName=IP:127.0.0.1,DNS:localhost'])
    for user in ('root', 'guest'):
        cluster.certificates.make(user, 'clients', ['extendedKeyUsage=clientAuth'])
    cluster.flags += ['--cert-file=node.pem', '--key-file=node.key', '--trusted-ca-file=clients.pem',
                      '--peer-cert-file=node.pem', '--peer-key-file=node.key', '--peer-trusted-ca-file=members.pem']
    cluster.ctl_flags += ['--cacert=members.pem', '--cert=root.pem', '--key=root.key']


def enable_authentication(cluster: Cluster) -> None:
    for command in (*USERS, 'auth enable'):
        words = command.split()
        cluster.ctl('--timeout=30s', *words, stdin=f'{words[-1]}-secret\n')
