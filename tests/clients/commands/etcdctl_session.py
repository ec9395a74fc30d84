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
from session import Running, Writer, check_remaining, expect, kill_leader, restart, skip, step


class Etcdctl:
    def __init__(self, program: str, addresses: str) -> None:
        self.command = [program, '--endpoints', addresses]

    def run(self, *arguments: str, given: str = '') -> tuple[int, str]:
        """The exit code, and all that it writes."""
        done = subprocess.run([*self.command, *arguments], input=given, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, check=False, timeout=60)
        return done.returncode, done.stdout.strip()

    def text(self, *arguments: str, given: str = '') -> str:
        code, text = self.run(*arguments, given=given)
        assert code == 0, f'{arguments} ends with {code}: {text}'
        return text

    def json(self, *arguments: str) -> Any:
        return json.loads(self.text(*arguments, '--write-out', 'json'))

    def begin(self, *arguments: str) -> Running:
        return Running(*self.command, *arguments)

    def watch(self, revision: int) -> Running:
        return self.begin('watch', 'count', '--rev', str(revision), '--write-out', 'json')


def events(watch: Running) -> list[tuple[int, str]]:
    """The values that a watch has told, with their revisions."""
    return [(event['kv']['mod_revision'], unb64(event['kv']['value']))
            for line in list(watch.lines) for event in json.loads(line)['Events'] or []]


def keys_and_txns(etcdctl: Etcdctl) -> None:
    step('puts, gets and ranges')
    etcdctl.text('put', 'fruit/apple', 'red')
    expect(etcdctl.text('put', 'fruit/apple', 'green', '--prev-kv'), 'OK\nfruit/apple\nred')
    there = etcdctl.json('get', 'fruit/apple')['header']['revision']
    etcdctl.text('put', 'fruit/banana', given='yellow')
    etcdctl.text('put', 'fruit/cherry', 'black')
    expect(etcdctl.text('get', 'fruit/none'), '')
    expect(etcdctl.text('get', '--prefix', 'fruit/', '--keys-only', '--sort-by', 'VALUE', '--order', 'DESCEND'),
           'fruit/banana\n\nfruit/apple\n\nfruit/cherry')
    expect(etcdctl.text('get', 'fruit/b', 'fruit/d', '--limit', '1', '--print-value-only'), 'yellow')
    expect(etcdctl.text('get', '--prefix', 'fruit/', '--rev', str(there)), 'fruit/apple\ngreen')
    expect(etcdctl.text('del', '--prefix', 'fruit/'), '3')

    step('transactions')
    txn = 'create("once") = "0"\n\nput once a\n\nget once\ndel once\n\n'
    expect(etcdctl.text('txn', given=txn), 'SUCCESS\n\nOK')
    expect(etcdctl.text('txn', given=txn), 'FAILURE\n\nonce\na\n\n1')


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
    keeper = etcdctl.begin('lease', 'keep-alive', kept)
    holder = etcdctl.begin('lock', 'lock', '--ttl', '5')
    wait('a lock', lambda: holder.lines)
    rival = etcdctl.begin('lock', 'lock', '--ttl', '5')
    officer = etcdctl.begin('elect', 'office', 'first')
    wait('an officer', lambda: officer.lines[1:] == ['first'])
    successor = etcdctl.begin('elect', 'office', 'second')
    writer = Writer(lambda value: etcdctl.json('put', 'count', value)['header']['revision'])
    writer.go_on(10)
    killed = kill_leader()
    writer.go_on(30)

    step('leases live on, and no longer than they should')
    check_remaining(lambda: etcdctl.json('lease', 'timetolive', lease)['ttl'], 60, granted)
    time.sleep(max(0.0, granted + 7 - time.monotonic()))
    expect(etcdctl.text('get', 'kept'), 'kept\nx')
    keeper.stop()
    wait('the end of what nobody keeps alive', lambda: not etcdctl.text('get', 'kept'))
    expect(etcdctl.text('lease', 'timetolive', kept), f'lease {kept} already expired')
    etcdctl.text('lease', 'revoke', lease)
    expect(etcdctl.text('get', 'leased'), '')

    step('locks and offices pass on when they are given back, and not before')
    expect((rival.lines, successor.lines), ([], []))
    holder.stop()
    wait('the next has the lock', lambda: rival.lines)
    officer.stop()
    wait('the next has the office', lambda: successor.lines[1:] == ['second'])
    rival.stop()
    successor.stop()
    expect(etcdctl.text('get', '--prefix', 'lock/') + etcdctl.text('get', '--prefix', 'office/'), '')

    step('the dead member comes back, and knows all')
    expect(restart(), killed)
    writer.go_on(5)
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
    member = Etcdctl(program, killed)  # the others may not have heard of it yet
    expect(member.text('compaction', str(newest['mod_revision'])), f'compacted revision {newest["mod_revision"]}')
    for command in ('get', 'watch'):
        code, text = member.run(command, 'count', '--rev', str(began))
        assert 'required revision has been compacted' in text, (command, code, text)


main()
