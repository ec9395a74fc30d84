"""Plain HTTP on the client port, as browsers, monitors, curl and nghttp use it."""

import re
import socket
import time

import pytest

from harness import run


@pytest.fixture(scope='module')
def member(new_module_cluster):
    cluster = new_module_cluster().start()
    cluster.put('key', 'value')
    return cluster[1]


def exchange(member, request, half_close=False):
    """Sends raw bytes, and reads until the member closes the connection. Returns the bytes and the elapsed seconds."""
    began = time.monotonic()
    with member.socket() as connection, connection.makefile('rb') as stream:
        connection.sendall(request)
        if half_close:
            connection.shutdown(socket.SHUT_WR)
        return stream.read(), time.monotonic() - began


def test_connection_is_kept_alive(member):
    connection = member.connect()
    connection.connect()
    first_socket = connection.sock
    for path, status in (('/version', 200), ('/metrics', 200), ('/none', 404), ('/livez?verbose', 200)):
        connection.request('GET', path)
        response = connection.getresponse()
        assert (response.status, len(response.read())) == (status, int(response.headers['content-length'])), path
    connection.request('HEAD', '/version')
    response = connection.getresponse()
    assert response.status == 200 and int(response.headers['content-length']) > 0 and response.read() == b''
    connection.request('POST', '/version', iter([b'some', b'body']))  # chunked
    response = connection.getresponse()
    assert (response.status, response.headers['allow']) == (405, 'GET, HEAD, OPTIONS')
    response.read()
    assert connection.sock is first_socket
    connection.close()


@pytest.mark.parametrize('half_close', [False, True])
def test_requests_may_be_pipelined(member, half_close):
    requests = b''.join(b'GET %s HTTP/1.1\r\nHost: node\r\n\r\n' % path for path in (b'/version', b'/none', b'/livez'))
    responses, _ = exchange(member, requests * 20, half_close)
    assert re.findall(rb'HTTP/1.1 (\d+)', responses) == [b'200', b'404', b'200'] * 20


def test_http_1_0_connection_is_closed_after_the_response(member):
    response, seconds = exchange(member, b'GET /version HTTP/1.0\r\n\r\n')
    assert response.startswith(b'HTTP/1.') and b' 200 ' in response and seconds < 3
    response, _ = exchange(member, b'GET /metrics HTTP/1.0\r\n\r\n', half_close=True)
    assert response.endswith(b'\n') and b'lockstep_' in response


def test_malformed_request_is_refused(member):
    response, seconds = exchange(member, b'GET /version HTTP/1.1\r\nHost: node\r\nlong: %s\r\n\r\n' % (b'x' * 10**6))
    assert re.match(rb'HTTP/1.1 4(31|13|00) ', response) and seconds < 8
    response, _ = exchange(member, b'no request at all\r\n\r\n')
    assert response == b'' or b' 400 ' in response


def test_curl_works_with_every_http_version(member):
    def curl(path, *options):
        return run('curl', '--silent', '--show-error', '--noproxy', '*', *options, member.client_url + path).stdout
    for option, version in (('--http1.0', '1.1'), ('--http1.1', '1.1'), ('--http2', '1.1'),
                            ('--http2-prior-knowledge', '2')):
        output = curl('/version', option, '--write-out', ' %{http_version} %{http_code}')
        assert 'lockstep' in output and output.endswith(f' {version} 200'), option
        assert ' 200' in curl('/version', option, '--head').splitlines()[0], option
    for _ in range(30):  # the timing and the segmentation of the request vary
        assert curl('/lockstep.v1.Kv/Get', '--http2-prior-knowledge', '-w', '%{http_code}', '--data', 'x') == '415'


def test_nghttp_multiplexes_requests(member):
    output = run('nghttp', '--stat', '--no-dep', '--multiply=100', f'{member.client_url}/version').stdout
    assert len(re.findall(r' 200 +\d+ /version', output)) == 100
