"""Calls etcd's API and lockstep.v1 over gRPC, by method name. Importing this module runs protoc."""

import importlib
import sys
import tempfile
from typing import Any

import grpc  # type: ignore[import]

from .process import ROOT, run


def generate_modules():
    files = [path.relative_to(ROOT) for pattern in ('*', 'etcd/*') for path in ROOT.glob(f'net/proto/{pattern}.proto')]
    with tempfile.TemporaryDirectory() as directory:
        run('protoc', f'--python_out={directory}', *files, cwd=ROOT)
        sys.path.insert(0, directory)
        try:
            return {name: importlib.import_module(f'net.proto.{name}_pb2')
                    for name in ('kv', 'cluster', 'peer', 'forming', 'health',
                                 'reflection_v1', 'reflection_v1alpha', 'etcd.rpc', 'etcd.lock', 'etcd.election')}
        finally:
            sys.path.remove(directory)


MODULES = generate_modules()
ETCD, V1 = MODULES['etcd.rpc'], MODULES['kv']
ALL_KEYS: dict[str, Any] = {'key': b'\0', 'range_end': b'\0'}
TIMEOUT_S = 120


def open_channel(*addresses, credentials=None, options=None):
    """Returns a channel that shares no connection with other channels, and accepts responses of any size."""
    settings = list({'grpc.enable_http_proxy': 0, 'grpc.use_local_subchannel_pool': 1,
                     'grpc.initial_reconnect_backoff_ms': 100, 'grpc.max_receive_message_length': -1,
                     **(options or {})}.items())
    target = 'ipv4:' + ','.join(addresses)
    if credentials:
        return grpc.secure_channel(target, credentials, settings)
    return grpc.insecure_channel(target, settings)


class Client:
    """A connection to one member, closed by `with` or with its cluster. A failed call raises grpc.RpcError.

    By default the constructor waits until the member has a leader and serves leases. `api` is one of MODULES.
    `addresses` replace the member's address, for a proxy or for failover.
    """

    def __init__(self, member, wait=True, addresses=None, **channel_options):
        self.channel = open_channel(*(addresses or [member.client]), **channel_options)
        member.cluster.cleanup.enter_context(self)
        if wait:
            # Unless a call waits for the connection, gRPC reconnects only every five seconds.
            self.channel.unary_unary('/grpc.health.v1.Health/Check')(b'', timeout=TIMEOUT_S, wait_for_ready=True)
            member.wait('the lease service', lambda: 'lease not found' in self.error('LeaseRevoke', ID=404))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.channel.close()

    def method(self, name, api=ETCD, kind='unary_unary'):
        """Returns gRPC's callable, for futures, metadata and streams. A request is a message or a dict of fields."""
        method = next(service.methods_by_name[name] for service in api.DESCRIPTOR.services_by_name.values()
                      if name in service.methods_by_name)
        request_type, response_type = (getattr(api, each.name) for each in (method.input_type, method.output_type))

        def serialize(request):
            return (request_type(**request) if isinstance(request, dict) else request).SerializeToString()
        path = f'/{method.containing_service.full_name}/{name}'
        return getattr(self.channel, kind)(path, serialize, response_type.FromString)

    def __call__(self, name, api=ETCD, /, **fields):
        return self.method(name, api)(fields, timeout=TIMEOUT_S)

    def error(self, name, api=ETCD, /, **fields):
        """Returns the error message of a call, or '' if it succeeds."""
        try:
            self(name, api, **fields)
        except grpc.RpcError as error:
            if error.details() == 'Exception serializing request!':  # a mistake in the test
                raise
            return error.details() or error.code().name
        return ''

    def watch(self, created=False, **fields):
        """Creates a watch. Returns the creation response if `created` is true, or else the response after it."""
        responses = self.method('Watch', kind='stream_stream')(iter([{'create_request': fields}]), timeout=30)
        return next(response for response in responses if response.created == created)


def put_op(key, value=b'', **fields):
    """Returns a put operation for a transaction."""
    return {'request_put': {'key': key, 'value': value, **fields}}
