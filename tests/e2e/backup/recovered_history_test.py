#!/usr/bin/env python3
"""History, watches and leases after `lockstepctl recover`, from every format in tests/data/formats.

usage: recovered_history_test.py BIN

BIN holds lockstepd and lockstepctl. Speaks TAP.
"""

import functools
import glob
import json
import os
import signal
import sys
import tarfile

from formats_test import differences
from kv_calls import ALL_KEYS, ROOT, Calls
from nodes import TIMING, Nodes, run_tests

FORMATS = os.path.join(ROOT, 'tests', 'data', 'formats')


def unpack(nodes: Nodes, archive: str) -> None:
    with tarfile.open(os.path.join(FORMATS, archive)) as files:
        files.extractall(nodes.folder)


def start(nodes: Nodes, node: int, name: str) -> Calls:
    nodes.start(node, [node], timing=[*TIMING, '--cluster-name', name, '--initial-cluster-state', 'existing'])
    return Calls(nodes, node)


def recover(nodes: Nodes, node: int, name: str) -> Calls:
    result = nodes.ctl(node, 'recover', '--data-dir', os.path.join(nodes.folder, str(node)),
                       '--new-cluster-name', name, '--peer-address', nodes.peer[node],
                       '--client-address', nodes.client[node], '--yes-lose-what-only-others-had')
    assert result['ok'], result
    return start(nodes, node, name)


def check_history(call: Calls) -> None:
    call('LeaseGrant', ID=9, TTL=600)
    first = call('Put', key=b'leased', value=b'v', lease=9).header.revision
    call('LeaseRevoke', ID=9)
    assert call('Range', key=b'leased', revision=first).count == 1
    events = call.watch(**ALL_KEYS, start_revision=first).events
    assert [event.kv.mod_revision for event in events] == [first, first + 1], events
    call('Compact', revision=first + 1)
    assert 'compacted' in call.error('Range', key=b'leased', revision=first)


def recovers_format(programs: str, archive: str) -> None:
    with Nodes(3, programs) as nodes:
        unpack(nodes, archive)
        with open(os.path.join(nodes.folder, 'expected.json'), encoding='utf-8') as file:
            expected = json.load(file)
        call = recover(nodes, 1, 'recovered')
        found = nodes.ctl(1, 'get', *expected['keys'])['keys']
        kept = [key and {field: value for field, value in key.items() if 'revision' not in field}
                for key in expected['answers']]
        assert not (changed := differences(kept, found)), changed
        # A client may have seen this revision at a member that is lost.
        lost = 1_000_000
        assert 'compacted' in call.error('Range', **ALL_KEYS, revision=lost)
        check_history(call)
        nodes.stop(1, signal.SIGKILL)
        check_history(start(nodes, 1, 'recovered'))


def opens_what_release_02_recovered(programs: str, recovers_again: bool) -> None:
    with Nodes(1, programs) as nodes:
        unpack(nodes, 'recovered-by-0.2.txz')
        call = recover(nodes, 1, 'again') if recovers_again else start(nodes, 1, 'recovered')
        assert nodes.get(1, 'after-recovery') == 'kept'
        check_history(call)


def leases_survive_and_watches_are_canceled(programs: str) -> None:
    with Nodes(1, programs) as nodes:
        nodes.start(1, [1])
        call = Calls(nodes)
        call('LeaseGrant', ID=7, TTL=600)
        seen = call('Put', key=b'k', lease=7).header.revision
        nodes.stop(1, signal.SIGKILL)
        call = recover(nodes, 1, 'recovered')
        assert call.watch(**ALL_KEYS, start_revision=seen + 1).compact_revision > seen
        assert call('LeaseTimeToLive', ID=7, keys=True).keys == [b'k']


def main(programs: str) -> int:
    archives = sorted(glob.glob('log-*.tar.xz', root_dir=FORMATS))
    assert archives, f'no archives in {FORMATS}'
    return run_tests({
        **{archive: functools.partial(recovers_format, programs, archive) for archive in archives},
        'starts on what 0.2 recovered': functools.partial(opens_what_release_02_recovered, programs, False),
        'recovers what 0.2 recovered': functools.partial(opens_what_release_02_recovered, programs, True),
        'leases survive, watches are canceled': functools.partial(leases_survive_and_watches_are_canceled, programs)})


if __name__ == '__main__':
    sys.exit(main(sys.argv[1]))
