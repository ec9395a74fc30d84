"""Only the member's user can read its data."""

import pytest

from harness import ETCD_MODE, NATIVE


def shared(*directories):
    return [path.name for each in directories for path in (each, *each.rglob('*')) if path.stat().st_mode & 0o077]


def share(*directories):
    for directory in directories:
        for path in directory, *directory.rglob('*'):
            path.chmod(0o755 if path.is_dir() else 0o644)


def start(member, *flags):
    member.spawn(*member.command(*flags), umask=0o022).wait_listening().put('k')


@pytest.mark.parametrize('mode', [NATIVE, ETCD_MODE])
def test_data_is_private_and_corrected_at_a_start(new_cluster, mode):
    member = new_cluster(1, mode)[1]
    wal = member.directory / 'wal'
    flags, directories = ([], [member.data_dir]) if mode == NATIVE else ([f'--wal-dir={wal}'], [member.data_dir, wal])
    for _ in 'new', 'corrected':
        start(member, *flags)
        assert shared(*directories) == []
        member.stop()
        assert shared(*directories) == []
        share(*directories)


def test_what_is_no_data_keeps_its_mode(etcd_member):
    member = etcd_member
    member.data_dir.mkdir()
    (member.data_dir / 'notes').write_text('of the operator')
    share(member.data_dir)
    start(member, '--log-outputs=stderr,node.log', f'--listen-client-urls={member.client_url},unix://socket:0')
    assert shared(member.data_dir) == [member.data_dir.name, 'notes']
    assert [(member.directory / name).stat().st_mode & 0o777 for name in ('node.log', 'socket:0')] == [0o640, 0o750]


def test_restored_data_is_private(new_cluster):
    source, target = new_cluster()[1], new_cluster()[1]
    source.start().put('k')
    target.restore(source.save_snapshot(), umask=0o022)
    assert shared(target.data_dir) == []
