"""Two instances of Patroni run for five minutes, and then fail over.

usage: lockstep-sim serve --clock virtual -- python3 patroni_virtual.py PATRONI POSTGRES_BIN
"""

import os
import sys
import tempfile
import time

from harness import wait
from patroni_session import TTL, Patroni


def main() -> None:
    program, postgres_bin = sys.argv[1:]
    members = os.environ['ETCDCTL_ENDPOINTS'].split(',')
    with tempfile.TemporaryDirectory() as one, tempfile.TemporaryDirectory() as other:
        first = Patroni(program, postgres_bin, members, one)
        wait('a primary', first.is_primary)
        second = Patroni(program, postgres_bin, members, other, name='second')
        wait('a replica', lambda: second.get('/patroni').get('replication_state') == 'streaming')
        time.sleep(300)
        loops = first.log().count('the leader with the lock')
        assert first.is_primary() and 140 < loops < 170, first.log()
        first.stop()
        killed = time.monotonic()
        wait('a failover', second.is_primary)
        failover = time.monotonic() - killed
        assert TTL - 3 < failover < TTL + 10, second.log()
        second.stop()
        print(f'# {loops} loops of the primary, and a failover after {failover:.1f} s')


if __name__ == '__main__':
    main()
