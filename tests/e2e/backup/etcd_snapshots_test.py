#!/usr/bin/env python3
"""Data that is saved to a file while clients write, and clusters that begin with such a file.

usage: etcd_snapshots_test.py BIN SNAPSHOT.xz [TEST...]

BIN holds lockstepd and lockstepctl. SNAPSHOT.xz is etcd's (tests/data/formats). Speaks TAP.
"""

import bz2
import gzip
import http.client
import json
import lzma
import os
import shutil
import subprocess
import sys
import threading
from base64 import b64encode
from typing import Any

from nodes import TIMING, Nodes, despite_elections, run_tests

Json = dict[str, Any]

ETCD_SNAPSHOT = sys.argv[2]

ALL = {'key': 'AA==', 'range_end': 'AA=='}


def text(plain: str) -> str:
    """As JSON has bytes."""
    return b64encode(plain.encode()).decode()


class Cluster:
    """Three nodes, as clients of etcd's see them."""

    def __init__(self, nodes: Nodes, name: str) -> None:
        self.nodes = nodes
        self.name = name

    def start(self) -> None:
        for node in (1, 2, 3):
            self.nodes.start(node, [1, 2, 3], timing=[*TIMING, '--cluster-name', self.name])
        self.nodes.leader()  # all are listening then
        self.nodes.put('started', self.name)

    def folder(self, node: int) -> str:
        return os.path.join(self.nodes.folder, str(node))

    def begin(self, node: int, path: str, request: Json) -> http.client.HTTPResponse:
        host, port = self.nodes.client[node].split(':')
        connection = http.client.HTTPConnection(host, int(port), timeout=30)
        connection.request('POST', f'/v3/{path}', json.dumps(request))
        return connection.getresponse()

    def ask(self, node: int, path: str, request: Json) -> Json:
        def send() -> Json:
            with self.begin(node, path, request) as answer:
                return json.loads(answer.read())

        said = despite_elections(send)
        assert 'code' not in said, said
        return said

    def put(self, node: int, key: str, value: str, lease: str = '0') -> None:
        self.ask(node, 'kv/put', {'key': text(key), 'value': text(value), 'lease': lease})

    def keys(self, node: int, revision: int = 0) -> list[Json]:
        return self.ask(node, 'kv/range', {**ALL, 'revision': revision}).get('kvs', [])


class Load:
    """Writes on all nodes, one after the other, while this is entered."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.written = 0
        self.stop = threading.Event()
        self.thread = threading.Thread(target=self.run)

    def run(self) -> None:
        while not self.stop.is_set():
            number = self.written + 1
            self.cluster.put(number % 3 + 1, f'load-{number % 500}', str(number) * 50)
            self.written = number

    def __enter__(self) -> 'Load':
        self.thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop.set()
        self.thread.join()


class Tests:
    """Those of one cluster, in this order."""

    def __init__(self, nodes: Nodes) -> None:
        self.old = Cluster(nodes, 'old')
        self.old.start()
        self.file = os.path.join(nodes.folder, 'snapshot')

    def run_ctl(self, *arguments: str) -> Json:
        run = subprocess.run([os.path.join(self.old.nodes.programs, 'lockstepctl'), '--json', *arguments],
                             stdin=subprocess.DEVNULL, capture_output=True, check=False, text=True)
        return {'code': run.returncode, **json.loads(run.stdout)}

    def save(self, node: int, file: str) -> Json:
        return self.run_ctl('snapshot', 'save', file, '--endpoints', self.old.nodes.client[node])

    def restore(self, cluster: Cluster, *more: str) -> None:
        peers = [f'--peer={n}={cluster.nodes.peer[n]},{cluster.nodes.client[n]}' for n in (1, 2, 3)]
        for node in (1, 2, 3):
            restored = self.run_ctl('snapshot', 'restore', self.file, '--data-dir', cluster.folder(node),
                                    '--cluster-name', cluster.name, '--node-id', str(node), *peers, *more)
            assert restored['ok'], restored

    def a_cluster_under_load_is_saved(self) -> None:
        lease = self.old.ask(1, 'lease/grant', {'TTL': 1000})['ID']
        self.old.put(2, 'leased', 'x', lease)
        for number in range(30):
            self.old.put(1, f'versions-{number % 3}', str(number))
        self.old.ask(1, 'kv/deleterange', {'key': text('versions-1')})
        with Load(self.old) as load:
            self.old.nodes.wait('some load', lambda: load.written > 100)
            for node in (1, 2, 3):
                before = load.written
                saved = self.save(node, self.file)
                assert saved['ok'], saved
                # What any node had acknowledged is in it.
                status = self.run_ctl('snapshot', 'status', self.file)
                keys = self.old.keys(node, status['revision'])
                newest = max((int(each['version']) for each in keys
                              if each['key'] == text(f'load-{before % 500}')), default=0)
                assert newest >= (before + 499) // 500, (before, newest)
        for node in (1, 2, 3):
            assert not [name for name in os.listdir(self.old.folder(node)) if 'snapshot' in name]

    def a_new_cluster_begins_with_it(self) -> None:
        revision = self.run_ctl('snapshot', 'status', self.file)['revision']
        then = self.old.keys(1, revision)
        with Nodes(3, self.old.nodes.programs) as nodes:
            new = Cluster(nodes, 'new')
            self.restore(new)
            for node in (1, 2, 3):
                nodes.start(node, [1, 2, 3], timing=[*TIMING, '--cluster-name', 'new'])
            nodes.leader()
            for node in (1, 2, 3):
                assert new.keys(node) == then
            # History, leases and revisions go on.
            assert new.keys(2, revision - 20) == self.old.keys(2, revision - 20)
            lease = self.old.ask(1, 'lease/leases', {})['leases'][0]['ID']
            told = new.ask(3, 'lease/timetolive', {'ID': lease, 'keys': True})
            assert told['grantedTTL'] == '1000' and told['keys'] == [text('leased')], told
            new.put(2, 'after', 'x')
            assert new.keys(1)[0]['mod_revision'] == str(revision + 1)
            new.ask(1, 'lease/revoke', {'ID': lease})
            assert text('leased') not in [each['key'] for each in new.keys(2)]
            # Members agree on what they hold, and a restart changes nothing.
            nodes.stop(2)
            nodes.start(2, [1, 2, 3], timing=[*TIMING, '--cluster-name', 'new'])
            nodes.wait('node 2 again', lambda: nodes.ctl(2, 'get', 'after')['ok'])
            assert new.keys(2) == new.keys(1)
            assert 'diverged' not in ''.join(nodes.log(node) for node in (1, 2, 3))

    def a_snapshot_of_etcd_is_taken(self) -> None:
        file = self.file + '.etcd'
        with lzma.open(ETCD_SNAPSHOT) as packed, open(file, 'wb') as plain:
            plain.write(packed.read())
        # As etcdctl has said.
        status = self.run_ctl('snapshot', 'status', file)
        assert (status['hash'], status['revision'], status['records']) == ('7d21332c', 10, 17), status
        with Nodes(1, self.old.nodes.programs) as nodes:
            new = Cluster(nodes, 'lockstep')
            peer = f'1={nodes.peer[1]},{nodes.client[1]}'
            restored = self.run_ctl('snapshot', 'restore', file, '--data-dir', new.folder(1), '--node-id', '1',
                                    '--peer', peer)
            assert (restored['revision'], restored['keys'], restored['leases']) == (10, 5, 1), restored
            nodes.start(1, [1])
            nodes.wait('a leader', lambda: nodes.ctl(1, 'get', 'a')['ok'])
            now = {each['key']: (each['value'], each['create_revision'], each['mod_revision'], each['version'])
                   for each in new.keys(1)}
            assert now == {text('a'): (text('3'), '2', '8', '3'), text('b'): (text('again'), '9', '9', '1'),
                           text('leased'): (text('x'), '5', '5', '1'), text('t'): (text('1'), '10', '10', '1'),
                           text('u'): (text('2'), '10', '10', '1')}, now
            assert [each['key'] for each in new.keys(1, 6)] == [text('a'), text('leased')]
            with new.begin(1, 'kv/range', {**ALL, 'revision': '3'}) as answer:
                assert b'required revision has been compacted' in answer.read()
            leases = new.ask(1, 'lease/leases', {})['leases']
            told = new.ask(1, 'lease/timetolive', {'ID': leases[0]['ID'], 'keys': True})
            assert told['grantedTTL'] == '3600' and told['keys'] == [text('leased')], told

    def who_watched_before_is_told(self) -> None:
        revision = self.run_ctl('snapshot', 'status', self.file)['revision']
        with Nodes(3, self.old.nodes.programs) as nodes:
            new = Cluster(nodes, 'newer')
            self.restore(new, '--bump-revision', '1000000', '--mark-compacted')
            new.start()
            request = {'create_request': {'key': text('a'), 'start_revision': revision + 5}}
            with new.begin(1, 'watch', request) as watch:
                assert json.loads(watch.readline())['result']['created']
                assert int(json.loads(watch.readline())['result']['compact_revision']) == revision + 1_000_000

    def a_broken_file_is_refused(self) -> None:
        with open(self.file, 'rb') as file:
            whole = file.read()
        half = self.file + '.half'
        for name, content in (('cut off', whole[:len(whole) // 2]), ('no hash', whole[:-32]),
                              ('a bit', whole[:9000] + bytes([whole[9000] ^ 1]) + whole[9001:]), ('empty', b'')):
            with open(half, 'wb') as file:
                file.write(content)
            folder = os.path.join(self.old.nodes.folder, 'refused')
            refused = self.run_ctl('snapshot', 'restore', half, '--data-dir', folder, '--node-id', '1',
                                   '--peer', '1=127.0.0.1:1,127.0.0.1:2')
            assert refused['code'] == 4 and half in refused['message'], (name, refused)
            assert not os.path.exists(folder), name

    def an_archive_is_to_be_unpacked(self) -> None:
        with open(self.file, 'rb') as file:
            whole = file.read()
        directory, name = os.path.split(self.file)
        archives = {kind: shutil.make_archive(self.file, kind, directory, name) for kind in ('tar', 'zip')}
        empty_zstd_frame = bytes.fromhex('28b52ffd2000010000')
        for kind, content in (('gzip', gzip.compress(whole, 1)), ('xz', lzma.compress(whole, preset=0)),
                              ('bzip2', bz2.compress(whole[:4096])), ('zstd', empty_zstd_frame)):
            archives[kind] = f'{self.file}.packed{len(archives)}'
            with open(archives[kind], 'wb') as archive:
                archive.write(content)
        restore = ('--data-dir', os.path.join(directory, 'refused'), '--node-id', '1',
                   '--peer', '1=127.0.0.1:1,127.0.0.1:2')
        for kind, path in archives.items():
            for refused in (self.run_ctl('snapshot', 'status', path),
                            self.run_ctl('snapshot', 'restore', path, *restore)):
                assert refused['code'] == 4 and f'in {kind} format; unpack it' in refused['message'], refused

    def only_so_many_are_made_at_once(self) -> None:
        for number in range(30):
            self.old.put(1, f'large-{number}', 'x' * 1_000_000)
        # Clients that do not read on.
        held = [self.old.begin(2, 'maintenance/snapshot', {}) for _ in range(2)]
        for answer in held:
            assert int(json.loads(answer.readline())['result']['remaining_bytes']) > 30_000_000
        refused = self.save(2, self.file + '.2')
        assert refused['code'] == 4 and 'too many requests' in refused['message'], refused
        assert not os.path.exists(self.file + '.2') and not os.path.exists(self.file + '.2.part')
        for answer in held:
            answer.close()
        self.old.nodes.wait('room for another', lambda: self.save(2, self.file + '.2')['ok'], seconds=10)

    def a_node_that_stops_ends_them(self) -> None:
        with self.old.begin(3, 'maintenance/snapshot', {}) as answer:
            answer.readline()
            process = self.old.nodes.running[3]
            self.old.nodes.stop(3)
            assert process.returncode == 0, self.old.nodes.log(3)[-3000:]


def main() -> int:
    with Nodes(3, os.path.abspath(sys.argv[1])) as nodes:
        tests = Tests(nodes)
        names = sys.argv[3:] or [name for name in vars(Tests) if name.count('_') > 1 and name[0] != '_']
        return run_tests({name: getattr(tests, name) for name in names})


if __name__ == '__main__':
    sys.exit(main())
