"""A real Prometheus with the packaged alert rules."""

import functools
import http.client
import json
import subprocess
import tempfile
import urllib.parse
from pathlib import Path

import yaml  # type: ignore[import]
from nodes import free_ports

ROOT = Path(__file__).resolve().parents[2]
ALERTS = ROOT / 'server/packaging/monitoring/alerts.yml'
DASHBOARD = ALERTS.with_name('dashboard.json')


@functools.cache
def alert_rules():
    """By the name of their finding."""
    return {rule['labels']['finding']: rule for rule in yaml.safe_load(ALERTS.read_text())['groups'][0]['rules']}


class Prometheus:
    """Scrapes `targets`, a list of addresses for each job, every second."""

    def __init__(self, targets):
        self.directory = tempfile.TemporaryDirectory(prefix='lockstep-test-')
        self.port, = free_ports(1)
        Path(self.directory.name, 'prometheus.yml').write_text(yaml.safe_dump({
            'global': {'scrape_interval': '1s', 'evaluation_interval': '1s'},
            'rule_files': [str(ALERTS)],
            'scrape_configs': [{'job_name': job, 'static_configs': [{'targets': addresses}]}
                               for job, addresses in targets.items()]}))
        self.process = subprocess.Popen(
            ['prometheus', '--config.file=prometheus.yml', '--storage.tsdb.path=data', '--log.level=error',
             f'--web.listen-address=127.0.0.1:{self.port}'], cwd=self.directory.name, stdin=subprocess.DEVNULL)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait(30)
        self.directory.cleanup()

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

    def holds(self, finding, job):
        """Whether the expression of that alert holds now, with seconds in place of its offset of a minute."""
        expression = alert_rules()[finding]['expr'].replace('offset 1m', 'offset 3s')
        return any(sample['metric']['job'] == job for sample in self.query(expression))
