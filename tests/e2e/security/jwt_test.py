"""JSON Web Tokens: every signing method and key format, compatibility with etcd, and tokens that must be refused."""

import base64
import hmac
import json
import time
import zlib

import pytest

from harness import ETCD_MODE, MIB, REAL_ETCD, Certificates, ok, run, wait
from harness.auth import FAST_BCRYPT, INVALID_TOKEN, add_user, enable_auth, log_in, new_token, user_flag, with_token

OLD_REVISION = 'revision of auth store is old'
SECRET = b'0123456789abcdef0123456789abcdef'
KEYS = {'rsa': ['RSA'], 'ed25519': ['ED25519'], 'ed448': ['ED448'],
        **{f'rsa{bits}': ['RSA', '-pkeyopt', f'rsa_keygen_bits:{bits}'] for bits in (1016, 1024)},
        **{curve: ['EC', '-pkeyopt', f'ec_paramgen_curve:{curve}'] for curve in ('secp256k1', 'brainpoolP384r1')},
        **{f'p{bits}': ['EC', '-pkeyopt', f'ec_paramgen_curve:P-{bits}'] for bits in (256, 384, 521)}}


@pytest.fixture(scope='module')
def files(tmp_path_factory):
    """NAME.key is PKCS #8, and NAME.old is PKCS #1 or SEC 1."""
    files = Certificates(tmp_path_factory.mktemp('keys'))
    files.write('empty', b'')
    files.write('secret', SECRET)
    for name, algorithm in KEYS.items():
        files.openssl('genpkey', '-algorithm', *algorithm, '-out', f'{name}.key')
        files.openssl('pkey', '-in', f'{name}.key', '-pubout', '-out', f'{name}.pub')
        files.openssl('req', '-x509', '-key', f'{name}.key', '-subj', '/CN=jwt', '-out', f'{name}.pem')
        if not name.startswith('ed'):
            files.openssl('pkey', '-in', f'{name}.key', '-traditional', '-out', f'{name}.old')
    files.openssl('rsa', '-in', 'rsa.key', '-RSAPublicKey_out', '-out', 'rsa.pkcs1')
    files.write('rsa.all', files.read('rsa.key') + files.read('rsa.pem') + files.read('rsa.pub'))
    files.openssl('genpkey', '-algorithm', 'ED25519', '-out', 'other.key')
    return files


def token_flag(files, method='HS256', private='secret', public=''):
    keys = [f'{option}={files.path(name)}' for option, name in (('priv-key', private), ('pub-key', public)) if name]
    return ','.join([f'--auth-token=jwt,sign-method={method}', *keys])


def start(cluster, flag):
    return enable_auth(cluster.start(FAST_BCRYPT, '--heartbeat-interval=10', '--election-timeout=100', flag).leader())


@pytest.fixture
def member(new_cluster, files):
    return start(new_cluster(1, ETCD_MODE), token_flag(files))


def put(member, token):
    return member.try_put('alice/k', **with_token(token))


def expect_verified(issuer, verifier):
    """Both members must have the same users, and so the same auth revision."""
    token = new_token(issuer, 'alice')
    ok(put(verifier, token))
    forged = token[:-9] + ('A' if token[-9] != 'A' else 'B') + token[-8:]
    assert put(verifier, forged).get('message') == INVALID_TOKEN


@pytest.mark.parametrize('method, private, public', [
    ('HS256', 'secret', ''), ('HS384', 'secret', ''), ('HS512', 'secret', ''),
    ('RS256', 'rsa.key', 'rsa.pub'), ('RS384', 'rsa.old', 'rsa.pem'), ('RS512', 'rsa.key', ''),
    ('RS256', 'rsa1024.key', ''),
    ('PS256', 'rsa.key', 'rsa.pub'), ('PS384', 'rsa.key', 'rsa.pub'), ('PS512', 'rsa.key', 'rsa.pub'),
    ('ES256', 'p256.old', 'p256.pub'), ('ES384', 'p384.old', 'p384.pem'), ('ES512', 'p521.old', '')])
def test_tokens_are_exchanged_with_etcd(new_cluster, files, method, private, public):
    flag = token_flag(files, method, private, public)
    etcd, lockstep = (start(new_cluster(1, mode), flag) for mode in (REAL_ETCD, ETCD_MODE))
    expect_verified(etcd, lockstep)
    ok(put(etcd, new_token(lockstep, 'alice')))


@pytest.mark.parametrize('method, private, public', [
    ('EdDSA', 'ed25519.key', 'ed25519.pub'), ('EdDSA', 'ed448.key', 'ed448.pem'), ('ES256', 'p256.key', ''),
    ('RS256', 'rsa.key', 'rsa.pkcs1'), ('RS256', 'rsa.all', 'rsa.all')])
def test_methods_and_key_formats_beyond_etcd_3_4_work(new_cluster, files, method, private, public):
    issuer = start(new_cluster(1, ETCD_MODE), token_flag(files, method, private, public))
    verifier = start(new_cluster(1, ETCD_MODE), token_flag(files, method, '' if public else private, public))
    expect_verified(issuer, verifier)


@pytest.mark.parametrize('method, private, public, error', [
    ('EdDSA', 'other.key', 'ed25519.pub', 'ed25519.pub does not match'),
    ('ES256', 'p384.key', '', 'p384.key is not a key for this sign-method'),
    ('RS256', '', 'p256.pub', 'p256.pub is not a key for this sign-method'),
    ('RS256', 'rsa1016.key', '', 'use an RSA key of 2048 bits'),
    ('PS256', '', 'rsa1016.pem', 'use an RSA key of 2048 bits'),
    ('ES256', 'secp256k1.key', '', 'on the curve P-256'),
    ('ES384', '', 'brainpoolP384r1.pub', 'on the curve P-384'),
    ('RS256', 'rsa.pub', '', 'no readable private key'),
    ('RS256', '', 'rsa.key', 'no public key or certificate, but a private key'),
    ('HS256', 'empty', '', 'the file is empty'),
    ('HS256', '', 'rsa.pub', 'priv-key is required'),
    ('none', 'secret', '', 'sign-method must be')])
def test_unsuitable_key_is_a_configuration_error(etcd_member, files, method, private, public, error):
    assert error in etcd_member.run(token_flag(files, method, private, public), '--check-config', code=2).stderr


def jwt(claims, method='HS256', key=SECRET, **header):
    """Returns a signed token. `claims` is a dict, or the raw payload."""
    def encode(data):
        return base64.urlsafe_b64encode(data).decode().rstrip('=')
    payload = claims if isinstance(claims, bytes) else json.dumps(claims).encode()
    signed = f'{encode(json.dumps({"alg": method, "typ": "JWT", **header}).encode())}.{encode(payload)}'
    digest = 'sha384' if method == 'HS384' else 'sha256'
    return f'{signed}.{encode(hmac.digest(key, signed.encode(), digest))}'


def deflate(data):
    return zlib.compress(data, 9)[2:-4]


def test_forged_malformed_and_expired_tokens_are_refused(member):
    claims = {'username': 'alice', 'revision': int(member.call('auth/status')['authRevision']),
              'exp': int(time.time()) + 600}
    ok(put(member, jwt(claims)))
    ok(put(member, jwt(claims, kid='release 0.3 sends one')))
    for wrong in (jwt(claims, key=SECRET[::-1]), jwt(claims, 'none'), jwt(claims, 'none').rpartition('.')[0] + '.',
                  jwt(claims, 'HS384'), jwt(claims)[:-3], jwt(claims) + 'AAAA', jwt(claims) + '.',
                  jwt({**claims, 'exp': 1}), jwt({**claims, 'nbf': 1e11}), jwt({**claims, 'username': 7}),
                  jwt(b'[' * 10_000), jwt(claims, kid='k' * 13_000), jwt(claims, crit=['exp']),
                  jwt(claims, zip='DEF'), jwt(deflate(json.dumps(claims).encode()), zip='DEF'), 'a.b.c', ''):
        assert put(member, wrong).get('message') == INVALID_TOKEN, wrong
    brief = jwt({**claims, 'exp': int(time.time()) + 2})
    wait('the expiry', lambda: put(member, brief).get('message') == INVALID_TOKEN)
    add_user(member, 'bob', **log_in(member, 'root'))
    assert OLD_REVISION in put(member, jwt(claims))['message']


def test_compressed_payload_is_not_inflated(member):
    before = member.memory('VmHWM')
    token = jwt(deflate(b'[' + b'{},' * 2_000_000 + b'{}]'), key=b'wrong', zip='DEF')
    assert put(member, token).get('message') == INVALID_TOKEN
    assert member.memory('VmHWM') - before < 16 * MIB


def test_auth_status_refuses_an_invalid_token(member):
    outdated = {'username': 'root', 'revision': 1}
    for wrong in ('wrong', 'abcdefghijklmnop.1', jwt(outdated, key=b'wrong')):
        assert member.try_call('auth/status', **with_token(wrong)).get('message') == INVALID_TOKEN
    assert member.call('auth/status')['enabled']
    assert member.call('auth/status', **with_token(jwt(outdated)))['enabled']


def test_restore_revokes_the_tokens_of_the_old_cluster(member, new_cluster, files):
    snapshot = member.directory / 'snapshot'
    run('etcdctl', f'--endpoints={member.client}', user_flag('root'), 'snapshot', 'save', snapshot)
    for role in range(10):
        member.call('auth/role/add', {'name': f'r{role}'}, **log_in(member, 'root'))
    old_login = log_in(member, 'root')
    restored = new_cluster(1, ETCD_MODE)[1]
    restored.restore(snapshot)
    new_login = log_in(restored.start(FAST_BCRYPT, token_flag(files)), 'root')
    restored.call('auth/user/changepw', {'name': 'root', 'password': 'other'}, **new_login)
    for stale in (old_login, new_login):
        assert OLD_REVISION in restored.try_call('auth/user/list', **stale)['message']


def test_recovery_revokes_the_tokens_of_the_old_cluster(member, files):
    old_login = log_in(member, 'root')
    member.kill()
    member.recover('--yes-lose-what-only-others-had')
    member.start(FAST_BCRYPT, token_flag(files), '--initial-cluster-token=recovered')
    member.call('auth/user/list', **log_in(member, 'root'))
    assert OLD_REVISION in member.try_call('auth/user/list', **old_login)['message']
