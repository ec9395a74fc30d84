"""A real Prometheus with alert rules whose times are scaled down."""

import functools
import http.client
import json
import re
import subprocess
import tempfile
import urllib.parse
from pathlib import Path

import yaml  # type: ignore[import]
from nodes import free_ports

ROOT = Path(__file__).resolve().parents[2]
ALERTS = ROOT / 'server/packaging/monitoring/alerts.yml'
DASHBOARD = ALERTS.with_name('dashboard.json')

SPEED_UP = 30
INTERVAL = '2s'  # of scrapes and evaluations: a minute, scaled
FOR_SECONDS_MAX = 2  # on a busy machine scrapes time out, and each that does restarts `for`
UNITS = {'s': 1, 'm': 60, 'h': 3600, 'd': 86400}


@functools.cache
def alert_rules():
    """The packaged rules. LockstepQuorumLost has the key quorum-lost."""
    return {'-'.join(re.findall('[A-Z][a-z]+', rule['alert'])[1:]).lower(): rule
            for rule in yaml.safe_load(ALERTS.read_text())['groups'][0]['rules']}


def scaled_seconds(duration):
    return int(duration[:-1]) * UNITS[duration[-1]] // SPEED_UP


def scaled(rule):
    """Divides ranges, offsets, `for` and the horizon of predict_linear() by SPEED_UP. Thresholds stay."""
    expression = re.sub(r'\b\d+[smhd]\b', lambda match: f'{scaled_seconds(match[0])}s', rule['expr'])
    expression = re.sub(r'(predict_linear\(.*?\],[^)]*)\)', rf'\1 / {SPEED_UP})', expression)
    return {**rule, 'expr': expression, 'for': f'{min(scaled_seconds(rule.get("for", "0s")), FOR_SECONDS_MAX)}s'}


class Prometheus:
    def __init__(self, rules):
        self.rules = rules
        self.directory = tempfile.TemporaryDirectory(prefix='lockstep-test-')
        self.port, = free_ports(1)
        Path(self.directory.name, 'targets').mkdir()
        Path(self.directory.name, 'rules.yml').write_text(
            yaml.safe_dump({'groups': [{'name': 'all', 'rules': [scaled(rule) for rule in rules]}]}))
        Path(self.directory.name, 'prometheus.yml').write_text(yaml.safe_dump({
            'global': {'scrape_interval': INTERVAL, 'evaluation_interval': INTERVAL},
            'rule_files': ['rules.yml'],
            'scrape_configs': [{'job_name': 'all',
                                'file_sd_configs': [{'files': ['targets/*.json'], 'refresh_interval': '5s'}]}]}))
        self.process = subprocess.Popen(
            ['prometheus', '--config.file=prometheus.yml', '--storage.tsdb.path=data', '--log.level=error',
             f'--web.listen-address=127.0.0.1:{self.port}'], cwd=self.directory.name, stdin=subprocess.DEVNULL)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait(30)
        self.directory.cleanup()

    def scrape(self, job, addresses):
        """Replaces the targets of a job, as service discovery does."""
        new = Path(self.directory.name, job)
        new.write_text(json.dumps([{'targets': addresses, 'labels': {'job': job}}]))
        new.rename(new.parent / 'targets' / f'{job}.json')

    def query(self, expression):
        """The samples of an instant query; none while the server starts."""
        assert self.process.poll() is None, 'Prometheus has exited'
        connection = http.client.HTTPConnection('127.0.0.1', self.port, timeout=60)
        try:
            connection.request('GET', '/api/v1/query?' + urllib.parse.urlencode({'query': expression}))
            response = connection.getresponse()
            body = response.read()
        except ConnectionRefusedError:
            return []
        finally:
            connection.close()
        if response.status == 503:
            return []
        assert response.status == 200, (expression, body)
        return json.loads(body)['data']['result']

    def alerts(self, job, state='pending|firing'):
        """The name and severity of each."""
        return {(sample['metric']['alertname'], sample['metric']['severity'])
                for sample in self.query(f'ALERTS{{job="{job}",alertstate=~"{state}"}}')}
