#!/usr/bin/env python3
"""Creates the sample of one release's files that tests/e2e/backup/formats_test.py opens with today's programs.

usage: make.py BIN ARCHIVE.tar.xz

BIN holds lockstepd and lockstepctl of that release. The archive gets the data directories of three nodes,
of which the third was killed while it ran, and expected.json: the cluster's response for each key.
"""

import io
import json
import os
import random
import sys
import tarfile

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), '../../e2e'))
from harness import Cluster, wait  # noqa: E402
from harness.ports import ARCHIVED_PORTS  # noqa: E402

# Text of a transaction, as `lockstepctl txn` reads it.
MANY = '\n'.join(f'then put many-{i} "{i} {"x" * i}"' for i in range(100))
# Many copies of it fill a value file, and compress only in the archive.
NOISE = random.Random(0).randbytes(20_000).hex()
WRITES = (
    *(('put', 'noise', NOISE),) * 250,
    ('put', 'text', 'first'),
    ('put', 'text', 'second'),
    ('cas', 'text', 'second', 'gr\u00fcn \u2713'),
    ('put', 'empty', ''),
    ('put', 'large', 'y' * 20_000),
    ('txn', r'then put bytes "\x00\xff\n"'),
    ('put-if-absent', 'made', 'once'),
    ('put', 'deleted', 'x'),
    ('delete', 'deleted'),
    ('put', 'made-anew', 'x'),
    ('delete', 'made-anew'),
    ('put', 'made-anew', 'again'),
    ('txn', MANY),
)
KEYS = ['text', 'empty', 'large', 'bytes', 'made', 'deleted', 'made-anew', 'after-kill', 'many-0', 'many-50', 'many-99',
        'noise']


def write(cluster: Cluster, *arguments: str) -> None:
    wait(f'{arguments[0]} {arguments[1][:20]}',
         lambda: any(node.ctl_json(*arguments)['ok'] for node in cluster.running()))


def pack(cluster: Cluster, expected: dict, path: str) -> None:
    def normalize(member: tarfile.TarInfo) -> tarfile.TarInfo | None:
        member.uid = member.gid = member.mtime = 0
        member.uname = member.gname = ''
        return None if member.name.endswith('-shm') else member  # SQLite recreates this file

    with tarfile.open(path, 'w:xz') as archive:
        for node in cluster:
            archive.add(node.data_dir, str(node.id), filter=normalize)
        content = json.dumps(expected, ensure_ascii=False, indent=1).encode()
        member = tarfile.TarInfo('expected.json')
        member.size = len(content)
        archive.addfile(member, io.BytesIO(content))


def main() -> int:
    if len(sys.argv) != 3:
        print(__doc__, file=sys.stderr)
        return 2
    with Cluster(sys.argv[1], 3) as cluster:
        for node in cluster:
            node.client_port, node.peer_port = ARCHIVED_PORTS[3 * node.id - 3:3 * node.id - 1]
        cluster.start()
        for arguments in WRITES:
            write(cluster, *arguments)
        cluster[3].kill()
        write(cluster, 'put', 'after-kill', 'yes')
        expected = {'keys': KEYS, 'answers': cluster[1].ctl_json('get', *KEYS)['keys']}
        cluster[1].stop()
        cluster[2].stop()
        pack(cluster, expected, sys.argv[2])
    print(f'{sys.argv[2]}: {os.path.getsize(sys.argv[2])} bytes, {len(KEYS)} keys')
    return 0


if __name__ == '__main__':
    sys.exit(main())
