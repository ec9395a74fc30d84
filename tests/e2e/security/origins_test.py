"""Web pages of other origins cannot use a member, on any port. Other clients may name any host."""

import pytest

from harness import ETCD_MODE, NATIVE, b64, run
from harness.websocket import WebSocket
from optional_tools import require

BROWSER = {'User-Agent': 'Mozilla/5.0'}
DELETE_ALL = f'{{"key": "{b64(chr(0))}", "range_end": "{b64(chr(0))}"}}'


def status(member, headers):
    return member.request('POST', '/v3/kv/range', '{"key": "aw=="}', headers).status


@pytest.mark.parametrize('mode', [NATIVE, ETCD_MODE])
def test_foreign_page_is_refused_before_its_request_executes(new_cluster, mode):
    require('curl')
    member = new_cluster(1, mode)[1]
    metrics = f'127.0.0.1:{member.spare_port}'
    flag = f'--listen-metrics={metrics}' if mode == NATIVE else f'--listen-metrics-urls=http://{metrics}'
    member.start(flag).put('k')
    for origin in 'http://127.0.0.1:1', 'https://other.test', 'null':
        headers = {'Origin': origin, 'Content-Type': 'text/plain'}
        code, text, returned = member.request('POST', '/v3/kv/deleterange', DELETE_ALL, headers)
        assert code == 403 and origin in text and 'setting cors' in text
        assert 'Access-Control-Allow-Origin' not in returned
        assert member.request('OPTIONS', '/v3/kv/deleterange', headers=headers).status == 403
        assert ' 403 ' in WebSocket(member, '/v3/kv/deleterange', f'Origin: {origin}').headers
    for port in member.client_port, member.peer_port, member.spare_port:
        assert member.request('GET', '/version', headers={'Origin': 'http://other.test'}, port=port).status == 403
        assert member.request('GET', '/version', headers={'Host': 'other.test', **BROWSER}, port=port).status == 421
        assert member.request('GET', '/version', headers=BROWSER, port=port).status == 200
    curl = ('curl', '-s', '--noproxy', '*', '--http2-prior-knowledge', '-w', '%{http_code}', '-d', DELETE_ALL)
    output = run(*curl, '-H', 'Origin: http://other.test', f'{member.client_url}/v3/kv/deleterange').stdout
    assert output.endswith('setting cors\n403')
    assert run(*curl, '-H', f'Origin: {member.client_url}', f'{member.client_url}/v3/kv/range').stdout.endswith('200')
    assert len(member.kvs()) == 1


def test_own_page_needs_a_name_that_cannot_be_rebound(etcd_member):
    member = etcd_member.start('--advertise-client-urls=http://127.0.0.1:1,http://node.test:1')
    member.put('k')
    for host in 'localhost:8080', '10.0.0.1:2379', '[::1]:2379', 'etcd:2379', 'a.localhost', 'node.test:2379':
        assert status(member, {'Host': host, 'Origin': f'http://{host}', **BROWSER}) == 200, host
    for host in 'other.test:2379', 'localhost.other.test', '127.0.0.1.other.test:1', 'node.test.other.test':
        assert status(member, {'Host': host, 'Origin': f'http://{host}'}) == 403, host
        assert status(member, {'Host': host}) == 200, 'a program behind a proxy or a tunnel'
    # Behind a proxy that terminates TLS, and may replace the host.
    assert status(member, {'Host': 'proxy.test', 'Origin': 'https://proxy.test'}) == 200
    assert status(member, {'Origin': 'https://proxy.test', 'Sec-Fetch-Site': 'same-origin'}) == 200
    assert status(member, {'Origin': 'https://proxy.test', 'Sec-Fetch-Site': 'same-site'}) == 403


def test_cors_admits_an_origin(member):
    member.start('--cors=https://app.test', '--cors=http://node.test:7201').put('k')
    assert status(member, {'Origin': 'https://app.test'}) == 200
    assert status(member, {'Origin': 'http://app.test'}) == 403
    assert member.request('GET', '/', headers={'Host': 'node.test:7201', **BROWSER}).status == 200
