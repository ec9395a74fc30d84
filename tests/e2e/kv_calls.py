"""Calls of etcd's API and of lockstep.v1 by method name, for tests in Python."""

import os
import tempfile
from collections.abc import Iterator
from typing import Any

import grpc  # type: ignore[import]

from grpc_clients_test import generate
from nodes import Nodes

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
with tempfile.TemporaryDirectory() as generated:
    MODULES = generate(ROOT, generated)
ETCD, V1 = MODULES['etcd.rpc'], MODULES['kv']
ALL_KEYS: dict[str, Any] = {'key': b'\0', 'range_end': b'\0'}
TIMEOUT_S = 120


class Calls:
    """A connection to one node, once that node has a leader and leases. A call that fails fails the test."""

    def __init__(self, nodes: Nodes, node: int = 1) -> None:
        self.channel = grpc.insecure_channel('ipv4:' + nodes.client[node], [
            ('grpc.enable_http_proxy', 0), ('grpc.use_local_subchannel_pool', 1),
            ('grpc.initial_reconnect_backoff_ms', 100), ('grpc.max_receive_message_length', -1)])
        # Unless a call waits for the connection, gRPC reconnects only every five seconds.
        self.channel.unary_unary('/grpc.health.v1.Health/Check')(b'', timeout=TIMEOUT_S, wait_for_ready=True)
        nodes.wait(f'node {node} serves', lambda: 'lease not found' in self.error('LeaseRevoke', ID=404))

    def __call__(self, name: str, api: Any = ETCD, **fields: Any) -> Any:
        method = next(service.methods_by_name[name] for service in api.DESCRIPTOR.services_by_name.values()
                      if name in service.methods_by_name)
        request = getattr(api, method.input_type.name)(**fields)
        response = self.raw(f'/{method.containing_service.full_name}/{name}', request.SerializeToString())
        return getattr(api, method.output_type.name).FromString(response)

    def raw(self, path: str, request: bytes) -> bytes:
        try:
            return self.channel.unary_unary(path)(request, timeout=TIMEOUT_S)
        except grpc.RpcError as error:
            raise AssertionError(f'{path}: {error.details()}') from None

    def error(self, name: str, api: Any = ETCD, **fields: Any) -> str:
        """Why the call fails; empty if it succeeds."""
        try:
            self(name, api, **fields)
        except AssertionError as error:
            return str(error)
        return ''

    def watch(self, created: bool = False, **fields: Any) -> Any:
        """The first response of a watch after its creation, or that of the creation."""
        call = self.channel.stream_stream('/etcdserverpb.Watch/Watch', ETCD.WatchRequest.SerializeToString,
                                          ETCD.WatchResponse.FromString)
        responses: Iterator[Any] = call(iter([ETCD.WatchRequest(create_request=fields)]), timeout=30)
        try:
            return next(response for response in responses if response.created == created)
        except grpc.RpcError as error:
            raise AssertionError(f'watch {fields}: {error.details()}') from None


def put(key: bytes, value: bytes = b'', **more: Any) -> dict[str, Any]:
    """An operation of a transaction."""
    return {'request_put': {'key': key, 'value': value, **more}}
