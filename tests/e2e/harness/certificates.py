"""Creates keys, certificates and revocation lists with openssl."""

import os
import ssl
import time

from .process import run

LEAF = ['subjectAltName=IP:127.0.0.1']
AUTHORITY = ['basicConstraints=critical,CA:TRUE', 'keyUsage=keyCertSign,cRLSign']
NO_KEY_IDS = ['subjectKeyIdentifier=none', 'authorityKeyIdentifier=none']


class Certificates:
    """Keeps each certificate as NAME.pem and NAME.key in a directory."""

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
        run('openssl', *arguments, cwd=self.directory)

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

    def make_dated(self, name, issuer, first_day, last_day, extensions=LEAF):
        """Makes a certificate that is valid between two times, in days from now. No issuer means self-signed."""
        self.make(name, issuer, extensions)
        start, end = (time.strftime('%Y%m%d%H%M%SZ', time.gmtime(time.time() + day * 86400))
                      for day in (first_day, last_day))
        self.write('index', b'')
        self.write('serial', b'%02X' % self.serials[name])
        self.write('ca.cnf', b'[ca]\ndefault_ca=own\n[own]\ndatabase=index\nserial=serial\ndefault_md=sha256\n'
                             b'new_certs_dir=.\npolicy=any\n[any]\ncommonName=supplied\n')
        self.openssl(*'ca -batch -notext -config ca.cnf -in request -extfile extensions'.split(),
                     *(['-cert', f'{issuer}.pem'] if issuer else ['-selfsign']), '-keyfile', f'{issuer or name}.key',
                     '-startdate', start, '-enddate', end, '-out', f'{name}.pem')

    def join(self, name, *parts):
        self.write(f'{name}.pem', b''.join(self.read(f'{part}.pem') for part in parts))

    def revoke(self, name, issuer, *revoked):
        """Writes the revocation list `name`, as DER."""
        self.write('index', ''.join(f'R\t400101000000Z\t200101000000Z\t{self.serials[each]:02X}\tunknown\t/CN={each}\n'
                                    for each in revoked).encode())
        self.write('ca.cnf', b'[ca]\ndefault_ca=own\n[own]\ndatabase=index\ndefault_md=sha256\ndefault_crl_days=2\n')
        self.openssl('ca', '-config', 'ca.cnf', '-gencrl', '-cert', f'{issuer}.pem', '-keyfile', f'{issuer}.key',
                     '-out', 'list.pem')
        self.openssl('crl', '-in', 'list.pem', '-outform', 'DER', '-out', 'list.der')
        os.replace(self.path('list.der'), self.path(name))

    def context(self, name=None):
        """Returns a client context that presents the certificate `name` and does not verify the server."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        context.set_ciphers('DEFAULT:@SECLEVEL=0')
        if name:
            context.load_cert_chain(self.path(f'{name}.pem'), self.path(f'{name}.key'))
        return context
