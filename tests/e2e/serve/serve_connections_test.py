"""Faults of connections and of client processes. serve_like_etcd_test.py compares them with etcd."""

import http.client
import json
import os
import re
import select
import sys
from pathlib import Path

import pytest

from harness import b64, run, wait

pytest_plugins = ['serve_fixtures']


def connect(member):
    """Returns a connection that the member has accepted."""
    connection = http.client.HTTPConnection('127.0.0.1', member.client_port, timeout=60)
    assert 'header' in response(send_put(connection, 'opened'))
    return connection


def send_put(connection, key):
    connection.request('POST', '/v3/kv/put', json.dumps({'key': b64(key)}))
    return connection


def response(connection):
    return json.load(connection.getresponse())


def is_silent(connection):
    return not select.select([connection.sock], [], [], 0.3)[0]


def test_silence_affects_only_the_connection_of_the_request(serve):
    cluster = serve('--fault', 'silence-connection for=forever key=held')
    silent, other = connect(cluster[1]), connect(cluster[1])
    send_put(silent, 'held')
    cluster[1].wait_log('fault: silence-connection')
    assert 'header' in response(send_put(other, 'k')) and is_silent(silent)
    assert 'held' not in cluster[2].contents()
    cluster.control('heal')
    assert 'header' in response(silent) and 'held' in cluster[2].contents()


def test_cut_off_delays_old_and_new_connections(serve):
    cluster = serve()
    old = connect(cluster[1])
    cluster.inject('cut-off for=forever')
    connections = [send_put(old, 'a'), cluster[2].send('kv/put', {'key': b64('b')})]
    assert all(map(is_silent, connections))
    cluster.control('heal')
    assert all('header' in response(each) for each in connections)


def test_half_open_connection_loses_its_requests_and_is_reset_later(serve):
    cluster = serve()
    old = connect(cluster[1])
    cluster.inject('half-open for=forever')
    assert is_silent(send_put(old, 'lost')) and list(cluster[1].contents()) == ['opened']
    cluster.control('heal')
    with pytest.raises(ConnectionResetError, match='reset by peer'):
        old.sock.recv(1)
    assert list(cluster[1].contents()) == ['opened']


def test_reset(serve):
    cluster = serve()
    connections = [connect(member) for member in cluster]
    cluster.inject('reset-connections')
    for connection in connections:
        with pytest.raises(ConnectionResetError, match='reset by peer'):
            connection.sock.recv(1)


def test_only_the_client_process_is_paused(serve):
    client = ('import os, urllib.request; print("client", os.getpid(), flush=True); '
              'url = "http://" + os.environ["LOCKSTEP_ENDPOINTS"].split(",")[0] + "/v3/kv/put"; '
              'urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, b"{\\"key\\": \\"aw==\\"}"); '
              'print("resumed")')
    cluster = serve('--fault', 'pause-client for=forever', '--', 'sh', '-c',
                    'env | grep ^LOCKSTEP_; echo shell $$; "$0" -c "$1"; sleep 600', sys.executable, client)

    def state(name):
        pid = re.findall(rf'{name} (\d+)', cluster[1].log())[0]
        return Path(f'/proc/{pid}/stat').read_text().rpartition(') ')[2][0]
    cluster[1].wait_log('fault: pause-client')
    wait('the pause', lambda: state('client') == 'T')
    assert state('shell') != 'T'
    cluster.control('heal')
    cluster[1].wait_log('resumed')
    cluster.finish(143)


def test_process_outside_the_command_is_not_paused(serve):
    cluster = serve('--fault', 'pause-client for=0.1', '--', 'sh', '-c', 'env | grep ^LOCKSTEP_; exec sleep 600')
    cluster[1].put('k')
    assert 'pause-client has no effect' in cluster.finish(143)


def test_large_values_and_many_connections_pass_and_replay(serve, tmp_path):
    cluster = serve('--record', tmp_path / 'plan')
    value = os.urandom(500_000).hex()
    cluster[1].put('large', value)
    connections = [connect(cluster[1]) for _ in range(200)]
    for fault in 'half-open for=0.01', 'cut-off for=0.01', 'reset-connections':
        cluster.inject(fault)
    assert cluster[1].contents()['large'] == value
    (trace_hash, replay), = re.findall(r'trace hash (\w+); to replay: (.*)', cluster.finish())
    assert f'trace hash  {trace_hash}' in run('sh', '-c', replay).stdout
    assert len(set(re.findall(r' connection=(\d+)', (tmp_path / 'plan').read_text()))) == len(connections) + 2
