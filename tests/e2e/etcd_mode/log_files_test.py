"""The rotation of the log and the audit log: a rename, followed by SIGHUP."""

import json
import signal

import pytest


@pytest.fixture
def member(etcd_member):
    etcd_member.start('--log-outputs=node.log,stderr', '--lockstep-settings=audit-log=audit.log').put('before')
    wait_in_file(etcd_member, 'audit.log', 'before')
    for name in 'node', 'audit':
        (etcd_member.directory / f'{name}.log').rename(etcd_member.directory / f'{name}.old')
    return etcd_member


def wait_in_file(member, name, text):
    path = member.directory / name
    member.wait(f'{text!r} in {name}', lambda: path.exists() and text in path.read_text())


def subjects(member, name):
    return [json.loads(line)['subject'] for line in (member.directory / name).read_text().splitlines()]


def test_sighup_reopens_both_logs(member):
    member.process.send_signal(signal.SIGHUP)
    wait_in_file(member, 'node.log', 'log-reopened')
    member.put('after')
    wait_in_file(member, 'audit.log', 'after')
    assert (subjects(member, 'audit.old'), subjects(member, 'audit.log')) == (['before'], ['after'])
    assert (member.directory / 'audit.log').stat().st_mode & 0o777 == 0o600


def test_old_file_is_kept_if_the_path_cannot_be_opened(member):
    (member.directory / 'audit.log').mkdir()
    member.process.send_signal(signal.SIGHUP)
    wait_in_file(member, 'node.log', 'audit.log: Is a directory')
    member.put('after')
    wait_in_file(member, 'audit.old', 'after')
