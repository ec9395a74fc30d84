"""HTTP requests to any kind of etcd client URL: http, https, unix and unixs."""

import contextlib
import http.client
import json
import socket
from urllib.parse import urlsplit


def request_url(member, url, path, request=None):
    """Posts `request` as JSON, or sends a GET without it. Returns the status (0 if the connection fails) and body."""
    parts = urlsplit(url)
    is_unix = parts.scheme.startswith('unix')
    with contextlib.closing(http.client.HTTPConnection(parts.netloc)) as connection:
        try:
            connection.sock = socket.socket(socket.AF_UNIX if is_unix else socket.AF_INET)
            connection.sock.settimeout(20)
            connection.sock.connect(str(member.directory / parts.netloc) if is_unix else (parts.hostname, parts.port))
            if parts.scheme in ('https', 'unixs'):
                connection.sock = member.tls.wrap_socket(connection.sock, server_hostname=parts.hostname)
            method, body = ('GET', None) if request is None else ('POST', json.dumps(request))
            connection.request(method, path, body)
            response = connection.getresponse()
            return response.status, response.read().decode()
        except (OSError, http.client.HTTPException) as error:
            return 0, str(error)


def call_url(member, url, path, request):
    """Posts JSON to /v3/PATH once, and returns the response, which must be successful."""
    status, body = request_url(member, url, f'/v3/{path}', request)
    assert status == 200, f'{url}: {path}: {status} {body}'
    return json.loads(body)


def wait_url(member, url, path, request=None):
    member.wait(f'success of {url}{path}', lambda: request_url(member, url, path, request)[0] == 200)
