"""Replays power cuts of one member on a real file system. Each `yield` names the next step."""

import json

from guest import TIMEOUT, Guest

WRITES, CUTS = 600, 100


def steps(file_system, paths):
    def cut_power(writes, cuts, prefix=''):
        command = f'python3 /host/power_cuts.py {file_system} {writes} {cuts} {prefix}'
        result = json.loads(guest.sh(command, 6 * TIMEOUT))
        print(f'# {writes} writes, {result["checkpoints"]} checkpoints, {result["value_files"]} value files, '
              f'{result["flushes"]} flushes; {len(result["failures"])} of {result["cuts"]} power cuts fail')
        return result

    yield 'the guest boots'
    guest = Guest(paths)
    guest.install_programs()

    yield 'control: a member whose syncs are disabled loses acknowledged writes'
    failures = cut_power(100, 10, 'eatmydata')['failures']
    assert any('acknowledged writes are lost' in failure for failure in failures), failures

    yield 'after each power cut, the member has all acknowledged writes and reports no corruption'
    result = cut_power(WRITES, CUTS)
    assert not result['failures'], '\n'.join(result['failures'][:5])
    assert result['cuts'] == CUTS and result['checkpoints'] > result['value_files'] > 0, result
