"""Concurrent reads of 128 MiB each wait for memory instead of failing. LOCKSTEP_READERS sets their number."""

from concurrent.futures import ThreadPoolExecutor

from harness import MIB, wait
from harness.rpc import V1, Client
from harness.workload import ResidentMemory, Workload, env_int


def read_large(client):
    assert [len(result.found.value) for result in client('Get', V1, keys=[b'big'] * 128).results] == [MIB] * 128


def test_puts_continue_and_memory_is_released(new_cluster, build_dir):
    cluster = new_cluster(3, flags=[]).start()
    leader = cluster.leader()
    writer = Workload(build_dir, cluster)
    assert writer.put('big', b'x' * MIB) == 'ok'
    readers = [Client(leader) for _ in range(env_int('LOCKSTEP_READERS', 2))]
    with ResidentMemory(leader) as memory, ThreadPoolExecutor(len(readers)) as pool:
        writer.start_puts(1)
        list(pool.map(read_large, readers))
        writer.stop()
        wait('the release of the memory', lambda: leader.memory() < memory.baseline + 100 * MIB, 30)
    puts = writer.write_stats()
    assert puts.done and not puts.failed
    print(f'{len(readers)} readers, {puts.done} puts, the slowest took {puts.slowest:.3f} s; leader memory: {memory}')
