"""`lockstepctl cert`: its files, and clusters and clients that use them as it advises."""

import fcntl
import itertools
import json
import os
import re
import shlex
import shutil
import ssl

import pytest

from harness import AUTHORITY, NATIVE, REAL_ETCD, TLS_TIMING, SyscallFault, run, wait


@pytest.fixture
def pki(member):
    member.ctl('cert', 'init')
    return member.directory / 'pki'


def contents(directory, pattern='*'):
    return {path: path.is_file() and path.read_bytes() for path in directory.rglob(pattern)}


def verify(ca, certificate, *flags, code=0):
    run('openssl', 'verify', '-x509_strict', '-CAfile', ca, *flags, certificate, code=code)


@pytest.mark.parametrize('mode', [NATIVE, REAL_ETCD])
def test_printed_settings_secure_a_cluster(new_cluster, mode):
    cluster = new_cluster(3, mode, flags=TLS_TIMING if mode == NATIVE else [], client_scheme='https',
                          peer_scheme='https')
    pki = cluster.directory / "Ann's $pki"
    cluster.ctl('cert', 'init', '--dir', pki)
    flags = shlex.split(cluster.ctl('cert', 'client', 'root', '--dir', pki).stdout.splitlines()[-1])
    for member in cluster:
        advice = cluster.ctl('cert', 'member', '--san', '127.0.0.1', member.name, '--dir', pki).stdout
        (cluster.directory / member.name).mkdir()
        for path in shlex.split(advice.splitlines()[2]):
            shutil.copy(path, cluster.directory / member.name)
        settings = re.findall(r'(\S+) = "/etc/lockstep/(.*)"', advice)
        assert 'In etcd mode, add --client-cert-auth' in advice
        member.start(*(f'--{name}={member.name}/{file}' for name, file in settings))
    etcdctl = ['etcdctl', '--dial-timeout=20s', '--command-timeout=20s', '--endpoints', cluster[1].client_url]
    wait('a write', lambda: run(*etcdctl, *flags, 'put', 'k', 'v', code=None).returncode == 0)
    assert cluster.ctl(*flags, 'get', '--all').stdout == 'k v\n'
    context = ssl.create_default_context(cafile=flags[1])
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    context.load_cert_chain(flags[3], flags[5])
    assert cluster[1].request('GET', '/version', tls=context).status == 200
    verify(pki / 'members.pem', flags[3], code=2)
    if mode == NATIVE:
        for words in ('user add root --no-password', 'user grant-role root root', 'auth enable', 'history k'):
            cluster.ctl(*flags, *words.split())
        report = cluster.ctl(*flags, 'doctor', code=None).stdout
        assert 'checked 3 of 3 members' in report and not re.search('certificate|peer-', report)


def test_renewal_keeps_keys_and_names(member, pki):
    certificate = pki / 'members/db.test/node.pem'
    member.ctl('cert', 'member', 'db.test', '--san=127.0.0.1,::1', '--san=*.db.test', '--days=1')
    outlasts_two_days = ['openssl', 'x509', '-in', certificate, '-checkend', 2 * 86400]
    run(*outlasts_two_days, code=1)
    before, keys = contents(pki), contents(pki, '*.key')
    assert member.ctl('cert', 'init').stdout.count('kept') == 2 and contents(pki) == before
    assert member.ctl_json('cert', 'member', 'db.test')['action'] == 'renewed'
    run(*outlasts_two_days)
    assert contents(pki, '*.key') == keys
    ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(certificate, certificate.with_suffix('.key'))
    for kind, name in (('hostname', 'db.test'), ('hostname', 'a.db.test'), ('ip', '127.0.0.1'), ('ip', '::1')):
        verify(pki / 'members.pem', certificate, f'-verify_{kind}', name)
    assert 'expires first' in member.ctl('cert', 'member', 'db.test', '--san=other', '--days=4000').stderr
    verify(pki / 'members.pem', certificate, '-verify_ip', '::1', code=2)


def test_removed_client_key_is_replaced(member, pki):
    key = member.directory / member.ctl_json('cert', 'client', 'root')['key']
    key.unlink()
    key.with_suffix('.key.new').touch(0o644)
    member.ctl('cert', 'client', 'root', env={'LOCKSTEP_TLS_KEY': key, 'LOCKSTEP_CERT': key.with_suffix('.pem')})
    assert key.stat().st_mode & 0o777 == 0o600
    verify(pki / 'clients.pem', key.with_suffix('.pem'), '-purpose', 'sslclient')
    verify(pki / 'clients.pem', key.with_suffix('.pem'), '-purpose', 'sslserver', code=2)


@pytest.mark.parametrize('call, action', [('pwrite64', 'signal=KILL'), ('fsync', 'error=EIO')])
def test_interrupted_run_can_be_repeated(member, call, action):
    for step in itertools.count(1):
        pki = member.directory / f'pki{step}'
        fault = SyscallFault(member, call, f'{action}:when={step}')
        if member.ctl('cert', 'init', '--dir', pki, wrapper=fault.wrapper, code=None, umask=0).returncode == 0:
            break
        assert not [path for path in (pki, *pki.glob('*.key*')) if path.stat().st_mode & 0o077]
        assert action == 'signal=KILL' or not contents(pki, '*.new')
        keys = contents(pki, '*.key')
        member.ctl('cert', 'init', '--dir', pki)
        assert keys.items() <= contents(pki).items() and len(contents(pki)) == 4 and step < 30
        verify(pki / 'clients.pem', member.ctl_json('cert', 'client', 'a', '--dir', pki)['cert'])
    assert step > 4


def test_bad_input_changes_nothing(member, pki):
    (pki / 'members.key').unlink()
    (pki / 'clients').mkdir()
    (pki / 'clients/corrupt.key').write_text('?')
    before = contents(member.directory)
    for kind, name in itertools.product(('member', 'client'), ('', '..', '../clients', 'a/b', 'a,b', 'a\n', 'x' * 300)):
        member.ctl('cert', kind, name, code=2)
    for flag in ('--san=a:7201', '--san=[::1]:1', '--san=127.0.0.256', '--san=a..b', '--days=0', '--days=99999'):
        member.ctl('cert', 'member', 'a', flag, code=2)
    for words, error in (('init', 'members.key'), ('member a', 'members.key'), ('client corrupt', 'not PEM'),
                         ('client a --dir=typo', 'cert init')):
        assert error in json.loads(member.ctl('--json', 'cert', *words.split(), code=4).stdout)['message']
    descriptor = os.open(pki, os.O_RDONLY)
    member.cluster.cleanup.callback(os.close, descriptor)
    fcntl.flock(descriptor, fcntl.LOCK_EX)
    assert 'another command' in member.ctl('cert', 'client', 'a', code=4).stderr
    assert contents(member.directory) == before


def test_cas_of_openssl_are_used_until_they_expire(member):
    files = member.cluster.certificates
    files.make('members', extensions=AUTHORITY, expired=True)
    files.make('clients', extensions=AUTHORITY)
    files.join('clients', 'members', 'clients')
    assert 'no unexpired CA' in member.ctl('cert', 'member', 'a', '--dir=.', code=4).stderr
    member.ctl('cert', 'client', 'a', '--dir=.')
    verify(files.path('clients.pem'), files.path('clients/a.pem'))
