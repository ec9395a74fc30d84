#!/usr/bin/env python3
"""Certificates that Go accepts are accepted, those that it refuses are refused, and a wrong file is named.

usage: tls_layouts_test.py BIN

BIN holds lockstepd. Speaks TAP.
"""

import base64
import functools
import os
import resource
import shutil
import socket
import ssl
import sys

from etcd_members import AUTHORITY, LEAF, NO_KEY_IDS, Certificates, Members, wait
from nodes import Skip, run_tests

SERVER = ['--cert-file=server.pem', '--key-file=server.key']
FAST = ['--heartbeat-interval=50', '--election-timeout=300']


def with_server(members):
    files = Certificates(members.directory)
    files.make('ca', extensions=AUTHORITY)
    files.make('server', 'ca')
    return files


def make_layouts(files):
    """Writes trusted.pem, and returns whether each client is accepted."""
    files.make('root', extensions=AUTHORITY)  # not trusted
    files.make('issuing', 'root', AUTHORITY)
    files.make('sibling', 'root', AUTHORITY)
    files.make('old', extensions=AUTHORITY + NO_KEY_IDS, subject='twin')
    files.make('new', extensions=AUTHORITY + NO_KEY_IDS, subject='twin')
    files.make('forger', extensions=AUTHORITY + NO_KEY_IDS, subject='twin')
    files.make('for-servers', 'root', [*AUTHORITY, 'extendedKeyUsage=serverAuth'])
    files.make('limited', extensions=[*AUTHORITY, *NO_KEY_IDS, 'nameConstraints=critical,permitted;DNS:.test'])
    files.make('no-ca', 'root', ['keyUsage=keyCertSign'])
    files.join('trusted', 'ca', 'issuing', 'old', 'new', 'for-servers', 'limited', 'no-ca')
    outside = ['subjectAltName=DNS:a.example', *NO_KEY_IDS]
    clients = {
        'plain': (True, 'ca', {}),
        'of-an-intermediate': (True, 'issuing', {}),
        'of-the-old-twin': (True, 'old', {'extensions': LEAF + NO_KEY_IDS}),
        'of-the-new-twin': (True, 'new', {'extensions': LEAF + NO_KEY_IDS}),
        'named-as-its-ca': (True, 'new', {'extensions': LEAF + NO_KEY_IDS, 'subject': 'twin'}),
        'key-encipherment-only': (True, 'ca', {'extensions': ['keyUsage=keyEncipherment']}),
        'any-usage': (True, 'ca', {'extensions': ['extendedKeyUsage=anyExtendedKeyUsage']}),
        'netscape-server': (True, 'ca', {'extensions': ['nsCertType=server']}),
        'of-another-intermediate': (False, 'sibling', {}),
        'self-signed': (False, None, {'extensions': LEAF + NO_KEY_IDS, 'subject': 'twin'}),
        'forged': (False, 'forger', {'extensions': LEAF + NO_KEY_IDS, 'subject': 'twin'}),
        'expired': (False, 'ca', {'expired': True}),
        'expired-named-as-its-ca': (False, 'new', {'extensions': NO_KEY_IDS, 'subject': 'twin',
                                                   'expired': True}),
        'sha1': (False, 'ca', {'options': ['-sha1']}),
        'sha1-named-as-its-ca': (False, 'new', {'extensions': NO_KEY_IDS, 'subject': 'twin', 'options': ['-sha1']}),
        'for-servers-only': (False, 'ca', {'extensions': ['extendedKeyUsage=serverAuth']}),
        'for-servers-named-as-its-ca': (False, 'new', {'extensions': ['extendedKeyUsage=serverAuth', *NO_KEY_IDS],
                                                       'subject': 'twin'}),
        'of-a-ca-for-servers': (False, 'for-servers', {}),
        'outside-its-constraint': (False, 'limited', {'extensions': outside}),
        'outside-named-as-its-ca': (False, 'limited', {'extensions': outside, 'subject': 'limited'}),
        'unknown-critical-extension': (False, 'ca', {'extensions': ['1.2.3.4=critical,ASN1:NULL']}),
        'of-no-ca': (False, 'no-ca', {}),
        'of-a-leaf': (False, 'plain', {}),
    }
    for name, (_, issuer, options) in clients.items():
        files.make(name, issuer, **options)
    files.join('of-a-leaf', 'of-a-leaf', 'plain')
    files.join('of-another-intermediate', 'of-another-intermediate', 'sibling', 'root')
    return {name: is_accepted for name, (is_accepted, _, _) in clients.items()}


def accepts(member, context):
    return member.request('GET', '/version', tls=context)[0] == 200


def client_certificates(program):
    with Members(program) as members:
        files = with_server(members)
        expected = make_layouts(files)
        member = members.start(*SERVER, '--trusted-ca-file=trusted.pem', '--client-cert-auth', client='https')
        wait('it serves', lambda: accepts(member, files.context('plain')))
        wrong = [name for name in expected if accepts(member, files.context(name)) != expected[name]]
        assert not wrong, wrong
        assert not accepts(member, files.context())


def etcd_agrees(_):
    if not shutil.which('etcd'):
        raise Skip('there is no etcd')
    client_certificates(['etcd'])


def peers_meet(members, *flags):
    """Whether two members with peer.pem elect a leader; else the log."""
    member = members.start(*FAST, '--peer-cert-file=peer.pem', '--peer-key-file=peer.key', *flags, peer='https')

    def outcome():
        log = ''.join(each.log() for each in members.all)
        return member.request('GET', '/health')[0] == 200 or ('peer-unreachable' in log and 'tls-refused' in log
                                                              and log)
    return wait('a leader or a refusal', outcome)


def peer_certificates(program):
    for issuer, options in (('issuing', {}), ('new', {'extensions': LEAF + NO_KEY_IDS, 'subject': 'twin'})):
        with Members(program, 2) as members:
            files = with_server(members)
            make_layouts(files)
            files.make('peer', issuer, **options)
            assert peers_meet(members, '--peer-trusted-ca-file=trusted.pem') is True, issuer


def peers_are_limited(program):
    names = ['subjectAltName=IP:127.0.0.1,DNS:*.store']
    for flag, extensions, reason in (('--peer-cert-allowed-cn=other,peer', names, None),
                                     ('--peer-cert-allowed-hostname=m_1.store', names, None),
                                     ('--peer-cert-allowed-cn=other', names, 'alert'),
                                     ('--peer-cert-allowed-hostname=a.b.store', names, 'alert'),
                                     ('--peer-crl-file=crl', names, 'revoked'),
                                     ('--peer-skip-client-san-verification', ['subjectAltName=IP:127.0.0.9'], 'alert')):
        with Members(program, 2) as members:
            files = with_server(members)
            files.make('peer', 'ca', extensions)
            files.revoke('crl', 'ca', 'peer')
            outcome = peers_meet(members, '--peer-trusted-ca-file=ca.pem', flag)
            assert outcome is True if reason is None else outcome is not True and reason in outcome, (flag, outcome)


def a_peer_may_have_a_client_certificate(program):
    with Members(program, 2) as members:
        files = with_server(members)
        files.make('peer', 'ca', [*LEAF, 'extendedKeyUsage=serverAuth'])
        files.make('dials', 'ca', [*LEAF, 'extendedKeyUsage=clientAuth'])
        assert peers_meet(members, '--peer-trusted-ca-file=ca.pem', '--peer-client-cert-file=dials.pem',
                          '--peer-client-key-file=dials.key') is True


def clients_are_limited_and_revoked(program):
    with Members(program) as members:
        files = with_server(members)
        for name, host in (('first', 'app.test'), ('second', 'app.test'), ('other', 'other.test')):
            files.make(name, 'ca', [f'subjectAltName=DNS:{host}'])
        files.revoke('crl', 'ca', 'first')
        member = members.start(*SERVER, '--trusted-ca-file=ca.pem', '--client-crl-file=crl',
                               '--client-cert-allowed-hostname=app.test', client='https')
        assert [accepts(member, files.context(name)) for name in ('other', 'first', 'second')] == [False, False, True]
        wait('the reason is logged', lambda: 'not among the allowed' in member.log())
        files.revoke('crl', 'ca', 'second')
        wait('the new list counts', lambda: accepts(member, files.context('first')))
        assert not accepts(member, files.context('second'))


def each_file_is_reloaded_although_another_is_unusable(program):
    with Members(program) as members:
        files = with_server(members)
        files.make('next-ca', extensions=AUTHORITY)
        for name, issuer in (('first', 'ca'), ('second', 'ca'), ('third', 'next-ca')):
            files.make(name, issuer)
        files.join('trusted', 'ca')
        files.revoke('crl', 'ca')
        member = members.start(*SERVER, '--trusted-ca-file=trusted.pem', '--client-crl-file=crl', client='https')
        assert accepts(member, files.context('first'))
        files.write('server.key', files.read('second.key'))
        wait('the key is refused', lambda: 'does not match' in member.log())
        files.revoke('crl', 'ca', 'first')
        wait('the new list counts', lambda: not accepts(member, files.context('first')))
        files.write('crl', b'no list')
        files.join('trusted', 'ca', 'next-ca')
        wait('the new CA counts', lambda: accepts(member, files.context('third')))
        assert [accepts(member, files.context(name)) for name in ('first', 'second')] == [False, True]
        assert member.log().count('does not match') == 1, member.log()


def a_failed_reload_is_retried(program):
    with Members(program) as members:
        files = with_server(members)
        files.make('client', 'ca')
        files.revoke('crl', 'ca')
        # UBSan's check of dynamic types needs a pipe. Without a descriptor to spare, it rejects every object.
        files.write('suppressions', b'vptr:*\n')
        options = f'{os.environ.get("UBSAN_OPTIONS", "")}:suppressions={files.path("suppressions")}'
        members.program = ['env', f'UBSAN_OPTIONS={options}', *program]
        member = members.start(*SERVER, '--trusted-ca-file=ca.pem', '--client-crl-file=crl', client='https')
        assert accepts(member, files.context('client'))
        limits = resource.prlimit(member.process.pid, resource.RLIMIT_NOFILE)
        resource.prlimit(member.process.pid, resource.RLIMIT_NOFILE, (3, limits[1]))
        files.revoke('crl', 'ca', 'client')
        wait('the list cannot be opened', lambda: 'certificate-refused' in member.log())
        resource.prlimit(member.process.pid, resource.RLIMIT_NOFILE, limits)
        wait('the list is read again', lambda: 'certificate-renewed' in member.log())
        assert not accepts(member, files.context('client'))


def limits_that_cannot_be_enforced_stop_the_start(program):
    with Members(program) as members:
        with_server(members)
        for flags, schemes in ((['--client-crl-file=crl'], {}), (['--peer-cert-allowed-cn=a'], {}),
                               ([*SERVER, '--client-cert-allowed-hostname=a'], {'client': 'https'}),
                               (['--peer-auto-tls', '--peer-crl-file=crl'], {'peer': 'https'})):
            code, text = members.check(*flags, **schemes)
            assert code == 2 and 'cannot be enforced' in text, (flags, text)


def a_tls_12_client_may_offer_to_resume(program):
    with Members(program) as members:
        files = with_server(members)
        files.make('client', 'ca')
        member = members.start(*SERVER, '--trusted-ca-file=ca.pem', client='https')
        context = files.context('client')
        context.maximum_version = ssl.TLSVersion.TLSv1_2
        session = None
        for _ in range(3):
            with context.wrap_socket(socket.create_connection(('127.0.0.1', member.client), 20), session=session,
                                     suppress_ragged_eofs=False) as tls:
                tls.sendall(b'GET /version HTTP/1.0\r\n\r\n')
                assert b' 200 ' in b''.join(iter(functools.partial(tls.recv, 4096), b''))  # it ends with close_notify
                session = tls.session


def ciphers_have_the_names_of_go(program):
    suites = 'TLS_AES_128_GCM_SHA256,TLS_RSA_WITH_3DES_EDE_CBC_SHA,TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305'
    with Members(program) as members:
        files = with_server(members)
        member = members.start(*SERVER, f'--cipher-suites={suites}', client='https')
        context = files.context()
        context.maximum_version = ssl.TLSVersion.TLSv1_2
        with context.wrap_socket(socket.create_connection(('127.0.0.1', member.client), 20)) as tls:
            assert tls.cipher()[0] == 'ECDHE-ECDSA-CHACHA20-POLY1305', tls.cipher()


def a_wrong_file_is_named_with_the_cause(program):
    with Members(program) as members:
        files = with_server(members)
        pem = files.read('server.pem')
        files.openssl('x509', '-in', 'server.pem', '-outform', 'DER', '-out', 'der')
        files.openssl('pkey', '-in', 'server.key', '-aes128', '-passout', 'pass:secret', '-out', 'locked')
        files.join('reversed', 'ca', 'server')
        for name, content in (('base64', base64.b64encode(pem)), ('utf16', pem.decode().encode('utf-16')),
                              ('empty', b''), ('cut', pem[:200]), ('spaced', b'  ' + pem.replace(b'\n', b'\r\n\n  '))):
            files.write(name, content)
        for flag, name, cause in (('key', 'missing', 'No such file'), ('cert', 'der', 'DER'),
                                  ('cert', 'base64', 'base64 -d'), ('cert', 'utf16', 'UTF-16'),
                                  ('cert', 'empty', 'empty'), ('cert', 'cut', 'truncated'),
                                  ('cert', 'server.key', 'swapped'), ('key', 'server.pem', 'swapped'),
                                  ('key', 'locked', 'passphrase'), ('key', 'ca.key', 'does not match'),
                                  ('cert', 'reversed.pem', 'must come first'), ('trusted-ca', 'der', 'DER'),
                                  ('client-crl', 'ca.pem', 'revocation list')):
            code, text = members.check(*SERVER, '--trusted-ca-file=ca.pem', f'--{flag}-file={name}', client='https')
            assert code == 2 and f'{name}: ' in text and cause in text, (name, text)
        assert members.check(*SERVER, '--cert-file=spaced', client='https') == (0, 'The configuration is valid.\n')
        assert not os.path.exists(os.path.join(members.directory, 'm0.etcd'))


def main():
    program = [os.path.abspath(os.path.join(sys.argv[1], 'lockstepd')), 'etcd']
    tests = (client_certificates, etcd_agrees, peer_certificates, peers_are_limited,
             a_peer_may_have_a_client_certificate, clients_are_limited_and_revoked,
             each_file_is_reloaded_although_another_is_unusable, a_failed_reload_is_retried,
             limits_that_cannot_be_enforced_stop_the_start, a_tls_12_client_may_offer_to_resume,
             ciphers_have_the_names_of_go, a_wrong_file_is_named_with_the_cause)
    return run_tests({test.__name__.replace('_', ' '): lambda test=test: test(program) for test in tests})


if __name__ == '__main__':
    sys.exit(main())
