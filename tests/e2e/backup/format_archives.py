"""The data directories that earlier releases wrote. tests/data/formats/README.md describes them."""

import json

from harness import ROOT, run
from optional_tools import require

FORMATS = ROOT / 'tests/data/formats'
ARCHIVES = sorted(path.name for path in FORMATS.glob('log-*.tar.xz'))


def unpack(archive, cluster):
    require('xz')
    run('tar', '-xf', FORMATS / archive, '-C', cluster.directory)


def assert_archived_keys(member, with_revisions=True):
    """Asserts that the member returns every field that the archived cluster returned. It may add fields."""
    expected = json.loads((member.directory / 'expected.json').read_bytes())
    for old, new in zip(expected['answers'], member.ctl_json('get', *expected['keys'])['keys'], strict=True):
        assert (old is None) == (new is None), f'{member}: {old} became {new}'
        for field in old or ():
            if with_revisions or 'revision' not in field:
                assert new.get(field) == old[field], f'{member}: {old} became {new}'
