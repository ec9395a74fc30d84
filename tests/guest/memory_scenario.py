"""The packaged systemd unit with a cgroup's memory limit, under clients on the host. Each `yield` names a step."""

import json
import re
import shutil
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from http.client import HTTPException

from guest import GUEST, Guest
from harness import MIB, ROOT, b64, run, wait
from load import Client

LIMIT = 256 * MIB
CGROUP = '/sys/fs/cgroup/system.slice/lockstepd.service'
SECONDS = 15
PAUSED_READERS = 64
# Options of lockstep-bench.
LARGE_PUTS = '--op put --concurrency 256 --connections 32 --value-size 1000000 --keys 100'
LARGE_GETS = '--op get --concurrency 256 --connections 32 --value-size 1000000 --keys 100'


class Service:
    def __init__(self, paths):
        self.paths, self.guest = paths, Guest(paths)
        self.guest.install_programs()
        for name in ('lockstepd.service', 'node.toml', 'postinst'):
            shutil.copy(ROOT / 'server/packaging' / name, self.guest.shared)
        self.guest.sh('install -m 644 /host/lockstepd.service /lib/systemd/system && sh /host/postinst configure')

    def start(self, cgroup_limit, memory_bytes_max=0):
        """Starts a member without data."""
        self.guest.sh(f'''systemctl stop lockstepd && rm -rf /var/lib/lockstep/node
                          install -D -m 644 /host/node.toml /etc/lockstep/node.toml
                          echo 'listen-client = "{GUEST}:7201"' >>/etc/lockstep/node.toml
                          echo 'memory-bytes-max = {memory_bytes_max}' >>/etc/lockstep/node.toml
                          systemctl set-property lockstepd MemoryMax={cgroup_limit} && systemctl start lockstepd''')
        self.call('kv/put', key=b64('~probe'), value=b64('value'))

    def call(self, path, **request):
        with closing(Client(GUEST, GUEST, timeout=120)) as client:
            return client.call(path, **request)

    def serves(self):
        """Whether a small get succeeds. A member with a full index closes the connections that do not fit."""
        try:
            return self.call('kv/range', key=b64('~probe'))['kvs'][0]['value'] == b64('value')
        except ConnectionError:
            return False

    def journal(self):
        return self.guest.sh('journalctl --sync && journalctl -u lockstepd -o cat')

    def bench(self, options):
        """Returns the number of successful requests. The member may refuse others."""
        done = run(self.paths.programs / 'lockstep-bench', '--json', 'run', '--api=etcd', f'--endpoints={GUEST}:7201',
                   '--warmup=0s', f'--duration={SECONDS}s', '--timeout=2m', *options.split(), code=None, timeout=600)
        result = json.loads(done.stdout) if done.stdout else {'operations': 0, 'errors': done.stderr}
        if result['errors']:
            print(f'# {options.split()[1]}: {result["errors"]}'[:120])
        return result['operations']

    def pause_readers(self):
        """Lists values on connections that never read, so that the kernel's buffers fill up too."""
        body = json.dumps({'key': b64('\0'), 'range_end': b64('\0'), 'limit': 8})
        with ExitStack() as connections:
            for _ in range(PAUSED_READERS):
                with suppress(ConnectionResetError, BrokenPipeError):
                    connections.enter_context(socket.create_connection((GUEST, 7201), 120)).sendall(
                        f'POST /v3/kv/range HTTP/1.1\r\nHost: a\r\nContent-Length: {len(body)}\r\n\r\n{body}'.encode())
            time.sleep(SECONDS)

    def fill_index(self):
        """Adds long keys until the member refuses them, and returns their number."""
        for count in range(0, LIMIT // 1000, 100):
            try:
                self.call('kv/txn', success=[{'request_put': {'key': b64(f'~index/{number:01000}')}}
                                             for number in range(count, count + 100)])
            except HTTPException as error:
                assert 'database space exceeded' in str(error), error
                return count
        raise AssertionError('the member accepts more keys than fit in its memory')

    def usage(self):
        """The cgroup's counters."""
        return {name: int(value) for name, value in map(str.split, self.guest.sh(
            f'cat {CGROUP}/memory.stat {CGROUP}/memory.events').splitlines())}

    def withstand(self, *loads):
        """Runs lockstep-bench with each of the options, and paused readers. Asserts that small gets succeed."""
        waits, samples = [], []
        with ThreadPoolExecutor() as pool:
            benches = [pool.submit(self.bench, options) for options in loads]
            readers = pool.submit(self.pause_readers)
            while not all(each.done() for each in (*benches, readers)):
                began = time.monotonic()
                wait('a small get', self.serves, 120, backoff=True)
                waits.append(time.monotonic() - began)
                samples.append(self.usage())
                time.sleep(0.5)
        readers.result()
        served = [each.result() for each in benches]
        anonymous, sockets = (max(sample[name] for sample in samples) / MIB for name in ('anon', 'sock'))
        print(f'# {" and ".join(map(str, served))} large requests; the slowest small get took {max(waits):.1f} s; '
              f'up to {anonymous:.0f} MiB of anonymous memory and {sockets:.0f} MiB of socket buffers')
        assert self.guest.sh('systemctl show lockstepd -P NRestarts').strip() == '0', 'the member was restarted'
        assert all(served), served
        assert self.usage()['oom_kill'] == 0


def steps(paths):
    yield 'the guest boots'
    service = Service(paths)
    try:
        yield 'large puts, in a cgroup that has a quarter more than memory-bytes-max'
        service.start(LIMIT * 5 // 4, LIMIT)
        service.withstand(LARGE_PUTS)

        yield 'large puts and gets together'
        service.withstand(LARGE_PUTS, LARGE_GETS)

        yield 'large gets with a full index'
        print(f'# {service.fill_index()} keys of 1 kB')
        service.withstand(LARGE_GETS)
        assert service.usage()['max'] > 0, 'the cgroup has never reached its limit'

        yield 'control: a member that assumes more memory than its cgroup has is killed'
        service.start(LIMIT * 5 // 4, 16 * LIMIT)
        service.bench(LARGE_PUTS)
        wait('the OOM killer', lambda: "Failed with result 'oom-kill'" in service.journal(), backoff=True)

        yield "without memory-bytes-max, the member takes four fifths of its cgroup's limit, and withstands large puts"
        service.guest.sh('dmesg --clear')
        service.start(LIMIT)
        assert int(re.findall(r' memory_bytes_max=(\d+)', service.journal())[-1]) == LIMIT // 5 * 4
        service.withstand(LARGE_PUTS)
    except Exception:
        print(service.journal()[-2000:], service.guest.sh('dmesg --notime | sed -n "/memory: usage/,/Killed/p"'))
        raise
