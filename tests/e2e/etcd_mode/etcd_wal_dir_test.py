#!/usr/bin/env python3
"""--wal-dir with real processes: the log follows the flag, and no data is lost on the way.

usage: etcd_wal_dir_test.py BIN

BIN holds lockstepd and lockstepctl. Speaks TAP.
"""

import os
import pathlib
import shutil
import subprocess
import sys

from etcd_members import Members, b64, wait
from nodes import run_tests

VALUE = 'v' * 100_000


def restart(members, *flags):
    members.all[0].kill()
    return members.start(*flags)


def count(member):
    return int(member.call('kv/range', {'key': 'AA==', 'range_end': 'AA==', 'count_only': True}).get('count', 0))


def refusal(members, *flags):
    member = members.all[0]
    run = subprocess.run(members.command(member, flags), cwd=members.directory, stdin=subprocess.DEVNULL,
                         capture_output=True, text=True, check=False, timeout=60)
    assert run.returncode == 3, run
    return run.stderr


def control(program, members, *arguments):
    return subprocess.run([os.path.join(os.path.dirname(program[0]), 'lockstepctl'), *arguments],
                          cwd=members.directory, capture_output=True, text=True, check=False, timeout=60)


def bytes_in(members, pattern):
    return sum(path.stat().st_size for path in pathlib.Path(members.directory).glob(pattern))


def the_log_follows_the_flag(program):
    with Members(program) as members:
        for written, directory in enumerate(('', 'a', 'a/', 'b', '', 'm0.etcd', 'a', 'm0.etcd/member/wal', '')):
            member = restart(members, f'--wal-dir={directory}')
            assert count(member) == written, directory
            assert 'header' in member.put(f'k{written}', VALUE)
            is_outside = directory != '' and 'member' not in directory
            assert (bytes_in(members, 'm0.etcd/log.db-entries') < len(VALUE)) == is_outside, directory
            assert not is_outside or bytes_in(members, os.path.join(directory, '*.entries')) > len(VALUE), directory


def a_missing_log_stops_the_start(program):
    with Members(program) as members:
        members.start('--wal-dir=a').put('k')
        members.all[0].kill()
        os.rename(os.path.join(members.directory, 'a'), os.path.join(members.directory, 'b'))
        assert 'Mount that disk' in refusal(members, '--wal-dir=a')
        assert count(restart(members, '--wal-dir=b')) == 1 and 'log-moved' in members.all[0].log()


def a_missing_log_is_repaired_only_on_request(program):
    with Members(program, 3) as members:
        for member in members.all:
            members.spawn(member, members.command(member, [f'--wal-dir=wal-{member.name}']))
        member = members.all[0]
        wait('it listens', member.is_listening)
        assert 'header' in member.put('k')
        member.kill()
        shutil.rmtree(os.path.join(members.directory, 'wal-m0'))
        assert 'replace m0.etcd/log.db-entries' in refusal(members, '--wal-dir=wal-m0')
        os.remove(os.path.join(members.directory, 'm0.etcd/log.db-entries'))
        members.spawn(member, members.command(member, ['--wal-dir=wal-m0']))
        wait('it is repaired', lambda: member.is_listening() and count(member) == 1)


def outdated_copies_are_not_mixed_with_current_files(program):
    with Members(program) as members:
        members.start('--wal-dir=wal').put('k')
        members.all[0].kill()
        for name in ('wal', 'm0.etcd'):
            shutil.copytree(os.path.join(members.directory, name), os.path.join(members.directory, f'old-{name}'))
        restart(members, '--wal-dir=wal').put('later')
        members.all[0].kill()
        assert 'Mount that disk' in refusal(members, '--data-dir=old-m0.etcd')
        assert count(restart(members, '--data-dir=old-m0.etcd', '--wal-dir=old-wal')) == 1
        assert count(restart(members, '--wal-dir=old-wal')) == 2


def a_copy_does_not_disturb_the_original(program):
    with Members(program) as members:
        member = members.start('--wal-dir=wal')
        member.put('k')
        shutil.copytree(os.path.join(members.directory, 'm0.etcd'), os.path.join(members.directory, 'copy'))
        elsewhere = ['--data-dir=copy', '--listen-client-urls=unix://copy:0',
                     '--listen-peer-urls=http://127.0.0.1:{spare}']
        for directory in ('wal', ''):
            assert 'in use by another process' in refusal(members, *elsewhere, f'--wal-dir={directory}')
        assert 'header' in member.put('other') and count(restart(members, '--wal-dir=wal')) == 2


def downgrade_moves_the_log_back(program):
    with Members(program, 2) as members:  # without its peer, the member stays at the first cluster version
        member = members.all[0]
        members.spawn(member, members.command(member, ['--wal-dir=wal']))
        wait('it listens', lambda: 'serving client traffic' in member.log() and bytes_in(members, '*/members'))
        member.kill()
        done = control(program, members, 'downgrade', '--data-dir', 'm0.etcd')
        assert done.returncode == 0, done
        shutil.rmtree(os.path.join(members.directory, 'wal'))
        assert 'header' in members.start().put('k') and 'data-damaged' not in member.log()


def a_forced_cluster_keeps_the_data_and_a_whole_copy(program):
    with Members(program, 2) as members:
        for member in members.all:
            members.spawn(member, members.command(member, [f'--wal-dir=wal-{member.name}']))
        survivor, lost = members.all
        wait('it listens', survivor.is_listening)
        assert 'header' in survivor.put('k', VALUE)
        for member in (survivor, lost):
            member.kill()
        os.rename(os.path.join(members.directory, 'wal-m0'), os.path.join(members.directory, 'moved'))
        members.spawn(survivor, members.command(survivor, ['--wal-dir=moved', '--force-new-cluster']))
        wait('it listens', survivor.is_listening)
        assert survivor.call('kv/range', {'key': b64('k')})['kvs'][0]['value'] == b64(VALUE)
        assert bytes_in(members, 'm0.etcd/before-recovery-*/log.db-entries') > len(VALUE)
        assert bytes_in(members, 'm0.etcd/log.db-entries') < 512


def main():
    program = [os.path.abspath(os.path.join(sys.argv[1], 'lockstepd')), 'etcd']
    return run_tests({test.__name__.replace('_', ' '): lambda test=test: test(program)
                      for test in (the_log_follows_the_flag, a_missing_log_stops_the_start,
                                   a_missing_log_is_repaired_only_on_request,
                                   outdated_copies_are_not_mixed_with_current_files,
                                   a_copy_does_not_disturb_the_original, downgrade_moves_the_log_back,
                                   a_forced_cluster_keeps_the_data_and_a_whole_copy)})


if __name__ == '__main__':
    sys.exit(main())
