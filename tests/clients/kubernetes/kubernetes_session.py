#!/usr/bin/env python3
"""A session of Kubernetes' API server and its controllers, for run_session.py.

usage: kubernetes_session.py PROGRAMS ADDRESS,ADDRESS,ADDRESS

PROGRAMS is a folder with kube-apiserver and kube-controller-manager.
"""

import json
import re
import sys
import tempfile
import threading
import time
from typing import Iterator

from control_plane import Api, Kubernetes, Object
from harness import wait
from session import Writer, expect, kill_leader, restart, step

CONFIG_MAPS = '/api/v1/namespaces/default/configmaps'


def revision(item: Object) -> int:
    return int(item['metadata']['resourceVersion'])


def names(found: Object) -> list[str]:
    return [item['metadata']['name'] for item in found['items']]


class Watch:
    """What happens to one config map, as the API server tells it."""

    def __init__(self, api: Api, name: str, since: int) -> None:
        self.events: list[tuple[int, str]] = []
        self.api = api
        self.path = f'{CONFIG_MAPS}?watch=true&fieldSelector=metadata.name%3D{name}'
        self.since = since
        threading.Thread(target=self.read, daemon=True).start()

    def lines(self) -> Iterator[Object]:
        """Of one request after the other, each from where the last one has ended."""
        while True:
            with self.api.open(f'{self.path}&resourceVersion={self.since}', patience=600) as answer:
                for line in answer:
                    yield json.loads(line)

    def read(self) -> None:
        for told in self.lines():
            expect(told['type'] in ('ADDED', 'MODIFIED'), True)
            self.since = revision(told['object'])
            self.events.append((self.since, told['object']['data']['value']))


def objects(api: Api) -> None:
    step('objects, in pages and of one version')
    wait('the config map that Kubernetes has in each namespace', lambda: names(api.ask(CONFIG_MAPS)))
    for number in range(120):
        api.create(CONFIG_MAPS, 'ConfigMap', 'v1', f'page-{number:03}')
    first = api.ask(f'{CONFIG_MAPS}?limit=50')
    expect(first['metadata']['remainingItemCount'], 120 + 1 - 50)
    api.ask(f'{CONFIG_MAPS}/page-100', 'DELETE')
    found, pages = names(first), first
    while 'continue' in pages['metadata']:
        pages = api.ask(f'{CONFIG_MAPS}?limit=50&continue={pages["metadata"]["continue"]}')
        expect(revision(pages), revision(first))
        found += names(pages)
    expect([name for name in found if name.startswith('page-')], [f'page-{number:03}' for number in range(120)])

    step('who changes what has changed is refused')
    old = api.ask(f'{CONFIG_MAPS}/page-000')
    api.ask(f'{CONFIG_MAPS}/page-000', 'PUT', {**old, 'data': {'value': 'new'}})
    expect(api.refusal(f'{CONFIG_MAPS}/page-000', 'PUT', {**old, 'data': {'value': 'late'}}), 409)
    again = {'kind': 'ConfigMap', 'apiVersion': 'v1', 'metadata': {'name': 'page-000'}}
    expect(api.refusal(CONFIG_MAPS, 'POST', again), 409)
    api.ask(CONFIG_MAPS, 'DELETE')
    expect([name for name in names(api.ask(CONFIG_MAPS)) if name.startswith('page-')], [])


def run_pods(api: Api, name: str, count: int) -> None:
    """A deployment, whose pods the controllers create."""
    labels = {'app': name}
    pod = {'metadata': {'labels': labels}, 'spec': {'containers': [{'name': 'one', 'image': 'none'}]}}
    api.create('/apis/apps/v1/namespaces/default/deployments', 'Deployment', 'apps/v1', name,
               spec={'replicas': count, 'selector': {'matchLabels': labels}, 'template': pod})
    wait(f'{count} pods', lambda: len(
        api.ask(f'/api/v1/namespaces/default/pods?labelSelector=app%3D{name}')['items']) == count)


def consistent_reads(api: Api) -> int:
    """How many lists were answered from the API server's cache, once the store had said that it is up to date."""
    found = re.findall(r'^apiserver_watch_cache_consistent_read_total\{.*success="true"\} (\S+)',
                       api.page('/metrics'), re.MULTILINE)
    return int(sum(map(float, found)))


def run(kubernetes: Kubernetes) -> None:
    api = kubernetes.api
    objects(api)

    step('controllers make pods of a deployment')
    run_pods(api, 'before', 5)

    step('the leader dies while objects are written and watched')
    created = api.create(CONFIG_MAPS, 'ConfigMap', 'v1', 'count', data={'value': ''})

    def put(value: str) -> int:
        return revision(api.ask(f'{CONFIG_MAPS}/count', 'PUT', {
            'kind': 'ConfigMap', 'apiVersion': 'v1', 'metadata': {'name': 'count'}, 'data': {'value': value}}))

    watch = Watch(api, 'count', revision(created))
    writer = Writer(put)
    writer.go_on(30)
    killed = kill_leader()
    writer.go_on(30)
    run_pods(api, 'after', 5)

    step('the dead member comes back')
    expect(restart(), killed)
    writer.go_on(10)
    writer.stop()

    step('lists and watches have missed and repeated nothing')
    newest = api.ask(f'{CONFIG_MAPS}/count')
    listed = [item for item in api.ask(CONFIG_MAPS)['items'] if item['metadata']['name'] == 'count']
    expect(listed, [{key: newest[key] for key in listed[0]}])
    wait('the last event', lambda: watch.events[-1:] == [(revision(newest), newest['data']['value'])])
    writer.check(watch.events)
    assert consistent_reads(api) > 0, 'no list came from the cache'

    step('events end by themselves')
    events = '/api/v1/namespaces/default/events'
    api.create(events, 'Event', 'v1', 'short', involvedObject={'namespace': 'default'})
    created_at = time.monotonic()
    wait('the end of the event', lambda: api.refusal(f'{events}/short') == 404)
    assert time.monotonic() - created_at > 4, 'it ended too early'

    step('old versions are forgotten')
    old = f'{CONFIG_MAPS}?resourceVersionMatch=Exact&resourceVersion={revision(created)}'
    wait('a compaction', lambda: api.refusal(old) == 410)


def main() -> None:
    step('the API server starts')
    with tempfile.TemporaryDirectory(prefix='lockstep-kubernetes-') as folder:
        kubernetes = Kubernetes(sys.argv[1], folder, sys.argv[2])
        try:
            run(kubernetes)
        except BaseException:
            print(kubernetes.complaints(), flush=True)
            raise


main()
