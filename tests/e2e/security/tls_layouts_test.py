"""A member accepts the same certificates as Go does, reloads its TLS files, and explains why a file is unusable."""

import base64
import os
import resource
import ssl

import pytest

from harness import AUTHORITY, ETCD_MODE, LEAF, NO_KEY_IDS, REAL_ETCD, wait

SERVER = ['--cert-file=server.pem', '--key-file=server.key']


@pytest.fixture
def member(new_cluster):
    return new_cluster(1, ETCD_MODE, client_scheme='https')[1]


@pytest.fixture
def files(member):
    files = member.cluster.certificates
    files.make('ca', extensions=AUTHORITY)
    files.make('server', 'ca')
    return files


def make_layouts(files):
    """Writes trusted.pem and the clients' certificates. Returns, by name, whether each must be accepted."""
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
        'issued-by-an-intermediate': (True, 'issuing', {}),
        'issued-by-the-old-twin': (True, 'old', {'extensions': LEAF + NO_KEY_IDS}),
        'issued-by-the-new-twin': (True, 'new', {'extensions': LEAF + NO_KEY_IDS}),
        'named-as-its-ca': (True, 'new', {'extensions': LEAF + NO_KEY_IDS, 'subject': 'twin'}),
        'key-encipherment-only': (True, 'ca', {'extensions': ['keyUsage=keyEncipherment']}),
        'any-usage': (True, 'ca', {'extensions': ['extendedKeyUsage=anyExtendedKeyUsage']}),
        'netscape-server': (True, 'ca', {'extensions': ['nsCertType=server']}),
        'issued-by-another-intermediate': (False, 'sibling', {}),
        'self-signed': (False, None, {'extensions': LEAF + NO_KEY_IDS, 'subject': 'twin'}),
        'forged': (False, 'forger', {'extensions': LEAF + NO_KEY_IDS, 'subject': 'twin'}),
        'expired': (False, 'ca', {'expired': True}),
        'expired-named-as-its-ca': (False, 'new', {'extensions': NO_KEY_IDS, 'subject': 'twin', 'expired': True}),
        'sha1': (False, 'ca', {'options': ['-sha1']}),
        'sha1-named-as-its-ca': (False, 'new', {'extensions': NO_KEY_IDS, 'subject': 'twin', 'options': ['-sha1']}),
        'for-servers-only': (False, 'ca', {'extensions': ['extendedKeyUsage=serverAuth']}),
        'for-servers-named-as-its-ca': (False, 'new', {'extensions': ['extendedKeyUsage=serverAuth', *NO_KEY_IDS],
                                                       'subject': 'twin'}),
        'issued-by-a-ca-for-servers': (False, 'for-servers', {}),
        'outside-its-constraint': (False, 'limited', {'extensions': outside}),
        'outside-named-as-its-ca': (False, 'limited', {'extensions': outside, 'subject': 'limited'}),
        'unknown-critical-extension': (False, 'ca', {'extensions': ['1.2.3.4=critical,ASN1:NULL']}),
        'issued-by-no-ca': (False, 'no-ca', {}),
        'issued-by-a-leaf': (False, 'plain', {}),
    }
    for name, (_, issuer, options) in clients.items():
        files.make(name, issuer, **options)
    files.join('issued-by-a-leaf', 'issued-by-a-leaf', 'plain')
    files.join('issued-by-another-intermediate', 'issued-by-another-intermediate', 'sibling', 'root')
    return {name: is_accepted for name, (is_accepted, _, _) in clients.items()}


def accepts(member, certificate):
    return member.request('GET', '/version', tls=member.cluster.certificates.context(certificate)).status == 200


@pytest.mark.parametrize('mode', [ETCD_MODE, REAL_ETCD])
def test_client_certificates_are_verified_as_in_go(member, files, mode):
    expected = make_layouts(files)
    member.mode = mode
    member.start(*SERVER, '--trusted-ca-file=trusted.pem', '--client-cert-auth')
    wait('a response', lambda: accepts(member, 'plain'))
    assert {name: accepts(member, name) for name in expected} == expected
    assert not accepts(member, None)


def peer_refusal(member, *flags):
    """Starts two members with peer.pem. Returns '' if they elect a leader, or their logs if they refuse each other."""
    def refusal():
        log = ''.join(each.log() for each in cluster)
        return 'peer-unreachable' in log and 'tls-refused' in log and log

    cluster = member.cluster
    cluster.client_scheme, cluster.peer_scheme = 'http', 'https'
    cluster.add()
    cluster.start('--heartbeat-interval=50', '--election-timeout=300', '--peer-cert-file=peer.pem',
                  '--peer-key-file=peer.key', *flags)
    outcome = wait('a leader or a refusal', lambda: member.request('GET', '/health').status == 200 or refusal())
    return '' if outcome is True else outcome


@pytest.mark.parametrize('issuer, extensions, subject', [('issuing', LEAF, 'peer'), ('new', LEAF + NO_KEY_IDS, 'twin')])
def test_peer_certificates_are_verified_as_in_go(member, files, issuer, extensions, subject):
    make_layouts(files)
    files.make('peer', issuer, extensions, subject)
    assert not peer_refusal(member, '--peer-trusted-ca-file=trusted.pem')


@pytest.mark.parametrize('flag, alt_names, reason', [
    ('--peer-cert-allowed-cn=other,peer', 'IP:127.0.0.1,DNS:*.store', None),
    ('--peer-cert-allowed-hostname=m_1.store', 'IP:127.0.0.1,DNS:*.store', None),
    ('--peer-cert-allowed-cn=other', 'IP:127.0.0.1,DNS:*.store', 'alert'),
    ('--peer-cert-allowed-hostname=a.b.store', 'IP:127.0.0.1,DNS:*.store', 'alert'),
    ('--peer-crl-file=crl', 'IP:127.0.0.1,DNS:*.store', 'revoked'),
    ('--peer-skip-client-san-verification', 'IP:127.0.0.9', 'alert')])
def test_peer_restrictions_are_enforced(member, files, flag, alt_names, reason):
    files.make('peer', 'ca', [f'subjectAltName={alt_names}'])
    files.revoke('crl', 'ca', 'peer')
    refusal = peer_refusal(member, '--peer-trusted-ca-file=ca.pem', flag)
    assert (reason in refusal) if reason else not refusal


def test_peer_may_have_a_separate_client_certificate(member, files):
    files.make('peer', 'ca', [*LEAF, 'extendedKeyUsage=serverAuth'])
    files.make('dialer', 'ca', [*LEAF, 'extendedKeyUsage=clientAuth'])
    assert not peer_refusal(member, '--peer-trusted-ca-file=ca.pem', '--peer-client-cert-file=dialer.pem',
                            '--peer-client-key-file=dialer.key')


def test_client_restrictions_are_enforced(member, files):
    for name, host in (('first', 'app.test'), ('second', 'app.test'), ('other', 'other.test')):
        files.make(name, 'ca', [f'subjectAltName=DNS:{host}'])
    files.revoke('crl', 'ca', 'first')
    member.start(*SERVER, '--trusted-ca-file=ca.pem', '--client-crl-file=crl',
                 '--client-cert-allowed-hostname=app.test')
    assert [accepts(member, name) for name in ('other', 'first', 'second')] == [False, False, True]
    member.wait_log('not among the allowed')
    files.revoke('crl', 'ca', 'second')
    wait('the reload of the CRL', lambda: accepts(member, 'first'))
    assert not accepts(member, 'second')


def test_each_file_is_reloaded_although_another_is_unusable(member, files):
    files.make('next-ca', extensions=AUTHORITY)
    for name, issuer in (('first', 'ca'), ('second', 'ca'), ('third', 'next-ca')):
        files.make(name, issuer)
    files.join('trusted', 'ca')
    files.revoke('crl', 'ca')
    member.start(*SERVER, '--trusted-ca-file=trusted.pem', '--client-crl-file=crl')
    assert accepts(member, 'first')
    files.write('server.key', files.read('second.key'))
    member.wait_log('does not match')
    files.revoke('crl', 'ca', 'first')
    wait('the reload of the CRL', lambda: not accepts(member, 'first'))
    files.write('crl', b'no list')
    files.join('trusted', 'ca', 'next-ca')
    wait('the reload of the CAs', lambda: accepts(member, 'third'))
    assert not accepts(member, 'first') and accepts(member, 'second')
    assert member.log().count('does not match') == 1


def test_failed_reload_is_retried(member, files):
    files.make('client', 'ca')
    files.revoke('crl', 'ca')
    # UBSan's check of dynamic types needs a pipe. Without a descriptor to spare, it rejects every object.
    files.write('suppressions', b'vptr:*\n')
    options = f'{os.environ.get("UBSAN_OPTIONS", "")}:suppressions={files.path("suppressions")}'
    member.start(*SERVER, '--trusted-ca-file=ca.pem', '--client-crl-file=crl', env={'UBSAN_OPTIONS': options})
    assert accepts(member, 'client')
    limits = resource.prlimit(member.process.pid, resource.RLIMIT_NOFILE)
    resource.prlimit(member.process.pid, resource.RLIMIT_NOFILE, (3, limits[1]))
    files.revoke('crl', 'ca', 'client')
    member.wait_log('certificate-refused')
    resource.prlimit(member.process.pid, resource.RLIMIT_NOFILE, limits)
    member.wait_log('certificate-renewed')
    assert not accepts(member, 'client')


@pytest.mark.parametrize('client_scheme, peer_scheme, flags', [
    ('http', 'http', ['--client-crl-file=crl']), ('https', 'http', [*SERVER, '--client-cert-allowed-hostname=a']),
    ('http', 'http', ['--peer-cert-allowed-cn=a']), ('http', 'https', ['--peer-auto-tls', '--peer-crl-file=crl'])])
def test_unenforceable_restriction_is_a_configuration_error(member, files, client_scheme, peer_scheme, flags):
    member.cluster.client_scheme, member.cluster.peer_scheme = client_scheme, peer_scheme
    assert 'cannot be enforced' in member.run(*flags, '--check-config', code=2).stderr


def test_tls_1_2_client_may_offer_to_resume_a_session(member, files):
    files.make('client', 'ca')
    member.start(*SERVER, '--trusted-ca-file=ca.pem')
    context = files.context('client')
    context.maximum_version = ssl.TLSVersion.TLSv1_2
    session = None
    for _ in range(3):
        with context.wrap_socket(member.socket(), session=session, suppress_ragged_eofs=False) as tls:
            tls.sendall(b'GET /version HTTP/1.0\r\n\r\n')
            assert b' 200 ' in b''.join(iter(tls.recv, b''))  # raises unless the member sends close_notify
            session = tls.session


def test_cipher_suites_have_the_same_names_as_in_go(member, files):
    suites = 'TLS_AES_128_GCM_SHA256,TLS_RSA_WITH_3DES_EDE_CBC_SHA,TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305'
    member.start(*SERVER, f'--cipher-suites={suites}')
    context = files.context()
    context.maximum_version = ssl.TLSVersion.TLSv1_2
    with context.wrap_socket(member.socket()) as tls:
        assert tls.cipher()[0] == 'ECDHE-ECDSA-CHACHA20-POLY1305'


def test_error_names_the_unusable_file_and_the_cause(member, files):
    pem = files.read('server.pem')
    files.openssl('x509', '-in', 'server.pem', '-outform', 'DER', '-out', 'der')
    files.openssl('pkey', '-in', 'server.key', '-aes128', '-passout', 'pass:secret', '-out', 'locked')
    files.join('reversed', 'ca', 'server')
    for name, content in (('base64', base64.b64encode(pem)), ('utf16', pem.decode().encode('utf-16')),
                          ('empty', b''), ('cut', pem[:200]), ('spaced', b'  ' + pem.replace(b'\n', b'\r\n\n  '))):
        files.write(name, content)
    for flag, name, cause in (('key', 'missing', 'No such file'), ('cert', 'der', 'DER'),
                              ('cert', 'base64', 'base64 -d'), ('cert', 'utf16', 'save it as UTF-8'),
                              ('cert', 'empty', 'empty'), ('cert', 'cut', 'truncated'),
                              ('cert', 'server.key', 'swapped'), ('key', 'server.pem', 'swapped'),
                              ('key', 'locked', 'passphrase'), ('key', 'ca.key', 'does not match'),
                              ('cert', 'reversed.pem', 'must come first'), ('trusted-ca', 'der', 'DER'),
                              ('client-crl', 'ca.pem', 'revocation list')):
        error = member.run(*SERVER, '--trusted-ca-file=ca.pem', f'--{flag}-file={name}', '--check-config', code=2)
        assert f'{name}:' in error.stderr and cause in error.stderr
    assert 'trusted-ca-file: utf16:' in member.run(*SERVER, '--trusted-ca-file=utf16', '--check-config', code=2).stderr
    valid = member.run(*SERVER, '--cert-file=spaced', '--check-config')
    assert valid.stdout + valid.stderr == 'The configuration is valid.\n'
    assert not member.data_dir.exists()
