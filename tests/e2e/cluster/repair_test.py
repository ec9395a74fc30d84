"""A member that restarts with corrupt files reports them, moves them aside, and is rebuilt from its peers.

scripts/bitflips runs the first case with more bit flips.
"""

import contextlib
import random
import shutil
import sqlite3
import tempfile
import time
from collections import Counter, defaultdict

import pytest

from harness import TIMING, free_ports, wait
from harness.membership import kill_on_event, member_list, wait_all_converged, wait_ready, wait_voters
from harness.process import Repeater
from harness.workload import Workload, env_int, print_durations

BAD_DATA_DIR, FATAL = 3, 5  # lockstepd
NOT_DONE = 4  # lockstepctl
PAGE_BYTES, HEADER_BYTES = 4096, 100  # SQLite
# The limits are small, so that all tables have a few pages and a rebuilt member receives a snapshot.
FLAGS = [*TIMING, '--checkpoint-entries=100', '--entries-retained=60']
CONFIRM = '--yes-lose-what-only-others-had'


@pytest.fixture
def with_keys(new_cluster, build_dir):
    """A function that starts a cluster and writes key0, key1, ... one at a time."""
    def create(keys, size=3):
        cluster = new_cluster(size, flags=FLAGS).start()
        with contextlib.closing(Workload(build_dir, cluster)) as client:
            for number in range(keys):
                assert client.put(f'key{number}', b'value') == 'ok'
        wait_all_converged(cluster)
        return cluster
    return create


class CheckingClient(Repeater):
    """Writes and reads random keys, and checks each value that it reads."""

    interval = 0.002

    def __init__(self, client):
        self.client = client
        self.random = random.Random(7)
        self.possible: dict[str, set] = {f'key{number}': {None} for number in range(150)}  # several after a failed put
        self.writes = self.reads = 0

    def step(self):
        written, read = self.random.choices(list(self.possible), k=2)
        self.writes += 1
        value = b'%d' % self.writes + b'v' * self.random.randrange(300)
        if self.client.put(written, value) == 'ok':
            self.possible[written].clear()
        self.possible[written].add(value)
        if (found := self.client.get(read)) is not False:
            assert found in self.possible[read], read
            self.reads += 1


def table_by_page(file):
    with tempfile.TemporaryDirectory() as directory:  # SQLite may modify what it opens
        with contextlib.closing(sqlite3.connect(shutil.copy(file, directory))) as database:
            try:
                return dict(database.execute('SELECT pageno - 1, name FROM dbstat'))
            except sqlite3.DatabaseError:  # the copy lacks its write-ahead log
                return {}


def file_regions(data_dir):
    """Returns a list of (file, byte range) for each table, header and auxiliary file, by name."""
    regions = defaultdict(list)
    for file in data_dir / 'log.db', data_dir / 'state.db':
        tables = table_by_page(file)
        regions[f'{file.name} header'].append((file, range(HEADER_BYTES)))
        for page in range(file.stat().st_size // PAGE_BYTES):
            offsets = range(max(HEADER_BYTES, page * PAGE_BYTES), (page + 1) * PAGE_BYTES)
            regions[f'{file.name} {tables.get(page, "free pages")}'].append((file, offsets))
    for name in 'log.db-wal', 'state.db-wal', 'join', 'members':
        if (file := data_dir / name).exists() and file.stat().st_size:
            regions[name].append((file, range(file.stat().st_size)))
    return regions


def flip_bits(file, offsets, mask):
    content = bytearray(file.read_bytes())
    for offset in offsets:
        content[offset] ^= mask
    file.write_bytes(content)


def choose_bit(data_dir, generator):
    region, ranges = generator.choice(sorted(file_regions(data_dir).items()))
    file, offsets = generator.choice(ranges)
    if generator.randrange(3):  # prefer bytes in use: a page with few rows is mostly zeros
        content = file.read_bytes()
        offsets = [offset for offset in offsets if content[offset]] or offsets
    return region, file, generator.choice(offsets), generator.randrange(8)


def stop_and_corrupt(member, name):
    member.stop()  # after a kill, the write-ahead log might restore the page
    flip_bits(member.data_dir / name, range(HEADER_BYTES, PAGE_BYTES), 0xff)
    return member


def quarantined(member):
    return list(member.data_dir.glob('damaged-*'))


def wait_healthy(cluster):
    """Waits until all members are voters and nearly caught up, so that the cluster tolerates the next failure."""
    def is_healthy():
        statuses = cluster.ctl_json('status')['nodes']
        if not all(status.get('leader_id') for status in statuses):
            return False
        applied = [status['applied_index'] for status in statuses]
        listed = {(each['node_id'], each['standing']) for each in member_list(cluster[1])}
        return max(applied) - min(applied) < 50 and listed == {(status['node_id'], 'voter') for status in statuses}
    wait('three healthy voters', is_healthy)


def assert_rebuilt_once(member):
    wait_healthy(member.cluster)
    wait_all_converged(member.cluster)
    assert len(quarantined(member)) == 1


def restart_after_bit_flip(member, file):
    """Returns the outcome. 'restored' means that an auxiliary file was rewritten from other data."""
    wait_ready(member.start())
    log = member.log()
    wait_healthy(member.cluster)
    if 'event=data-damaged' in log:
        directory, = quarantined(member)
        # Opening the database may have checkpointed and deleted its write-ahead log.
        assert (directory / file.name.removesuffix('-wal')).exists()
        shutil.rmtree(directory)
        return 'repaired'
    assert not quarantined(member)
    return 'restored' if 'event=join-record-restored' in log or 'event=members-file-ignored' in log else 'harmless'


def test_bit_flip_is_harmless_or_repaired(new_cluster, build_dir):
    generator = random.Random(env_int('LOCKSTEP_BITFLIP_SEED', 1))
    cluster = new_cluster(3, flags=FLAGS).start()
    workload = Workload(build_dir, cluster)
    outcomes: dict[str, Counter] = defaultdict(Counter)
    repair_seconds = []
    with CheckingClient(workload) as client:
        wait('pages in all tables', lambda: client.reads > 300)
        for _ in range(env_int('LOCKSTEP_BITFLIPS', 12)):
            member = generator.choice(cluster.members)
            generator.choice([member.kill, member.kill, member.stop])()
            region, file, offset, bit = choose_bit(member.data_dir, generator)
            flip_bits(file, [offset], 1 << bit)
            reads, start = client.reads, time.monotonic()
            try:
                outcome = restart_after_bit_flip(member, file)
            except Exception as error:
                raise AssertionError(f'after flipping bit {bit} of byte {offset} in {file} ({region})') from error
            outcomes[region][outcome] += 1
            if outcome == 'repaired':
                repair_seconds.append(time.monotonic() - start)
            wait('more requests', lambda: client.reads > reads + 5)
    wait_all_converged(cluster)
    assert [member.stop() for member in cluster] == [0, 0, 0]
    for member in cluster[2], cluster[3]:
        workload.assert_equal_rows(cluster[1], member)

    print(f'{"where":24}  repaired  harmless  restored')
    for region, counts in [*sorted(outcomes.items()), ('all', sum(outcomes.values(), Counter[str]()))]:
        print(f'{region:24}{counts["repaired"]:10}{counts["harmless"]:10}{counts["restored"]:10}')
    print_durations('repair time', repair_seconds)


def test_repeatedly_killed_repair_adds_the_member_once(with_keys):
    cluster = with_keys(300)
    member = stop_and_corrupt(cluster[2], 'log.db')
    cluster[3].kill()  # without a quorum the member cannot rejoin
    for _ in range(3):
        kill_on_event(member.start(wait=False), 'join-waits')
    assert not quarantined(member) and (member.data_dir / 'log.db').exists(), 'it may be the last copy'
    cluster[3].start()
    kill_on_event(member.start(wait=False), 'joined')
    assert_rebuilt_once(member.start())
    assert member_list(cluster[1])[-1]['node_id'] == 4
    member.restart().wait_log('event=number-of-record')  # its command line still has --node-id=2
    wait_all_converged(cluster)


def test_repaired_learner_stays_a_learner(with_keys):
    cluster = with_keys(10)
    learner = cluster.others(cluster.leader())[-1]
    cluster.ctl('member', 'demote', learner.id)
    stop_and_corrupt(learner, 'state.db').start()
    wait_all_converged(cluster)
    _, _, repaired = member_list(cluster[1])
    assert (repaired['node_id'], repaired['standing'], repaired['promote']) == (4, 'learner', False)


def test_only_member_cannot_be_repaired(with_keys):
    member = stop_and_corrupt(with_keys(10, size=1)[1], 'state.db')
    assert 'no other member has this data' in member.run(code=BAD_DATA_DIR).stderr
    assert not quarantined(member) and (member.data_dir / 'state.db').exists()


def test_no_repair_if_disabled_or_too_frequent(with_keys):
    member = stop_and_corrupt(with_keys(10)[3], 'log.db')
    member.run('--repair=off', code=BAD_DATA_DIR)
    assert not quarantined(member)
    for number in 1, 2, 3:
        (member.data_dir / f'damaged-{number}').mkdir()
    assert '3 directories damaged-' in member.run('--repair=on', code=BAD_DATA_DIR).stderr
    assert (member.data_dir / 'log.db').exists()


def drop_last_saves(file, count):
    """Each block holds the number of its save, and the first looks like unused space (storage/log/batch_file.h)."""
    content = file.read_bytes()
    blocks = [content[offset:offset + 512] for offset in range(0, len(content), 512)]
    saves = [int.from_bytes(block[4:12], 'little') for block in blocks]
    last_kept = max(saves) - count
    file.write_bytes(b''.join(block if save <= last_kept else blocks[0] for block, save in zip(blocks, saves)))


def test_member_that_lost_acknowledged_entries_is_rebuilt(with_keys):
    """Writes that a disk has silently dropped look like a power failure."""
    cluster = with_keys(10)
    follower = cluster.others(cluster.leader())[-1]
    follower.kill()
    drop_last_saves(follower.data_dir / 'log.db-entries', 3)
    assert 'lost entries' in follower.run(code=FATAL).stderr
    assert_rebuilt_once(follower.start())


def test_diverged_member_is_detected_and_rebuilt(with_keys, build_dir):
    member = with_keys(150)[3]
    member.stop()
    Workload(build_dir, member.cluster).alter_value(member)
    assert 'event=diverged' in member.run(code=FATAL).stderr  # without any further write
    member.start().wait_log('diverged at or before index ')
    assert_rebuilt_once(member)
    assert_rebuilt_once(member.restart())


def recover(member, *flags, **options):
    return member.ctl('recover', '--data-dir', member.data_dir, '--new-cluster-name=phoenix',
                      '--peer-address', member.peer, '--client-address', member.client, *flags, **options)


def test_cluster_is_recovered_from_one_data_directory(with_keys):
    cluster = with_keys(333)
    _, survivor, former = cluster
    index = survivor.status()['applied_index']
    assert 'in use by another process' in recover(survivor, CONFIRM, code=NOT_DONE).stderr
    cluster.kill()
    survivor.client_port, survivor.peer_port = free_ports(2)
    assert 'LOST' in recover(survivor, code=NOT_DONE).stderr
    assert not (survivor.data_dir / 'recovered.new').exists()
    assert f'up to index {index}' in recover(survivor, CONFIRM).stderr
    recover(survivor, CONFIRM, code=NOT_DONE)  # it no longer belongs to the old cluster

    cluster.flags = ['--cluster-name=phoenix']
    survivor.start('--initial-cluster-state=existing', peers=[survivor])
    assert survivor.contents() == {f'key{number}': 'value' for number in range(333)}
    survivor.ctl('put', 'new', 'value')
    joiner = cluster.add().start('--join', survivor.client, peers=[])
    assert wait_voters(survivor, joiner)[joiner] == 4, 'node IDs are never reused'
    refused = former.run('--repair=off', peers=[survivor, former], code=BAD_DATA_DIR)
    assert 'belongs to node 3 of cluster' in refused.stderr
    survivor.ctl('put', 'new', 'still')


def test_interrupted_recovery_is_completed(with_keys):
    member = with_keys(20, size=1)[1]
    member.kill()
    state = member.data_dir / 'state.db'
    old_state = state.read_bytes()
    recover(member, CONFIRM)
    backup, = member.data_dir.glob('before-recovery-*')
    assert {'log.db', 'state.db', 'members'} <= {file.name for file in backup.iterdir()}
    # Simulate a crash after the new log was moved into place, but before the new state.db was.
    (member.data_dir / 'recovered.new').mkdir()
    state.rename(member.data_dir / 'recovered.new/state.db')
    state.write_bytes(old_state)
    (member.data_dir / 'recovery-under-way').write_text(str(backup))
    assert str(backup) in recover(member, CONFIRM).stdout
    assert len(member.start('--cluster-name=phoenix').contents()) == 20
