#!/usr/bin/env python3
"""Opens the files of every release that changed a format, and looks whether they hold what they held.

usage: formats_test.py BIN ARCHIVE...

BIN holds lockstepd and lockstepctl. tests/data/formats/README.md tells of the archives. Speaks TAP.
"""

import json
import os
import sys
import tarfile

from nodes import Nodes, run_tests


def differences(before: list, now: list) -> list[str]:
    """What an answer lacks of an earlier one. It may say more of a key."""
    found = []
    for old, new in zip(before, now, strict=True):
        if old is None or new is None:
            if old is not new:
                found.append(f'{old} became {new}')
        else:
            found += [f'{old["key"]}: {field} {value} became {new.get(field)}'
                      for field, value in old.items() if new.get(field) != value]
    return found


def opens(archive: str, programs: str) -> None:
    with Nodes(3, programs) as nodes:
        with tarfile.open(archive) as files:
            files.extractall(nodes.folder)
        with open(os.path.join(nodes.folder, 'expected.json'), encoding='utf-8') as file:
            expected = json.load(file)
        keys = expected['keys']
        for node in nodes.peer:
            nodes.start(node, list(nodes.peer))
        nodes.put('new', 'x')
        for node in nodes.peer:
            nodes.wait(f'node {node} has the last write', lambda node=node: nodes.get(node, 'new') == 'x')
            lost = differences(expected['answers'], nodes.ctl(node, 'get', *keys)['keys'])
            assert not lost, f'node {node}: {lost}'
            status = nodes.ctl(node, 'status')['nodes'][0]
            assert status['healthy'], status


def main() -> int:
    programs, *archives = sys.argv[1:]
    return run_tests({os.path.basename(archive): lambda archive=archive: opens(archive, programs)
                      for archive in archives})


if __name__ == '__main__':
    sys.exit(main())
