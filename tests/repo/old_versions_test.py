"""Checks that only the two migrate/ directories name a cluster version or a file format before the previous release's.

Comments are not checked: they may say which release has left the files that some code finds.
"""

import re

import pytest

from harness import ROOT

ROOMS = ('core', 'net', 'server', 'sim', 'storage')
MIGRATE = ('core/kv/migrate/', 'storage/migrate/')

VERSION = r'\b(?:rules|rules_known|cluster_version|found_format)_?(?:\(\))?'
COMPARISON = r'\s*(?:[<>]=?|[=!]=)\s*'
OLD_VERSION = re.compile('|'.join((
    r'core/kv/migrate/versions\.h',
    r'\bkRules(?:With|Of)\w+',
    r'\b(?:State|Log)Format\d+',
    rf'{VERSION}{COMPARISON}\d+',
    rf'\b\d+{COMPARISON}[\w.>()-]*{VERSION}',
    r'(?:[Rr]elease|Lockstep|lockstepd) 0\.[1-4]\b',
    r'"0\.[1-4]\."',
)))

# (file, match): why it is there.
EXCEPTIONS = {
    ('core/raft/membership.h', 'rules == 1'): 'every cluster has this version before its first entry',
    ('core/raft/membership.cc', 'rules() == 0'): 'the encoding of that version',
    ('server/node/datadir/member_file.cc', 'release 0.3'): 'a line that stored files have',
    ('sim/drills/upgrade_drill.cc', 'release 0.2'): 'the drill that opens the files of that release',
    ('storage/sqlite/database_file.cc', 'release 0.2'): 'the remedy for a format that no release wrote',
}


def old_versions(source):
    code = re.sub(r'("(?:\\.|[^"\\\n])*")|//.*', lambda match: match[1] or '', source)
    return OLD_VERSION.findall(code)


def test_only_the_migrate_directories_name_an_old_version():
    paths = [str(path.relative_to(ROOT)) for room in ROOMS for path in (ROOT / room).rglob('*')
             if path.suffix in ('.cc', '.h')]
    found = {(path, match) for path in paths if not path.startswith(MIGRATE)
             for match in old_versions((ROOT / path).read_text('utf-8'))}
    assert found == set(EXCEPTIONS)


@pytest.mark.parametrize('line', [
    '#include "core/kv/migrate/versions.h"', 'return version >= kv::kRulesWithAuth;', 'if (machine.rules() < 4) {',
    'if (5 <= state.cluster_version) {', 'if (rules_ == 1) {', 'return &StateFormat6();',
    'Log("http://a needs release 0.3");', 'status.version().starts_with("0.1.")'])
def test_finds(line):
    assert old_versions(line)


@pytest.mark.parametrize('line', [
    'if (machine.rules() < raft::kOldestServedVersion) {', 'Skip();  // release 0.2 wrote none', 'Sleep(0.2);'])
def test_allows(line):
    assert not old_versions(line)
