"""Reverse proxies in front of secure nodes, for run_session.py --proxy.

A proxy has a port for each node. It prefers that node, and uses the others while that one is down. Where it
terminates TLS, it requires a client certificate, verifies the nodes, and presents the certificate of guest.
"""

import os
import shutil
import socket

from harness import Background, Cluster, wait

NAMES = ('nginx', 'haproxy', 'haproxy-tcp')

# The port of the proxy, and the nodes behind it: the preferred one first.
Routes = dict[int, list[str]]


def nginx(routes: Routes) -> str:
    """gRPC goes to the nodes as HTTP/2, and JSON as HTTP/1.1."""
    text = 'daemon off; master_process off; pid nginx.pid; events {}\nhttp {\naccess_log off;\n'
    for kind in ('client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'):
        text += f'{kind}_temp_path {kind};\n'
    for kind in ('grpc', 'proxy'):
        text += f'''
            {kind}_ssl_certificate guest.pem; {kind}_ssl_certificate_key guest.key;
            {kind}_ssl_verify on; {kind}_ssl_trusted_certificate members.pem; {kind}_ssl_name localhost;
            {kind}_read_timeout 1h;'''
    for port, (first, *others) in routes.items():
        backups = ' '.join(f'server {address} backup;' for address in others)
        text += f'''
            upstream nodes{port} {{ server {first} max_fails=0; {backups} keepalive 8; }}
            server {{
                listen 127.0.0.1:{port} ssl http2;
                ssl_certificate node.pem; ssl_certificate_key node.key;
                ssl_verify_client on; ssl_client_certificate clients.pem;
                client_body_timeout 1h; client_max_body_size 0;
                location / {{ grpc_pass grpcs://nodes{port}; }}
                location /v3/ {{
                    proxy_pass https://nodes{port};
                    proxy_http_version 1.1; proxy_set_header Connection ""; proxy_buffering off;
                }}
            }}'''
    return text + '\n}\n'


def haproxy(routes: Routes, terminates_tls: bool) -> str:
    """Uses HTTP/2 on both sides, or passes TCP through. Health checks request /readyz."""
    text = f'''
        global
            maxconn 500
        defaults
            mode {'http' if terminates_tls else 'tcp'}
            timeout connect 5s
            timeout client 1h
            timeout server 1h
            timeout check 5s
            option redispatch 1
            option httpchk GET /readyz
'''
    front = 'ssl crt node-and-key.pem ca-file clients.pem verify required alpn h2,http/1.1' if terminates_tls else ''
    back = 'ssl alpn h2 check-alpn http/1.1' if terminates_tls else 'check-ssl'
    for port, addresses in routes.items():
        text += f'listen nodes{port}\n  bind 127.0.0.1:{port} {front}\n'
        for index, address in enumerate(addresses):
            text += (f'  server node{index} {address} {back} crt guest-and-key.pem ca-file members.pem '
                     f'check {"backup" if index else ""}\n')
    return text


def accepts(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(('127.0.0.1', port)) == 0


def start(name: str, cluster: Cluster) -> Background:
    """Runs the proxy on the members' spare ports until the cluster closes."""
    routes = {member.spare_port: cluster.endpoints(member).split(',') for member in cluster}
    files = cluster.certificates
    if name == 'nginx':
        files.write('proxy.conf', nginx(routes).encode())
        program, arguments = 'nginx', ['-e', 'stderr', '-p', str(cluster.directory), '-c', 'proxy.conf']
    else:
        for owner in ('node', 'guest'):
            files.write(f'{owner}-and-key.pem', files.read(f'{owner}.pem') + files.read(f'{owner}.key'))
        files.write('proxy.conf', haproxy(routes, terminates_tls=name == 'haproxy').encode())
        program, arguments = 'haproxy', ['-db', '-f', 'proxy.conf']
    path = shutil.which(program, path=os.environ['PATH'] + ':/usr/sbin')
    assert path, f'there is no {program}'
    proxy = cluster.cleanup.enter_context(Background(path, *arguments, cwd=cluster.directory))

    def is_listening() -> bool:
        assert proxy.process.poll() is None, f'{program} has exited: {proxy.err}'
        return all(accepts(port) for port in routes)
    wait(f'the ports of {program}', is_listening)
    return proxy
