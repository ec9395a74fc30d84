"""Runs scripts/compare-with-etcd against a real etcd. The runs are too short for meaningful numbers."""

import runpy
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


def cells_of(output):
    return [line.split(' | ') for line in output.splitlines() if line.startswith('| ')][1:]


def fake_benchmark(directory, errors=''):
    """Returns a program that saves its arguments, and prints a summary as etcd's benchmark tool does."""
    (directory / 'output').write_text('Total:\t2 secs.\nRequests/sec:\t300\n' + errors)
    tool = directory / 'benchmark'
    tool.write_text(f'#!/bin/sh\necho "$@" >{directory}/arguments\ncat {directory}/output\n')
    tool.chmod(0o755)
    return tool


def test_table_has_both_stores_and_their_ratio(compare):
    lines = cells_of(compare('put-256B').stdout)
    assert [cells[1] for cells in lines] == ['operations a second', 'resident MiB']
    assert '--keys 100 --warmup 0.02s --duration 0.06s' in lines[0][5]
    for cells in lines:
        lockstep, etcd = map(float, cells[2].replace(',', '').split(' / '))
        assert float(cells[3].split()[0]) == pytest.approx(lockstep / etcd, rel=0.02, abs=0.01)


@pytest.mark.parametrize('row, metrics',
                         [('heartbeats', 3), ('resumed-watches', 1), ('lease-renewals', 1), ('idle', 2)])
def test_row_has_figures_of_both_stores(compare, row, metrics):
    lines = cells_of(compare(row, '--time-scale=0.004').stdout)
    assert len(lines) == metrics and all(' / ' in cells[2] for cells in lines)


def test_core_thread_is_compared_with_another_lockstepd(compare, programs):
    assert 'core-thread requires --against' in compare('core-thread', code=2).stderr
    lines = cells_of(compare('core-thread', '--against', programs / 'lockstepd', '--etcd=/nowhere').stdout)
    assert "leader's core thread" in lines[0][1] and ' / ' in lines[0][2]


def test_etcd_benchmark_gets_all_endpoints_and_provides_the_rate(compare, tmp_path):
    tool = fake_benchmark(tmp_path)
    assert cells_of(compare('etcd-benchmark-put', '--benchmark', tool).stdout)[0][2] == '300 / 300'
    arguments = (tmp_path / 'arguments').read_text()
    assert arguments.count('127.0.0.1:') == 3
    assert arguments.endswith('--conns=100 --clients=1000 --precise put --val-size 256 --sequential-keys --total 600\n')


def test_failed_requests_are_listed_below_the_figures(compare, tmp_path):
    tool = fake_benchmark(tmp_path, 'Error distribution:\n[7]\trequest timed out\n')
    lines = cells_of(compare('etcd-benchmark-get', '--benchmark', tool, code=1).stdout)
    assert lines[0][2] == '300 / 300' and lines[-1][1:3] == ['failed requests', '7 / 7']


def test_headline_includes_the_round_that_compacts():
    script = runpy.run_path(str(ROOT / 'scripts/compare-with-etcd'))
    rounds = [{'operations': 1000, 'seconds': 10}, {'operations': 1000, 'seconds': 10},
              {'operations': 500, 'seconds': 25, 'watch_lag_s': 5, 'compactions': 1}]
    assert script['summary'](script['RATE'], script['ROWS']['kubernetes'], rounds) == pytest.approx(2500 / 50)


@pytest.fixture
def plot(compare, programs, tmp_path):
    """Plots real measurements in which both stores achieve 100 requests a second, however busy the machine is."""
    require('gnuplot')
    bench = tmp_path / 'lockstep-bench'
    bench.write_text(f'#!/bin/sh\n"{programs}/lockstep-bench" "$@" |\n'
                     'sed -E \'s/"ops_per_s": ?[0-9.]+/"ops_per_s":100/\'\n')
    bench.chmod(0o755)
    return lambda *rates, **options: compare(
        'plot', '--programs', tmp_path, '--svg', tmp_path / 'plot.svg', '--rates', *rates, **options)


def test_plot_is_an_svg_of_both_stores(plot, tmp_path):
    assert 'no valid points' not in plot(100, 200).stderr
    text = ''.join(ElementTree.parse(tmp_path / 'plot.svg').getroot().itertext())
    assert 'Lockstep p50' in text and 'etcd p50' in text


def test_earlier_plot_is_kept_if_no_load_is_sustained(plot, tmp_path):
    (tmp_path / 'plot.svg').write_text('earlier')
    assert 'try lower --rates' in plot(200, code=1).stderr
    assert (tmp_path / 'plot.svg').read_text() == 'earlier'


def test_failed_row_does_not_stop_the_next(compare):
    result = compare('get-256B', 'keep-alive', '--etcd=/bin/false', code=1)
    assert result.stdout.count('| failed |') == 2 and '/bin/false has exited' in result.stderr


def test_unknown_row_is_rejected(compare):
    assert 'is not one of kubernetes' in compare('puts', code=2).stderr
