#!/usr/bin/env python3
"""A session of Kubernetes' API server and its controllers, for run_session.py.

usage: kubernetes_session.py PROGRAMS ADDRESS,ADDRESS,ADDRESS

PROGRAMS is a directory with kube-apiserver and kube-controller-manager.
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
    """Collects the API server's events for one config map."""

    def __init__(self, api: Api, name: str, since: int) -> None:
        self.events: list[tuple[int, str]] = []
        self.api = api
        self.path = f'{CONFIG_MAPS}?watch=true&fieldSelector=metadata.name%3D{name}'
        self.since = since
        threading.Thread(target=self.read, daemon=True).start()

    def lines(self) -> Iterator[Object]:
        """Yields events, and resumes from the last version whenever a response ends."""
        while True:
            with self.api.open(f'{self.path}&resourceVersion={self.since}', timeout=600) as response:
                for line in response:
                    yield json.loads(line)

    def read(self) -> None:
        for event in self.lines():
            expect(event['type'] in ('ADDED', 'MODIFIED'), True)
            self.since = revision(event['object'])
            self.events.append((self.since, event['object']['data']['value']))


def objects(api: Api) -> None:
    step('a paginated list has one resource version')
    wait('the config map that Kubernetes has in each namespace', lambda: names(api.request(CONFIG_MAPS)))
    for number in range(120):
        api.create(CONFIG_MAPS, 'ConfigMap', 'v1', f'page-{number:03}')
    first = api.request(f'{CONFIG_MAPS}?limit=50')
    expect(first['metadata']['remainingItemCount'], 120 + 1 - 50)
    api.request(f'{CONFIG_MAPS}/page-100', 'DELETE')
    found, pages = names(first), first
    while 'continue' in pages['metadata']:
        pages = api.request(f'{CONFIG_MAPS}?limit=50&continue={pages["metadata"]["continue"]}')
        expect(revision(pages), revision(first))
        found += names(pages)
    expect([name for name in found if name.startswith('page-')], [f'page-{number:03}' for number in range(120)])

    step('conflicting writes are refused')
    old = api.request(f'{CONFIG_MAPS}/page-000')
    api.request(f'{CONFIG_MAPS}/page-000', 'PUT', {**old, 'data': {'value': 'new'}})
    expect(api.error_status(f'{CONFIG_MAPS}/page-000', 'PUT', {**old, 'data': {'value': 'late'}}), 409)
    again = {'kind': 'ConfigMap', 'apiVersion': 'v1', 'metadata': {'name': 'page-000'}}
    expect(api.error_status(CONFIG_MAPS, 'POST', again), 409)
    api.request(CONFIG_MAPS, 'DELETE')
    expect([name for name in names(api.request(CONFIG_MAPS)) if name.startswith('page-')], [])


def run_pods(api: Api, name: str, count: int) -> None:
    """Creates a deployment, and waits for its pods."""
    labels = {'app': name}
    pod = {'metadata': {'labels': labels}, 'spec': {'containers': [{'name': 'one', 'image': 'none'}]}}
    api.create('/apis/apps/v1/namespaces/default/deployments', 'Deployment', 'apps/v1', name,
               spec={'replicas': count, 'selector': {'matchLabels': labels}, 'template': pod})
    wait(f'{count} pods', lambda: len(
        api.request(f'/api/v1/namespaces/default/pods?labelSelector=app%3D{name}')['items']) == count)


def consistent_reads(api: Api) -> int:
    """Counts the lists that the API server served from its cache after a progress notification."""
    found = re.findall(r'^apiserver_watch_cache_consistent_read_total\{.*success="true"\} (\S+)',
                       api.text('/metrics'), re.MULTILINE)
    return int(sum(map(float, found)))


def run(kubernetes: Kubernetes) -> None:
    api = kubernetes.api
    objects(api)

    step('controllers create the pods of a deployment')
    run_pods(api, 'before', 5)

    step('the leader dies while objects are written and watched')
    created = api.create(CONFIG_MAPS, 'ConfigMap', 'v1', 'count', data={'value': ''})

    def put(value: str) -> int:
        return revision(api.request(f'{CONFIG_MAPS}/count', 'PUT', {
            'kind': 'ConfigMap', 'apiVersion': 'v1', 'metadata': {'name': 'count'}, 'data': {'value': value}}))

    watch = Watch(api, 'count', revision(created))
    writer = Writer(put)
    writer.await_puts(30)
    killed = kill_leader()
    writer.await_puts(30)
    run_pods(api, 'after', 5)

    step('the killed member restarts')
    expect(restart(), killed)
    writer.await_puts(10)
    writer.stop()

    step('lists and watches have missed and repeated nothing')
    newest = api.request(f'{CONFIG_MAPS}/count')
    listed = [item for item in api.request(CONFIG_MAPS)['items'] if item['metadata']['name'] == 'count']
    expect(listed, [{key: newest[key] for key in listed[0]}])
    wait('the last event', lambda: watch.events[-1:] == [(revision(newest), newest['data']['value'])])
    writer.check(watch.events)
    assert consistent_reads(api) > 0, 'no list came from the cache'

    step('events expire')
    events = '/api/v1/namespaces/default/events'
    api.create(events, 'Event', 'v1', 'short', involvedObject={'namespace': 'default'})
    created_at = time.monotonic()
    wait('the expiry of the event', lambda: api.error_status(f'{events}/short') == 404)
    assert time.monotonic() - created_at > 4, 'the event expired too early'

    step('old versions are compacted')
    old = f'{CONFIG_MAPS}?resourceVersionMatch=Exact&resourceVersion={revision(created)}'
    wait('a compaction', lambda: api.error_status(old) == 410)


def main() -> None:
    step('the API server starts')
    with tempfile.TemporaryDirectory(prefix='lockstep-kubernetes-') as directory:
        kubernetes = Kubernetes(sys.argv[1], directory, sys.argv[2])
        try:
            run(kubernetes)
        except BaseException:
            print(kubernetes.log_tails(), flush=True)
            raise


main()
