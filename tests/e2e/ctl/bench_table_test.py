"""Runs scripts/compare-with-etcd against a real etcd. The runs are too short for meaningful numbers."""

from xml.etree import ElementTree

import pytest

from harness import ROOT, run
from optional_tools import require


@pytest.fixture
def compare(programs, tmp_path):
    require('etcd')
    return lambda *arguments, **options: run(
        ROOT / 'scripts/compare-with-etcd', '--programs', programs, '--dir', tmp_path, '--rounds=1', '--keys=100',
        '--time-scale=0.02', *arguments, timeout=300, **options)


def test_table_has_both_stores_and_their_ratio(compare):
    lines = [line.split(' | ') for line in compare('put-256B').stdout.splitlines() if line.startswith('| ')][1:]
    assert [cells[1] for cells in lines] == ['operations a second', 'resident MiB']
    assert '--keys 100 --warmup 0.22s --duration 0.1s' in lines[0][5]
    for cells in lines:
        lockstep, etcd = map(float, cells[2].replace(',', '').split(' / '))
        assert float(cells[3].split()[0]) == pytest.approx(lockstep / etcd, rel=0.02, abs=0.01)


def test_plot_is_an_svg_of_both_stores(compare, tmp_path):
    require('gnuplot')
    # On a busy machine, a store may not keep up with the lowest default rate, and the plot would be empty.
    compare('plot', '--rates', 50, 100, 200, 500, 1000, '--svg', tmp_path / 'plot.svg')
    text = ''.join(ElementTree.parse(tmp_path / 'plot.svg').getroot().itertext())
    assert 'Lockstep p50' in text and 'etcd p50' in text


def test_failed_row_does_not_stop_the_next(compare):
    result = compare('get-256B', 'keep-alive', '--etcd=/bin/false', code=1)
    assert result.stdout.count('| failed |') == 2 and '/bin/false has exited' in result.stderr


def test_unknown_row_is_rejected(compare):
    assert 'is not one of kubernetes' in compare('puts', code=2).stderr
