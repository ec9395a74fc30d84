"""Records a block device with dm-log-writes, and derives the states in which a power cut could have left it.

The kernel logs a write when a flush that covers it has completed, or when it completes with FUA. It logs a mark
immediately. So a prefix of the log has only what the disk had promised to keep by the time of its last mark.
"""

import fcntl
import os
import struct
import subprocess
from contextlib import contextmanager
from typing import NamedTuple

SECTOR = 512
MAGIC = 0x6a736677736872
FLUSH, FUA, DISCARD, MARK = 1, 2, 4, 8
NAME = 'recorded'
DM_TARGET_MSG, DM_IOCTL_BYTES = 0xc138fd0e, 312


def sh(script):
    return subprocess.run(script, shell=True, check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


@contextmanager
def recording(image, log):
    """Yields the path of a device that writes to the file `image`, and a function that adds a number to the log."""
    devices = ' '.join(sh(f'losetup --find --show {file}') for file in (image, log))
    sh(f'dmsetup create {NAME} --table "0 {image.stat().st_size // SECTOR} log-writes {devices}"')
    with open('/dev/mapper/control', 'rb') as control:
        def mark(number):
            # `dmsetup message` starts so slowly that a sync after the acknowledgement would precede the mark.
            request = bytearray(512)
            struct.pack_into('<5I28x128s', request, 0, 4, 0, 0, len(request), DM_IOCTL_BYTES, NAME.encode())
            struct.pack_into('<Q64s', request, DM_IOCTL_BYTES, 0, f'mark {number}'.encode())
            fcntl.ioctl(control, DM_TARGET_MSG, request)
        yield f'/dev/mapper/{NAME}', mark
    sh(f'dmsetup remove --retry {NAME} && losetup --detach {devices}')


class Write(NamedTuple):
    offset: int
    data: bytes


class Epoch(NamedTuple):
    """The marks that were made while the disk held all earlier epochs, and the writes up to the next flush or FUA."""
    marks: list[int]
    writes: list[Write]


def read_epochs(log):
    epochs = [Epoch([], [])]
    with open(log, 'rb') as file:
        magic, version, entries, sector_bytes = struct.unpack_from('<QQQI', file.read(SECTOR))
        assert (magic, version, sector_bytes) == (MAGIC, 1, SECTOR)
        for _ in range(entries):
            header = file.read(SECTOR)
            sector, sectors, flags, length = struct.unpack_from('<4Q', header)
            assert not flags & DISCARD
            if flags & MARK:
                if (text := header[32:32 + length]) == b'dm-log-writes-end':
                    return epochs
                epochs[-1].marks.append(int(text))
            if sectors:
                epochs[-1].writes.append(Write(sector * SECTOR, file.read(sectors * SECTOR)))
            if flags & (FLUSH | FUA) and epochs[-1].writes:
                epochs.append(Epoch([], []))
    raise AssertionError('the log is incomplete')


def torn(writes, random):
    """A random subset of the writes' sectors, in pieces of a sector, a page or a whole write."""
    size, share = random.choice((SECTOR, 4096, 1 << 30)), random.uniform(0.2, 0.95)
    return [Write(offset + start, data[start:start + size]) for offset, data in writes
            for start in range(0, len(data), size) if random.random() < share]


def apply(writes, image):
    with open(image, 'r+b') as file:
        for offset, data in writes:
            os.pwrite(file.fileno(), data, offset)
