"""Members with identical --bootstrap-expect commands form exactly one cluster, despite late starts and crashes."""

import os
import random
import time

import pytest

from harness import run
from harness.membership import NameServer, wait_ready, wait_voters
from harness.rpc import MODULES, Client
from harness.workload import env_int

BAD_DATA_DIR, PORT_IN_USE, JOIN_REFUSED = 3, 4, 8
TIMING = ['--election-timeout-ms=500', '--heartbeat-ms=50']


@pytest.fixture
def cluster(new_cluster):
    return new_cluster(3, flags=TIMING)


def discover(*members):
    return [f'--bootstrap-expect={len(members)}', *(f'--discover={member.peer}' for member in members)]


def wildcard_addresses(member):
    return [f'--listen-peer=0.0.0.0:{member.peer_port}', f'--listen-client=0.0.0.0:{member.client_port}']


def start(member, *flags):
    return member.start(*(flags or discover(*member.cluster)), peers=[], wait=False)


def assert_one_cluster(*members):
    wait_ready(*members)
    members[0].cluster.put('key')
    ids = []
    for member in members:
        member.wait('the write', lambda: (status := member.status()).get('keys') == 1 and status['leader_id'])
        status = Client(member, wait=False)('Status', MODULES['cluster'])
        assert [each.standing for each in status.members] == [MODULES['cluster'].Member.VOTER] * len(members)
        ids.append(status.node_id)
    assert sorted(ids) == list(range(1, len(members) + 1))


def test_late_and_duplicate_starts_form_one_cluster(cluster):
    a, b, c = cluster
    start(c).wait_log('event=forming-waits')
    assert 'for="2 of 3: ' in c.log() and '(no connection: ' in c.log()
    assert run(*c.process.args, code=None).returncode in (BAD_DATA_DIR, PORT_IN_USE)
    start(a)
    time.sleep(0.3)
    assert 'event=formed' not in a.log()
    assert_one_cluster(a, start(b), c)
    wait_ready(b.restart())
    assert 'event=join-ignored' in b.log()
    # A member that has lost its disk does not rejoin automatically.
    b.wipe()
    assert start(b).wait_exit() == JOIN_REFUSED
    assert 'use --join with --join-replaces 2' in b.log()
    cluster.ctl('get', 'key')


@pytest.mark.parametrize('seed', range(env_int('LOCKSTEP_BOOTSTRAP_ROUNDS', 4)))
def test_one_cluster_forms_despite_random_kills(new_cluster, seed):
    cluster = new_cluster(5 if seed % 2 else 3, flags=TIMING)
    generator = random.Random(seed)
    started = set()
    kills = wipes = 0
    deadline = time.monotonic() + 3
    while time.monotonic() < deadline:
        member = generator.choice(cluster.members)
        if member not in started:
            started.add(start(member))
        elif generator.randrange(2):
            member.kill()
            started.remove(member)
            kills += 1
            # A member may lose its disk as long as none is running and none has decided.
            records = cluster.directory.glob('*/forming')
            if seed % 4 >= 2 and not started and not any(b'\ndecided\n' in file.read_bytes() for file in records):
                member.wipe()
                wipes += 1
        time.sleep(generator.uniform(0, 0.15))
    assert_one_cluster(*(member if member in started else start(member) for member in cluster))
    print(f'{kills} killed, {wipes} of them wiped')


def test_extra_member_is_directed_to_join(cluster):
    a, b, extra = cluster
    assert_one_cluster(start(a, *discover(a, b)), start(b, *discover(a, b)))
    assert 'use --join' in extra.run(*discover(extra, b), peers=[], code=JOIN_REFUSED).stderr
    assert 'was bootstrapping a cluster' in extra.run('--join', a.client, peers=[], code=BAD_DATA_DIR).stderr


def test_corrupt_member_rejoins_automatically(cluster):
    """The member knows its own address only from the bootstrap, and must keep it."""
    a, b, _ = (start(member, *discover(*cluster), *wildcard_addresses(member)) for member in cluster)
    assert_one_cluster(*cluster)
    b.kill()
    os.truncate(b.data_dir / 'state.db', 5000)
    wait_ready(b.restart())
    assert 'event=data-damaged' in b.log()
    assert wait_voters(*cluster)[b] == 4
    wait_ready(b.restart())
    a.kill()  # now the quorum needs b
    cluster.put('other')


def test_dns_discovery_with_wildcard_addresses(cluster):
    dns = NameServer(cluster)
    a, b, c = (start(member, '--bootstrap-expect=3', *dns.flags, *wildcard_addresses(member)) for member in cluster)
    a.wait_log('event=forming-waits')
    dns.serve('peer', a.peer_port, b.peer_port)
    time.sleep(2.5)
    assert 'event=formed' not in a.log()
    dns.serve('peer', a.peer_port, b.peer_port, c.peer_port)
    assert_one_cluster(*cluster)
    dns.stop()
    wait_ready(a.restart())
