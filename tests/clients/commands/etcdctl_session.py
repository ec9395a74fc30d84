#!/usr/bin/env python3
"""A session of etcdctl, for run_session.py.

usage: etcdctl_session.py ETCDCTL ADDRESS,ADDRESS,ADDRESS
"""

import json
import shutil
import subprocess
import sys
import time
from typing import Any

from harness import unb64, wait
from session import Child, Writer, check_remaining, expect, kill_leader, restart, skip, step


class Etcdctl:
    def __init__(self, program: str, addresses: str) -> None:
        self.command = [program, '--endpoints', addresses]

    def run(self, *arguments: str, stdin: str = '') -> tuple[int, str]:
        """Returns the exit code, and stdout and stderr combined."""
        done = subprocess.run([*self.command, *arguments], input=stdin, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, check=False, timeout=60)
        return done.returncode, done.stdout.strip()

    def text(self, *arguments: str, stdin: str = '') -> str:
        code, text = self.run(*arguments, stdin=stdin)
        assert code == 0, f'{arguments} exited with {code}: {text}'
        return text

    def json(self, *arguments: str) -> Any:
        return json.loads(self.text(*arguments, '--write-out', 'json'))

    def start(self, *arguments: str) -> Child:
        return Child(*self.command, *arguments)

    def watch(self, revision: int) -> Child:
        return self.start('watch', 'count', '--rev', str(revision), '--write-out', 'json')


def events(watch: Child) -> list[tuple[int, str]]:
    """Returns the revision and value of each event that the watch has received."""
    return [(event['kv']['mod_revision'], unb64(event['kv']['value']))
            for line in list(watch.lines) for event in json.loads(line)['Events'] or []]


def keys_and_txns(etcdctl: Etcdctl) -> None:
    step('puts, gets and ranges')
    etcdctl.text('put', 'fruit/apple', 'red')
    expect(etcdctl.text('put', 'fruit/apple', 'green', '--prev-kv'), 'OK\nfruit/apple\nred')
    revision = etcdctl.json('get', 'fruit/apple')['header']['revision']
    etcdctl.text('put', 'fruit/banana', stdin='yellow')
    etcdctl.text('put', 'fruit/cherry', 'black')
    expect(etcdctl.text('get', 'fruit/none'), '')
    expect(etcdctl.text('get', '--prefix', 'fruit/', '--keys-only', '--sort-by', 'VALUE', '--order', 'DESCEND'),
           'fruit/banana\n\nfruit/apple\n\nfruit/cherry')
    expect(etcdctl.text('get', 'fruit/b', 'fruit/d', '--limit', '1', '--print-value-only'), 'yellow')
    expect(etcdctl.text('get', '--prefix', 'fruit/', '--rev', str(revision)), 'fruit/apple\ngreen')
    expect(etcdctl.text('del', '--prefix', 'fruit/'), '3')

    step('transactions')
    txn = 'create("once") = "0"\n\nput once a\n\nget once\ndel once\n\n'
    expect(etcdctl.text('txn', stdin=txn), 'SUCCESS\n\nOK')
    expect(etcdctl.text('txn', stdin=txn), 'FAILURE\n\nonce\na\n\n1')


def main() -> None:
    program = shutil.which(sys.argv[1])
    if not program:
        skip(f'there is no {sys.argv[1]}')
    assert program
    addresses = sys.argv[2].split(',')
    etcdctl = Etcdctl(program, sys.argv[2])
    keys_and_txns(etcdctl)

    step('the leader dies while keys are written and watched')
    began = etcdctl.json('put', 'began', '')['header']['revision']
    watches = [etcdctl.watch(began), *(Etcdctl(program, address).watch(began) for address in addresses)]
    lease = etcdctl.text('lease', 'grant', '60').split()[1]
    granted = time.monotonic()
    etcdctl.text('put', 'leased', 'x', '--lease', lease)
    kept = etcdctl.text('lease', 'grant', '5').split()[1]
    etcdctl.text('put', 'kept', 'x', '--lease', kept)
    keeper = etcdctl.start('lease', 'keep-alive', kept)
    holder = etcdctl.start('lock', 'lock', '--ttl', '5')
    wait('a lock', lambda: holder.lines)
    rival = etcdctl.start('lock', 'lock', '--ttl', '5')
    incumbent = etcdctl.start('elect', 'office', 'first')
    wait('an election leader', lambda: incumbent.lines[1:] == ['first'])
    successor = etcdctl.start('elect', 'office', 'second')
    writer = Writer(lambda value: etcdctl.json('put', 'count', value)['header']['revision'])
    writer.await_puts(10)
    killed = kill_leader()
    writer.await_puts(30)

    step('leases survive the failover with their remaining TTL')
    check_remaining(lambda: etcdctl.json('lease', 'timetolive', lease)['ttl'], 60, granted)
    time.sleep(max(0.0, granted + 7 - time.monotonic()))
    expect(etcdctl.text('get', 'kept'), 'kept\nx')
    keeper.stop()
    wait('the expiry of the lease', lambda: not etcdctl.text('get', 'kept'))
    expect(etcdctl.text('lease', 'timetolive', kept), f'lease {kept} already expired')
    etcdctl.text('lease', 'revoke', lease)
    expect(etcdctl.text('get', 'leased'), '')

    step('locks and elections are held until released')
    expect((rival.lines, successor.lines), ([], []))
    holder.stop()
    wait('the rival has the lock', lambda: rival.lines)
    incumbent.stop()
    wait('the successor is elected', lambda: successor.lines[1:] == ['second'])
    rival.stop()
    successor.stop()
    expect(etcdctl.text('get', '--prefix', 'lock/') + etcdctl.text('get', '--prefix', 'office/'), '')

    step('the killed member restarts and catches up')
    expect(restart(), killed)
    writer.await_puts(5)
    writer.stop()
    newest = etcdctl.json('get', 'count')['kvs'][0]
    expect(Etcdctl(program, killed).text('get', 'count', '--print-value-only'), unb64(newest['value']))
    members = etcdctl.json('endpoint', 'status')
    expect(len({member['Status']['leader'] for member in members}), 1)
    expect({member['Endpoint'] for member in members}, set(addresses))
    hashes = etcdctl.json('endpoint', 'hashkv', '--rev', str(newest['mod_revision']))
    expect((len(hashes), len({member['HashKV']['hash'] for member in hashes})), (3, 1))
    expect([member['health'] for member in etcdctl.json('endpoint', 'health')], [True] * 3)

    step('watches have missed and repeated nothing')
    watches.insert(0, etcdctl.watch(began))
    wait('the last event', lambda: all(events(watch)[-1:] == [(newest['mod_revision'], unb64(newest['value']))]
                                       for watch in watches))
    for watch in watches:
        writer.check(events(watch))
        expect(events(watch), events(watches[0]))

    step('a compaction')
    member = Etcdctl(program, killed)  # the others may not have applied the compaction yet
    expect(member.text('compaction', str(newest['mod_revision'])), f'compacted revision {newest["mod_revision"]}')
    for command in ('get', 'watch'):
        code, text = member.run(command, 'count', '--rev', str(began))
        assert 'required revision has been compacted' in text, (command, code, text)


main()
