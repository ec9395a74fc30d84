"""Sets of keys, and serialized requests for them."""

import random
from dataclasses import dataclass
from typing import Any, Iterator, NamedTuple

from harness import http2
from harness.rpc import ETCD, V1

KB, MB = 1000, 1000_000
NOISE = random.Random(0).randbytes(4 * MB)


class Request(NamedTuple):
    path: str
    body: bytes


def etcd(method: str, **fields: Any) -> Request:
    service = next((name for name in ('Watch', 'Lease') if method.startswith(name)), 'KV')
    content = getattr(ETCD, method + 'Request')(**fields).SerializeToString()
    return Request(f'/etcdserverpb.{service}/{method}', http2.message(content))


def native(method: str, **fields: Any) -> Request:
    content = getattr(V1, method + 'Request')(**fields).SerializeToString()
    return Request(f'/lockstep.v1.Kv/{method}', http2.message(content))


@dataclass(frozen=True)
class Keys:
    """Numbered keys of eight bytes, plus `padding`. `count` is their number at a limit of 256 MiB."""

    letter: bytes
    count: int
    value_bytes: int
    is_compressible: bool = False
    puts_max: int = 128  # in one transaction
    padding: int = 0
    lease: int = 0

    def key(self, number: int) -> bytes:
        return b'%b%07d' % (self.letter, number) + bytes(self.padding)

    def value(self, number: int) -> bytes:
        if self.is_compressible:
            return bytes(self.value_bytes)
        offset = number * (self.value_bytes + 1) % (len(NOISE) - self.value_bytes)
        return NOISE[offset:offset + self.value_bytes]

    def span(self, first: int, count: int) -> dict[str, Any]:
        return {'key': self.key(first), 'range_end': self.key(first + count)}

    def put(self, number: int) -> Request:
        return etcd('Put', key=self.key(number), value=self.value(number))

    def batches(self, count: int) -> Iterator[Request]:
        """Yields transactions of up to 1 MB that put the first `count` keys."""
        # All operations have the same lengths, so their tags and lengths are encoded only once.
        value = ETCD.PutRequest(lease=self.lease).SerializeToString() + http2.field(2, self.value(0))
        operation = http2.field(2, http2.field(2, http2.field(1, self.key(0)) + value))
        before_key, _, before_value = operation[:-self.value_bytes].partition(self.key(0))
        step = min(self.puts_max, MB // self.value_bytes)
        for first in range(0, count, step):
            content = b''.join(before_key + self.key(number) + before_value + self.value(number)
                               for number in range(first, min(count, first + step)))
            yield Request('/etcdserverpb.KV/Txn', http2.message(content))


# Loads that change keys have their own, so that all loads can run together.
LISTED = Keys(b'a', 2400, 100 * KB)
DELETED = Keys(b'b', 2400, 100 * KB)
EVENTS = Keys(b'c', 2800, 100 * KB)
ZEROS = Keys(b'd', 400, MB, is_compressible=True)
MANY = Keys(b'e', 300_000, 500)
REFILLED = Keys(b'f', 300_000, 256, puts_max=2000)
WATCHED = Keys(b'g', 400, 10 * KB)
BULK = Keys(b'h', 100, 10 * KB)
SESSION = Keys(b'i', 16, MB)
TINY = Keys(b'j', 2_000_000, 16)
BURST = Keys(TINY.letter, TINY.count, 1, puts_max=2000)
LEASED = Keys(TINY.letter, TINY.count, 16, lease=1)
LONG = Keys(TINY.letter, TINY.count, 16, padding=1010)  # the allocator rounds this size up by a quarter
HUGE = Keys(b'k', 10_738, 100 * KB)  # four times the limit
STEADY = Keys(b'l', 100, 100 * KB)
QUEUED = Keys(b'm', 1, 40 * KB)
LEASED_SHORT = Keys(b'n', 200_000, 16, padding=46, lease=1)
LEASED_LONG = Keys(b'o', 23_000, 16, padding=3 * KB, lease=1)
NAMED = Keys(b'p', 4000, 16, padding=KB)
