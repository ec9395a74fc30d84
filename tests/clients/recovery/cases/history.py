"""Snapshots and compactions."""

import time

from scene import PREFIX
from .common import case, start_with_backlog


@case('a snapshot is installed', compacts=False)
@case('a compacted snapshot is installed', compacts=True)
def snapshot(scene, compacts):
    scene.start('--snapshot-count=10', '--snapshot-catchup-entries=5',
                entries_retained=5, snapshot_log_bytes_max=0, appends_in_flight_max=4)
    scene.watch().wait('created')
    scene.member.pause()
    if not scene.is_etcd:
        time.sleep(3)  # for an election timeout, the leader keeps the entries that the member lacks
    unwatched = 600 if scene.is_etcd else 50  # more than the leader sends without an acknowledgment
    for _ in range(unwatched):
        scene.call('Put', key=b'unwatched')
    scene.write(5)
    if compacts:
        scene.call('Compact', revision=scene.call('Put', key=b'unwatched').header.revision, physical=True)
    for _ in range(unwatched):
        scene.call('Put', key=b'unwatched')
    scene.member.resume()
    scene.member.wait_log('applied snapshot' if scene.is_etcd else 'snapshot-installed')


@case('the start revision is compacted')
def start_compacted(scene):
    scene.start()
    scene.start_revision = scene.sync()
    scene.write(3)
    scene.call('Compact', revision=scene.sync())
    scene.sync()
    scene.watch()


@case('the start revision is negative')
def start_negative(scene):
    scene.start()
    scene.start_revision = -1
    scene.watch()


@case('a compaction passes a paused client, early')
def compaction(scene):
    start_with_backlog(scene)
    scene.watch_backlog()
    scene.call('Compact', revision=scene.sync())
    scene.sync()


@case('a compaction passes a streamed list')
def compacted_list(scene):
    scene.start(memory_bytes_max='256MiB')
    scene.fill(400)
    scene.connect('list').pause().start('list', PREFIX).wait_paused()
    scene.call('Compact', revision=scene.sync())
    scene.sync()
