"""The client's side of a WebSocket (RFC 6455), for tests."""

import json
import socket
import struct
from typing import Any

from .member import Member

CONTINUATION, TEXT, BINARY, CLOSE, PING, PONG = 0, 1, 2, 8, 9, 10
HANDSHAKE = ('Upgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n'
             'Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==')


def websocket_frame(payload: bytes, opcode: int = TEXT, is_last: bool = True) -> bytes:
    """Encodes a frame of less than 64 KiB, with a mask of zeros."""
    length = bytes([0x80 | len(payload)]) if len(payload) < 126 else struct.pack('>BH', 0x80 | 126, len(payload))
    return bytes([(0x80 if is_last else 0) | opcode]) + length + bytes(4) + payload


class WebSocket:
    def __init__(self, member: Member, path: str, *headers: str) -> None:
        """The request's Host is node.test."""
        with socket.create_connection(('127.0.0.1', member.client_port), 20) as connection:
            self.stream = connection.makefile('rwb')
        self.write('\r\n'.join([f'GET {path} HTTP/1.1', 'Host: node.test', HANDSHAKE, *headers, '\r\n']).encode())
        self.headers = b''.join(iter(self.stream.readline, b'\r\n')).decode()

    def write(self, data: bytes) -> None:
        self.stream.write(data)
        self.stream.flush()

    def send(self, message: object, opcode: int = TEXT) -> None:
        self.write(websocket_frame(json.dumps(message).encode(), opcode))

    def receive(self) -> Any:
        """Returns the JSON of a text message, or the opcode of another frame."""
        first, length = self.stream.read(2)
        if length >= 126:
            (length,) = struct.unpack('>H' if length == 126 else '>Q', self.stream.read(2 if length == 126 else 8))
        payload = self.stream.read(length)
        return json.loads(payload) if first == 0x80 | TEXT else first & 15
