"""A group of members in a temporary directory, and a client that keeps writing to it."""

import contextlib
import shutil
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from .certificates import Certificates
from .member import NATIVE, CtlTarget, Member
from .process import Repeater, wait

TIMING = ['--election-timeout-ms=300', '--heartbeat-ms=50']
# The timeout for connecting to a peer follows the election timeout, and TLS handshakes on a busy machine need longer.
TLS_TIMING = ['--election-timeout-ms=1500', '--heartbeat-ms=250']


class Cluster(CtlTarget):
    """Members with the IDs 1 to `size`, initially stopped. cluster[1] is the first.

    Every start gets `flags`, each in the form --name=value; the default is TIMING in native mode. Leaving the `with`
    block kills the members and deletes the directory. If an exception ends the block, the logs are printed first.
    """

    active: list['Cluster'] = []  # tests/conftest.py reports the logs of these clusters when a test fails

    def __init__(self, programs, size=1, mode=NATIVE, flags=None, client_scheme='http', peer_scheme='http'):
        self.programs = Path(programs).resolve()
        self.mode = mode
        self.flags = list((TIMING if mode == NATIVE else []) if flags is None else flags)
        self.client_scheme, self.peer_scheme = client_scheme, peer_scheme
        self.ctl_flags = ['--timeout=20s']  # the members share this list
        self.directory = Path(tempfile.mkdtemp(prefix='lockstep-test-'))
        self.certificates = Certificates(self.directory)
        self.cleanup = contextlib.ExitStack()  # unwinds when the cluster closes
        self.cleanup.callback(shutil.rmtree, self.directory)
        self.members: list[Member] = []
        for _ in range(size):
            self.add()

    def __enter__(self):
        Cluster.active.append(self)
        return self

    def __exit__(self, error_type=None, *_):
        with self.cleanup:
            Cluster.active.remove(self)
            if error_type and issubclass(error_type, Exception):
                print(self.log_tails(), file=sys.stderr)

    def __getitem__(self, node_id):
        return {member.id: member for member in self}[node_id]

    def __iter__(self):
        return iter(self.members)

    def add(self):
        """Returns a new, stopped member with the next ID. The running members are not informed."""
        member = Member(self, len(self.members) + 1)
        self.members.append(member)
        self.cleanup.callback(member.kill)
        return member

    def endpoints(self, first=None):
        return ','.join(member.client for member in sorted(self, key=lambda member: member is not first))

    def running(self):
        """Returns the members that are neither stopped nor paused."""
        return [member for member in self if member.is_running() and not member.is_paused]

    def others(self, member):
        return [each for each in self if each is not member]

    def start(self, *flags, **options):
        """Starts every stopped member like Member.start(), and waits until their client ports are open."""
        for member in [each.start(*flags, wait=False, **options) for each in self if not each.is_running()]:
            member.wait_listening()
        return self

    def kill(self):
        for member in self:
            member.kill()

    def leader(self):
        """Waits until all running members follow one of them, and returns that member."""
        def own_and_leader_id(member):
            if member.mode == NATIVE:
                status = member.status()
                return status.get('node_id'), status.get('leader_id')
            status = member.retry('maintenance/status')
            return status['header']['member_id'], status.get('leader')

        def find():
            views = {}
            for member in self.running():
                views[member] = own_and_leader_id(member)
                if not views[member][1]:
                    return None  # each further view would cost a process
            leaders = {leader for _, leader in views.values()}
            return next((member for member, (own, _) in views.items() if own and leaders == {own}), None)
        return wait('a leader', find, backoff=True)

    def put(self, key, value='v'):
        """Repeats the write with lockstepctl until a running member acknowledges it."""
        wait(f'a write of {key}',
             lambda: any(member.ctl_json('put', key, value, timeout='1s')['ok'] for member in self.running()))

    def wait_converged(self):
        """Waits until the running members have applied all committed entries, and returns their common digest."""
        def digests():
            # While a session is open, the log keeps growing. On a busy machine, successive samples would never agree.
            with ThreadPoolExecutor(len(self.members)) as pool:
                statuses = list(pool.map(Member.status, self.running()))
            indexes = {status.get(field) for status in statuses for field in ('applied_index', 'commit_index')}
            return len(indexes) == 1 and None not in indexes and {status['digest'] for status in statuses}
        found = wait('equal applied indexes', digests)
        assert len(found) == 1, f'the digests differ: {found}'
        return found.pop()

    def wait_voters(self):
        """Waits until the membership is exactly the running members, all voters. Returns the node ID of each."""
        def node_ids():
            ids = {member: member.status().get('node_id') for member in self.running()}
            expected = {(node_id, 'voter') for node_id in ids.values()}
            lists = (member.ctl_json('member', 'list').get('members', []) for member in ids)
            return all({(each['node_id'], each['standing']) for each in listed} == expected for listed in lists) and ids
        return wait('one voter for each running member', node_ids, 90, backoff=True)

    def log_tails(self):
        return '\n'.join(f'--- {member} (exit code {member.process.poll()})\n{member.log(all_starts=True)[-3000:]}'
                         for member in self if member.process and member.log_file.exists())


class Writer(Repeater):
    """Puts w-0=0, w-1=1, ... with lockstepctl within a `with` block, repeating each write until it is acknowledged."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.acknowledged = 0
        self.longest_gap = 0.0  # seconds between two acknowledgments
        self._last = time.monotonic()

    def step(self):
        if self.cluster.ctl_json('put', f'w-{self.acknowledged}', self.acknowledged, timeout='5s')['ok']:
            self.acknowledged += 1
            self.longest_gap = max(self.longest_gap, time.monotonic() - self._last)
            self._last = time.monotonic()

    def verify(self, member):
        """Asserts that some writes were acknowledged, and that the member returns all of them."""
        numbers = [str(number) for number in range(self.acknowledged)]
        assert numbers
        for first in range(0, len(numbers), 100):
            batch = numbers[first:first + 100]
            found = member.ctl_json('get', *(f'w-{number}' for number in batch), timeout='20s')['keys']
            assert [kv and kv['value'] for kv in found] == batch
