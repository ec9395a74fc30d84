"""Calls a server of etcd's API over gRPC and HTTP."""

import glob
import http.client
import importlib
import json
import os
import queue
import subprocess
import sys
import threading
from typing import Any, Callable

import grpc  # type: ignore[import]
from google.protobuf import descriptor_pool  # type: ignore[import]

from notation import Data

# Seconds that a call may take.
CALL_TIMEOUT = 10
# Seconds to wait for the next message of a stream.
STREAM_TIMEOUT = 5
# Seconds to wait before concluding that no message will arrive.
SILENCE_SECONDS = 0.3


class Method:
    def __init__(self, descriptor: Any, streams: tuple[bool, bool], modules: list[Any]) -> None:
        self.service = descriptor.containing_service.full_name
        self.path = f'/{self.service}/{descriptor.name}'
        self.streams_in, self.streams_out = streams
        self.request, self.response = (
            next(getattr(module, message.name) for module in modules
                 if module.DESCRIPTOR.package == message.file.package and hasattr(module, message.name))
            for message in (descriptor.input_type, descriptor.output_type))

    def call(self, channel: grpc.Channel) -> Any:
        kind = ('stream' if self.streams_in else 'unary') + '_' + ('stream' if self.streams_out else 'unary')
        return getattr(channel, kind)(self.path, self.request.SerializeToString, self.response.FromString)


def methods(root: str, directory: str) -> dict[str, Method]:
    """Returns all methods by name. protoc writes its modules into the directory."""
    files = [os.path.relpath(path, root) for path in glob.glob(os.path.join(root, 'net/proto/etcd/*.proto'))]
    files.append('net/proto/health.proto')
    subprocess.run(['protoc', f'--proto_path={root}', f'--python_out={directory}', *files], check=True)
    sys.path.insert(0, directory)
    modules = [importlib.import_module(file[:-len('.proto')].replace('/', '.') + '_pb2') for file in files]
    found = {}
    for module in modules:
        # This version of protobuf exposes the streaming flags only in the FileDescriptorProto.
        file = importlib.import_module('google.protobuf.descriptor_pb2').FileDescriptorProto()
        module.DESCRIPTOR.CopyToProto(file)
        for service in file.service:
            known = descriptor_pool.Default().FindServiceByName(f'{file.package}.{service.name}')
            for method in service.method:
                name = 'Health' + method.name if file.package == 'grpc.health.v1' else method.name
                found[name] = Method(known.methods_by_name[method.name],
                                     (method.client_streaming, method.server_streaming), modules)
    return found


class Stream:
    """A streaming call. A thread queues its messages as they arrive."""

    def __init__(self, start: Callable[..., Any], first: Any, streams_in: bool, metadata: Any) -> None:
        self.requests: queue.Queue[Any] = queue.Queue()
        self.messages: queue.Queue[Any] = queue.Queue()
        self.peeked: list[Any] = []
        self.call = start(iter(self.requests.get, None) if streams_in else first, metadata=metadata)
        threading.Thread(target=self.read, daemon=True).start()

    def read(self) -> None:
        try:
            for message in self.call:
                self.messages.put(message)
            self.messages.put(None)
        except grpc.RpcError as error:
            self.messages.put(error)

    def cancel(self) -> None:
        self.call.cancel()
        self.requests.put(None)

    def next(self, seconds: float = STREAM_TIMEOUT) -> Any:
        """Returns a message, the error that ended the stream, None at its end, or TimeoutError()."""
        if self.peeked:
            return self.peeked.pop()
        try:
            return self.messages.get(timeout=seconds)
        except queue.Empty:
            return TimeoutError()

    def peek(self) -> Any:
        """Returns the result of next() without consuming it."""
        self.peeked.append(self.next())
        return self.peeked[0]


class Server:
    def __init__(self, address: str) -> None:
        self.address = address
        options = {'grpc.enable_http_proxy': 0, 'grpc.max_receive_message_length': -1,
                   'grpc.max_send_message_length': -1, 'grpc.use_local_subchannel_pool': 1}
        self.channel = grpc.insecure_channel(address, list(options.items()))

    def http(self, method: str, path: str, body: str | None, headers: Data,
             lines: int) -> tuple[int, str, Data]:
        """Returns the status, body and headers. A nonzero `lines` limits the lines read, for endless responses."""
        connection = http.client.HTTPConnection(self.address, timeout=CALL_TIMEOUT)
        try:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            text = b''.join(response.readline() for _ in range(lines)) if lines else response.read()
            found = {name.lower(): value for name, value in response.getheaders()}
            return response.status, text.decode(errors='replace'), found
        finally:
            connection.close()


def as_json(value: Any) -> str:
    return json.dumps(value, separators=(',', ':'))
