#!/usr/bin/env python3
"""Kubernetes' API server moves from etcd to Lockstep and back, while objects are written and watched.

usage: kubernetes_switchover.py PROGRAMS BIN ADDRESSES

Run by run_session.py --standby. PROGRAMS is a directory with kube-apiserver and kube-controller-manager.
"""

import contextlib
import http.client
import json
import re
import signal
import ssl
import sys
import tempfile
import threading
from typing import Callable

from control_plane import TOKEN, Api, Kubernetes, Object, RequestError
from harness import b64, wait
from session import expect, step
from switchover import WRITERS, Load, Stores, Throttle

CONFIG_MAPS = '/api/v1/namespaces/default/configmaps'
SECRETS = '/api/v1/namespaces/default/secrets'
CONTROLLERS_LEASE = '/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-controller-manager'
# The replay must begin before Lockstep compacts the revision of the switchover, which takes up to two intervals.
COMPACTION_SECONDS = 20


def revision(item: Object) -> int:
    return int(item['metadata']['resourceVersion'])


class Watch:
    """Collects the events of one request. It never resumes, so that a break is noticed."""

    def __init__(self, api: Api, path: str, name: str, since: int) -> None:
        self.events: list[tuple[int, str]] = []
        self.end = ''
        self.response = api.open(f'{path}?watch=true&fieldSelector=metadata.name%3D{name}&resourceVersion={since}',
                                 timeout=600)
        threading.Thread(target=self.read, daemon=True).start()

    def read(self) -> None:
        try:
            for event in map(json.loads, self.response):
                assert event['type'] in ('ADDED', 'MODIFIED'), event
                self.events.append((revision(event['object']), event['object']['data']['value']))
            self.end = 'the response has ended'
        except Exception as error:
            self.end = repr(error)

    def await_event(self, item: Object) -> None:
        wait('an event', lambda: self.end or (revision(item), item['data']['value']) in self.events)
        assert not self.end, f'a watch broke: {self.end}'


def make_put(api: Api, name: str) -> Callable[[str], int]:
    """Unlike Api.request(), the result keeps its connection."""
    connection = http.client.HTTPSConnection(api.url.removeprefix('https://'), timeout=30,
                                             context=ssl.create_default_context(cafile=api.certificate))

    def put(value: str) -> int:
        body = {'kind': 'ConfigMap', 'apiVersion': 'v1', 'metadata': {'name': name}, 'data': {'value': value}}
        try:
            connection.request('PUT', f'{CONFIG_MAPS}/{name}', json.dumps(body).encode(),
                               {'Authorization': f'Bearer {TOKEN}', 'Content-Type': 'application/json'})
            response = connection.getresponse()
            result = json.load(response)
        except (OSError, http.client.HTTPException):
            connection.close()
            raise
        if response.status != 200:
            raise RequestError(response.status, result['message'])
        return revision(result)
    return put


def cache_initializations(api: Api) -> dict[str, str]:
    """For each resource, how often the API server has filled its watch cache with a list of the store."""
    return dict(re.findall(r'^apiserver_watch_cache_initializations_total(\S+) (\S+)', api.text('/metrics'),
                           re.MULTILINE))


def await_compaction(stores: Stores, since: int) -> None:
    """Waits until etcd has compacted the revision `since`."""
    request = {'key': b64('any'), 'revision': since}
    wait('a compaction', lambda: 'compacted' in stores.etcd[1].try_call('kv/range', request).get('message', ''),
         4 * COMPACTION_SECONDS, backoff=True)


def run(api: Api, stores: Stores) -> None:
    step('objects are written and watched, and the API server compacts etcd')
    wait('the controllers', lambda: api.error_status(f'{CONFIG_MAPS}/kube-root-ca.crt') == 0, backoff=True)
    names = [f'count-{number}' for number in range(WRITERS)]
    created = [api.create(CONFIG_MAPS, 'ConfigMap', 'v1', name, data={'value': ''}) for name in names]
    watches = [Watch(api, CONFIG_MAPS, name, revision(item)) for name, item in zip(names, created)]
    secret = api.create(SECRETS, 'Secret', 'v1', 'quiet', data={'value': ''})
    quiet = Watch(api, SECRETS, 'quiet', revision(secret))
    initializations = cache_initializations(api)
    assert any('configmaps' in labels for labels in initializations), initializations
    elected = api.request(CONTROLLERS_LEASE)['spec']['acquireTime']
    load = Load(lambda number: make_put(api, names[number]))
    with load.measure('etcd with a standby'):
        await_compaction(stores, revision(secret))

    def check_caches(mark: str) -> None:
        changed = api.request(f'{SECRETS}/quiet', 'PUT', {
            'kind': 'Secret', 'apiVersion': 'v1', 'metadata': {'name': 'quiet'}, 'data': {'value': b64(mark)}})
        quiet.await_event(changed)
        expect([watch.end for watch in watches], [''] * WRITERS)
        expect({labels: count for labels, count in cache_initializations(api).items()
                if count != initializations.get(labels, '1')}, {})

    step('the API server moves to Lockstep: no watch breaks, and no cache is filled again')
    with load.measure('switchover to Lockstep'):
        stores.move_to_lockstep()
    switched_at = revision(api.request(f'{CONFIG_MAPS}/{names[0]}'))
    stores.stop_etcd()
    check_caches('on Lockstep')

    step('Lockstep replays its revisions and a compaction to etcd')
    with load.measure('replay'), Throttle(stores, load):
        stores.replay()
        await_compaction(stores, switched_at)

    step('the API server moves back to etcd: no watch breaks, and no cache is filled again')
    with load.measure('switchover to etcd'), Throttle(stores, load):
        stores.move_to_etcd()
    check_caches('on etcd')

    step('no acknowledged write is lost, and the watches have missed and repeated nothing')
    load.stop()
    for name, writer, watch in zip(names, load.writers, watches):
        watch.await_event(api.request(f'{CONFIG_MAPS}/{name}'))
        writer.check(watch.events)
        # The watch cache could have an event that the store has lost, but a key's version counts all its writes.
        stored = stores.etcd[1].call('kv/range', {'key': b64(f'/registry/configmaps/default/{name}')})['kvs'][0]
        expect((int(stored['version']), int(stored['mod_revision'])), (1 + len(watch.events), watch.events[-1][0]))
    expect(len(quiet.events), 2)

    step('the controllers have kept their leadership, and work')
    api.create('/api/v1/namespaces', 'Namespace', 'v1', 'after')
    wait('a service account', lambda: api.error_status('/api/v1/namespaces/after/serviceaccounts/default') == 0)
    expect(api.request(CONTROLLERS_LEASE)['spec']['acquireTime'], elected)
    check_caches('at the end')


def main() -> None:
    kubernetes_programs, programs, addresses = sys.argv[1:]
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    step('the API server starts on etcd, behind HAProxy')
    with contextlib.ExitStack() as stack:
        stores = Stores(stack, programs, addresses)
        directory = stack.enter_context(tempfile.TemporaryDirectory(prefix='lockstep-kubernetes-'))
        kubernetes = Kubernetes(kubernetes_programs, directory, stores.address, compaction_seconds=COMPACTION_SECONDS)
        try:
            run(kubernetes.api, stores)
        except BaseException:
            print(kubernetes.log_tails(), flush=True)
            raise


if __name__ == '__main__':
    main()
