"""Records a loaded member in the guest, and starts it on the disk as power cuts would have left it.

usage: power_cuts.py FILE_SYSTEM WRITES CUTS [COMMAND_PREFIX...]

The recorded member runs under the prefix. Prints a JSON object with counts and `failures`.
"""

import itertools
import json
import re
import subprocess
import sys
import tempfile
import threading
import time
from base64 import b64encode
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from random import Random
from urllib.request import urlopen

from write_log import apply, read_epochs, recording, sh, torn

MKFS = {'ext4': 'mkfs.ext4 -q -N 1024 -E lazy_itable_init=0,lazy_journal_init=0', 'xfs': 'mkfs.xfs -q'}
MOUNT = Path('/mnt')
# Frequent checkpoints, with and without a value file, after which the Raft log reuses its space.
MEMBER = ['lockstepd', '--node-id=1', '--peer=1=127.0.0.1:7101,127.0.0.1:7201', f'--data-dir={MOUNT}/node',
          '--listen-metrics=127.0.0.1:7300', '--repair=off', '--checkpoint-entries=40', '--checkpoint-bytes=1500KiB',
          '--entries-retained=10']
WRITERS = 3
TIMEOUT = 120
CORRUPTION = re.compile(r'level=error|event=(verifying|data-damaged|disk-failed|members-file-ignored|join-record-\w+)')


def b64(data):
    return b64encode(data).decode()


def make_pairs(count):
    """Keys and incompressible values, in base64. Runs of small values alternate with runs that include large ones."""
    random = Random(1)
    sizes = (random.randint(100_000, 400_000) if number % 150 >= 120 and number % 3 == 0 else random.randint(1, 3000)
             for number in range(count))
    return [(b64(b'key/%d' % number), b64(random.randbytes(size))) for number, size in enumerate(sizes)]


def connect():
    return closing(HTTPConnection('127.0.0.1', 7201, timeout=TIMEOUT))


def call(connection, path, **request):
    connection.request('POST', f'/v3/kv/{path}', json.dumps(request).encode())
    response = connection.getresponse()
    body = response.read()
    assert response.status == 200, f'{path}: {body[:300]!r}'
    return json.loads(body)


@contextmanager
def running_member(device, log, prefix=()):
    """Mounts the device, and waits until a member is ready on it. Kills the member at the end."""
    sh(f'mount {device} {MOUNT}')
    with open(log, 'wb') as output:
        process = subprocess.Popen([*prefix, *MEMBER], stdout=output, stderr=output)
    try:
        deadline = time.monotonic() + TIMEOUT
        while 'event=serving' not in log.read_text():
            assert process.poll() is None, f'the member exits with code {process.returncode}'
            assert time.monotonic() < deadline, 'the member does not serve'
            time.sleep(0.05)
        yield
    finally:
        process.kill()
        process.wait()
        sh(f'umount {MOUNT}')


def record(directory, pairs, prefix):
    """Puts the pairs, from the first start on, and marks each one's index when it is acknowledged. Returns counts."""
    numbers, lock = iter(range(len(pairs))), threading.Lock()
    value_files: set[Path] = set()

    def write(mark):
        with connect() as connection:
            while True:
                with lock:
                    if (number := next(numbers, None)) is None:
                        return
                call(connection, 'put', key=pairs[number][0], value=pairs[number][1])
                mark(number)
                value_files.update(MOUNT.glob('node/state.db-values_*'))

    with recording(directory / 'recorded', directory / 'log') as (device, mark):
        with running_member(device, directory / 'member.log', prefix), ThreadPoolExecutor(WRITERS) as pool:
            list(pool.map(write, [mark] * WRITERS))
            with urlopen('http://127.0.0.1:7300/metrics', timeout=TIMEOUT) as metrics:
                [checkpoints] = re.findall(rb'\nlockstep_checkpoint_duration_seconds_count (\d+)', metrics.read())
    return {'checkpoints': int(checkpoints), 'value_files': len(value_files)}


def check(image, log, pairs, acknowledged):
    """Asserts that a member on the image has the acknowledged pairs and no foreign ones, and accepts a write."""
    with running_member(image, log), connect() as connection:
        rows = call(connection, 'range', key=b64(b'key/'), range_end=b64(b'key0')).get('kvs', [])
        found = {row['key']: row['value'] for row in rows}
        lost = [number for number in acknowledged if pairs[number][0] not in found]
        assert not lost, f'{len(lost)} of {len(acknowledged)} acknowledged writes are lost'
        assert found.items() <= dict(pairs).items(), 'a key has a value that was never written'
        call(connection, 'put', key=b64(b'afterwards'))
    assert not CORRUPTION.search(log.read_text()), 'the member reports corruption'


def replay(directory, pairs, epochs, count):
    """Cuts the power in `count` epochs: at the beginning, or with a part of the epoch's writes. Returns failures."""
    random = Random(2)
    # Most epochs are one write to the Raft log. Prefer the others: the first start, checkpoints and growing files.
    numbers = range(len(epochs))
    unusual = [number for number in numbers if len(epochs[number].writes) > 1 or not epochs[number].marks]
    chosen = {numbers[-1], *random.sample(unusual, min(len(unusual), count // 2))}
    others = [number for number in numbers if number not in chosen]
    chosen.update(random.sample(others, min(len(others), count - len(chosen))))

    durable, image, log = (directory / name for name in ('durable', 'cut', 'member.log'))
    acknowledged, failures, tears = [], [], itertools.cycle((False, True))
    for number, epoch in enumerate(epochs):
        acknowledged += epoch.marks
        if number in chosen:
            sh(f'cp {durable} {image}')
            if is_torn := next(tears):
                apply(torn(epoch.writes, random), image)
            try:
                check(image, log, pairs, acknowledged)
            except (AssertionError, OSError, HTTPException, subprocess.CalledProcessError) as error:
                failures.append(f'{"within" if is_torn else "before"} epoch {number}: {error}\n{log.read_text()}')
        apply(epoch.writes, durable)
    assert sorted(acknowledged) == list(range(len(pairs))), 'the log lacks marks'
    sh(f'cmp {durable} {directory}/recorded')  # the whole replay must equal the recorded disk
    return {'cuts': len(chosen), 'failures': failures}


def main():
    file_system, writes, cuts, *prefix = sys.argv[1:]
    pairs = make_pairs(int(writes))
    with tempfile.TemporaryDirectory(dir='/dev/shm') as name:
        directory = Path(name)
        sh(f'cd {directory} && truncate -s 512M recorded && truncate -s 1G log && {MKFS[file_system]} recorded && '
           'cp --sparse=always recorded durable')
        counts = record(directory, pairs, prefix)
        epochs = read_epochs(directory / 'log')
        sh('udevadm control --stop-exec-queue')  # it would examine each loop device, which is slow
        counts.update(replay(directory, pairs, epochs, int(cuts)), flushes=len(epochs) - 1)
        sh('udevadm control --start-exec-queue')
    print(json.dumps(counts))


main()
