#!/usr/bin/env python3
"""JSON Web Tokens: every signing method and form of key, exchanged with etcd, and tokens that must be refused.

usage: jwt_test.py BIN

BIN holds lockstepd and lockstepctl. Speaks TAP.
"""

import base64
import hashlib
import hmac
import json
import os
import shutil
import sys
import tempfile
import time
import zlib

from auth_support import FAST, add_user, done, enable, log_in
from auth_test import ctl, restore, save
from etcd_members import Certificates, Members, wait
from nodes import Skip, run_tests

INVALID_TOKEN = 'etcdserver: invalid auth token'
SECRET = b'0123456789abcdef0123456789abcdef'
KEYS = {'rsa': ['RSA'], 'ed25519': ['ED25519'], 'ed448': ['ED448'],
        **{f'p{bits}': ['EC', '-pkeyopt', f'ec_paramgen_curve:P-{bits}'] for bits in (256, 384, 521)}}
# The method, priv-key and pub-key.
OF_ETCD = (('HS256', 'secret', ''), ('HS384', 'secret', ''), ('HS512', 'secret', ''),
           ('RS256', 'rsa.key', 'rsa.pub'), ('RS384', 'rsa.old', 'rsa.pem'), ('RS512', 'rsa.key', ''),
           ('PS256', 'rsa.key', 'rsa.pub'), ('PS384', 'rsa.key', 'rsa.pub'), ('PS512', 'rsa.key', 'rsa.pub'),
           ('ES256', 'p256.old', 'p256.pub'), ('ES384', 'p384.old', 'p384.pem'), ('ES512', 'p521.old', ''))
# etcd 3.4 does not accept these.
OTHERS = (('EdDSA', 'ed25519.key', 'ed25519.pub'), ('EdDSA', 'ed448.key', 'ed448.pem'), ('ES256', 'p256.key', ''),
          ('RS256', 'rsa.key', 'rsa.pkcs1'), ('RS256', 'rsa.all', 'rsa.all'))


def make_keys(files):
    """NAME.key is PKCS #8, and NAME.old is PKCS #1 or SEC 1."""
    files.write('secret', SECRET)
    for name, algorithm in KEYS.items():
        files.openssl('genpkey', '-algorithm', *algorithm, '-out', f'{name}.key')
        files.openssl('pkey', '-in', f'{name}.key', '-pubout', '-out', f'{name}.pub')
        files.openssl('req', '-x509', '-key', f'{name}.key', '-subj', '/CN=jwt', '-out', f'{name}.pem')
        if not name.startswith('ed'):
            files.openssl('pkey', '-in', f'{name}.key', '-traditional', '-out', f'{name}.old')
    files.openssl('rsa', '-in', 'rsa.key', '-RSAPublicKey_out', '-out', 'rsa.pkcs1')
    files.write('rsa.all', files.read('rsa.key') + files.read('rsa.pem') + files.read('rsa.pub'))


def flag(files, method, private, public):
    keys = [f'{option}={files.path(name)}' for option, name in (('priv-key', private), ('pub-key', public)) if name]
    return ','.join([f'--auth-token=jwt,sign-method={method}', *keys])


def start(members, *flags):
    member = members.start(FAST, '--heartbeat-interval=10', '--election-timeout=100', *flags)
    members.leader()
    enable(member)
    return member


def exchange_tokens(files, first, second, rows, verifies_only=False):
    """Both have the same users, and so the same auth revision."""
    for method, private, public in rows:
        with Members(first) as one, Members(second) as other:
            issuer = start(one, flag(files, method, private, public))
            verifier = start(other, flag(files, method, '' if verifies_only and public else private, public))
            token = log_in(issuer, 'alice')
            assert 'code' not in verifier.put('alice/k', **token), (method, private, public)
            if not verifies_only:
                assert 'code' not in issuer.put('alice/k', **log_in(verifier, 'alice')), (method, private, public)
            text = token['headers']['Authorization']
            forged = text[:-9] + ('A' if text[-9] != 'A' else 'B') + text[-8:]
            assert verifier.put('alice/k', headers={'Authorization': forged}).get('message') == INVALID_TOKEN


def tokens_are_exchanged_with_etcd(lockstep, files):
    if not shutil.which('etcd'):
        raise Skip('there is no etcd')
    exchange_tokens(files, ['etcd'], lockstep, OF_ETCD)


def other_methods_and_forms_of_keys_work(lockstep, files):
    exchange_tokens(files, lockstep, lockstep, OTHERS, verifies_only=True)


def unsuitable_keys_stop_the_start(lockstep, files):
    files.openssl('genpkey', '-algorithm', 'ED25519', '-out', 'other.key')
    files.write('empty', b'')
    with Members(lockstep) as members:
        for row, error in ((('EdDSA', 'other.key', 'ed25519.pub'), 'ed25519.pub does not match'),
                           (('ES256', 'p384.key', ''), 'p384.key is not a key for this sign-method'),
                           (('RS256', '', 'p256.pub'), 'p256.pub is not a key for this sign-method'),
                           (('RS256', 'rsa.pub', ''), 'no readable private key'),
                           (('RS256', '', 'rsa.key'), 'no public key or certificate, but a private key'),
                           (('HS256', 'empty', ''), 'the file is empty'),
                           (('HS256', '', 'rsa.pub'), 'priv-key is required'),
                           (('none', 'secret', ''), 'sign-method must be')):
            code, output = members.check(flag(files, *row))
            assert code == 2 and error in output, (row, output)


def jwt(claims, method='HS256', key=SECRET, **header):
    """`claims` are bytes, or an object."""
    def encode(data):
        return base64.urlsafe_b64encode(data).decode().rstrip('=')
    payload = claims if isinstance(claims, bytes) else json.dumps(claims).encode()
    signed = f'{encode(json.dumps({"alg": method, "typ": "JWT", **header}).encode())}.{encode(payload)}'
    digest = hashlib.sha384 if method == 'HS384' else hashlib.sha256
    return f'{signed}.{encode(hmac.digest(key, signed.encode(), digest))}'


def deflate(data):
    return zlib.compress(data, 9)[2:-4]


def a_jwt_needs_its_signature_and_expires(lockstep, files):
    def put(token):
        return member.put('alice/k', headers={'Authorization': token})

    with Members(lockstep) as members:
        member = start(members, flag(files, 'HS256', 'secret', ''))
        claims = {'username': 'alice', 'revision': int(member.call('auth/status')['authRevision']),
                  'exp': int(time.time()) + 600}
        done(put(jwt(claims)))
        done(put(jwt(claims, kid='release 0.3 sends one')))
        for wrong in (jwt(claims, key=SECRET[::-1]), jwt(claims, 'none'), jwt(claims, 'none').rpartition('.')[0] + '.',
                      jwt(claims, 'HS384'), jwt(claims)[:-3], jwt(claims) + 'AAAA', jwt(claims) + '.',
                      jwt({**claims, 'exp': 1}), jwt({**claims, 'nbf': 1e11}), jwt({**claims, 'username': 7}),
                      jwt(b'[' * 10_000), jwt(claims, kid='k' * 13_000), jwt(claims, crit=['exp']),
                      jwt(claims, zip='DEF'), jwt(deflate(json.dumps(claims).encode()), zip='DEF'), 'a.b.c', ''):
            assert put(wrong).get('message') == INVALID_TOKEN, wrong
        brief = jwt({**claims, 'exp': int(time.time()) + 2})
        wait('the token expires', lambda: put(brief).get('message') == INVALID_TOKEN)
        add_user(member, 'bob', **log_in(member, 'root'))
        assert 'revision of auth store is old' in put(jwt(claims))['message']


def a_compressed_payload_is_not_inflated(lockstep, files):
    with Members(lockstep) as members:
        member = start(members, flag(files, 'HS256', 'secret', ''))
        before = member.peak_mib()
        token = jwt(deflate(b'[' + b'{},' * 2_000_000 + b'{}]'), key=b'wrong', zip='DEF')
        assert member.put('alice/k', headers={'Authorization': token}).get('message') == INVALID_TOKEN
        assert member.peak_mib() - before < 16, (before, member.peak_mib())


def auth_status_refuses_a_wrong_token(lockstep, files):
    with Members(lockstep) as members:
        member = start(members, flag(files, 'HS256', 'secret', ''))
        for wrong in ('wrong', 'abcdefghijklmnop.1', jwt({'username': 'root', 'revision': 1}, key=b'wrong')):
            assert member.call('auth/status', headers={'Authorization': wrong}).get('message') == INVALID_TOKEN
        assert member.call('auth/status')['enabled']
        outdated = jwt({'username': 'root', 'revision': 1})
        assert member.call('auth/status', headers={'Authorization': outdated})['enabled']


def a_restore_revokes_the_tokens_of_the_old_cluster(lockstep, files):
    option = flag(files, 'HS256', 'secret', '')
    with Members(lockstep) as old, Members(lockstep) as new:
        member = start(old, option)
        snapshot = save(member)
        for role in range(10):
            done(member.call('auth/role/add', {'name': f'r{role}'}, **log_in(member, 'root')))
        token = log_in(member, 'root')
        member = restore(new, snapshot, option)
        new_token = log_in(member, 'root')
        done(member.call('auth/user/changepw', {'name': 'root', 'password': 'other'}, **new_token))
        for stale in (token, new_token):
            assert 'revision of auth store is old' in member.call('auth/user/list', **stale).get('message', '')


def a_recovery_revokes_the_tokens_of_the_old_cluster(lockstep, files):
    option = flag(files, 'HS256', 'secret', '')
    with Members(lockstep) as members:
        member = start(members, option)
        token = log_in(member, 'root')
        member.kill()
        peer, client = f'127.0.0.1:{member.peer}', f'127.0.0.1:{member.client}'
        ctl(os.path.dirname(lockstep[0]), member, 'recover', '--data-dir=m0.etcd', '--new-cluster-name=recovered',
            f'--peer-address={peer}', f'--client-address={client}', '--yes-lose-what-only-others-had')
        members.start(FAST, option, '--initial-cluster-token=recovered')
        done(member.call('auth/user/list', **log_in(member, 'root')))
        assert 'revision of auth store is old' in member.call('auth/user/list', **token).get('message', '')


def main():
    lockstep = [os.path.join(os.path.abspath(sys.argv[1]), 'lockstepd'), 'etcd']
    tests = (tokens_are_exchanged_with_etcd, other_methods_and_forms_of_keys_work, unsuitable_keys_stop_the_start,
             a_jwt_needs_its_signature_and_expires, a_compressed_payload_is_not_inflated,
             auth_status_refuses_a_wrong_token, a_restore_revokes_the_tokens_of_the_old_cluster,
             a_recovery_revokes_the_tokens_of_the_old_cluster)
    with tempfile.TemporaryDirectory(prefix='lockstep-test-') as directory:
        files = Certificates(directory)
        make_keys(files)
        return run_tests({test.__name__.replace('_', ' '): lambda test=test: test(lockstep, files) for test in tests})


if __name__ == '__main__':
    sys.exit(main())
