#!/usr/bin/env python3
"""Kubernetes' API server moves from etcd to Lockstep and back, while its proxy and each cluster restart at random.

usage: kubernetes_restarts.py PROGRAMS BIN ADDRESSES

Run by run_session.py --standby, whose cluster it does not use. LOCKSTEP_SEED chooses the restarts.
"""

import collections
import contextlib
import http.client
import itertools
import os
import random
import signal
import sys
import tempfile

from control_plane import Api, Kubernetes, RequestError
from harness import Cluster, b64, unb64, wait
from harness.process import Repeater
from session import expect, note, step
from switchover import Stores

CONFIG_MAPS = '/api/v1/namespaces/default/configmaps'
PREFIX = '/registry/configmaps/default/made-'


class Creator(Repeater):
    """Creates objects, and never repeats a request."""

    interval = 0.1

    def __init__(self, api: Api, number: int) -> None:
        self.api = api
        self.names = (f'made-{number}-{count}' for count in itertools.count())
        self.revisions: dict[str, int] = {}

    def step(self) -> None:
        name = next(self.names)
        with contextlib.suppress(RequestError, OSError, http.client.HTTPException):
            created = self.api.create(CONFIG_MAPS, 'ConfigMap', 'v1', name)
            self.revisions[name] = int(created['metadata']['resourceVersion'])


class Restarter(Repeater):
    """Kills the proxy, all of etcd and all of Lockstep in a random order, and starts each again."""

    def __init__(self, stores: Stores, lockstep: Cluster, seed: int) -> None:
        self.stores, self.lockstep = stores, lockstep
        self.random = random.Random(seed)
        self.due: list[str] = []
        self.counts: collections.Counter[str] = collections.Counter()

    def step(self) -> None:
        self.due = self.due or self.random.sample(['proxy', 'proxy', 'etcd', 'Lockstep'], 4)
        victim = self.due.pop()
        if victim == 'proxy':
            self.stores.restart_proxy()
        else:
            cluster = self.stores.etcd if victim == 'etcd' else self.lockstep
            with self.stores.etcd_lock:
                cluster.kill()
                for member in cluster:
                    member.spawn(*member.process.args)
                for member in cluster:
                    member.wait_listening()
        self.counts[victim] += 1
        self.interval = self.random.uniform(0.5, 4)


def run(api: Api, stores: Stores, lockstep: Cluster) -> None:
    wait('the namespace', lambda: api.error_status('/api/v1/namespaces/default') == 0, backoff=True)
    seed = int(os.environ.get('LOCKSTEP_SEED', '1'))
    with contextlib.ExitStack() as stack:
        creators = [stack.enter_context(Creator(api, number)) for number in range(3)]
        restarter = stack.enter_context(Restarter(stores, lockstep, seed))

        def await_restarts_and_writes() -> None:
            before = restarter.counts.copy()
            wait('a restart of each', lambda: len(restarter.counts - before) == 3)
            goals = [len(creator.revisions) + 3 for creator in creators]
            wait('more writes', lambda: all(len(each.revisions) >= goal for each, goal in zip(creators, goals)))

        for name, action in (('Lockstep follows etcd', stores.follow),
                             ('the API server moves to Lockstep, and etcd keeps running', stores.move_to_lockstep),
                             ('Lockstep replays to etcd', stores.replay),
                             ('the API server moves back to etcd', stores.move_to_etcd)):
            step(name)
            action()
            await_restarts_and_writes()

    step('no acknowledged write is lost, and no revision was acknowledged twice')
    acknowledged = {name: revision for creator in creators for name, revision in creator.revisions.items()}
    request = {'key': b64(PREFIX), 'range_end': b64(PREFIX + '~'), 'keys_only': True}
    stored = {unb64(kv['key']).rpartition('/')[2]: int(kv['mod_revision'])
              for kv in stores.etcd.leader().retry('kv/range', request)['kvs']}
    expect(acknowledged.items() - stored.items(), set())
    expect(len(set(acknowledged.values())), len(acknowledged))
    note(f'seed {seed}: {len(acknowledged)} acknowledged writes; restarts: {dict(restarter.counts)}')


def main() -> None:
    kubernetes_programs, programs, _ = sys.argv[1:]
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    step('the API server starts on etcd, behind HAProxy')
    with contextlib.ExitStack() as stack:
        lockstep = stack.enter_context(Cluster(programs, 3))
        lockstep.flags.clear()
        lockstep.start().leader()
        stores = Stores(stack, programs, lockstep.endpoints())
        directory = stack.enter_context(tempfile.TemporaryDirectory(prefix='lockstep-kubernetes-'))
        kubernetes = Kubernetes(kubernetes_programs, directory, stores.address, compaction_seconds=300)
        try:
            run(kubernetes.api, stores, lockstep)
        except BaseException:
            print(kubernetes.log_tails(), lockstep[1].log()[-2000:], flush=True)
            raise


if __name__ == '__main__':
    main()
