"""A gRPC client on raw HTTP/2. Unlike a library, it can stop in mid-message, and it discards what it reads."""

import asyncio
import struct
from typing import Any, Callable
from urllib.parse import unquote

import grpc  # type: ignore[import]
import hpack  # type: ignore[import]
from harness import http2

OK, TIMEOUT, DISCONNECTED = 'OK', 'TIMEOUT', 'DISCONNECTED'
STATUS_NAMES = {str(code.value[0]): code.name for code in grpc.StatusCode}
INITIAL_WINDOW_SETTING, DEFAULT_WINDOW, WIDE_WINDOW = 4, 65535, 1 << 30
FRAME_HEADER_BYTES, MESSAGE_PREFIX_BYTES = 9, 5
TAIL_BYTES = 512


class Call:
    """One stream. It receives only the default window until resume() is called."""

    def __init__(self, connection: 'Connection', stream: int, path: str, body: bytes, half_closes: bool) -> None:
        self.connection, self.stream, self.path = connection, stream, path
        self.unsent, self.half_closes = memoryview(body), half_closes
        self.send_credit = 0  # relative to the server's initial window
        self.status, self.details = '', ''
        self.received_bytes = 0
        self.tail = b''  # the end of the latest message
        self.on_message: Callable[[bytes, bool], None] = lambda tail, is_whole: None
        self._ended = asyncio.Event()
        self._prefix = b''
        self._missing = 0
        self._is_paused = True

    def resume(self) -> 'Call':
        if self._is_paused and not self.status:
            self._is_paused = False
            self.connection.grant(self.stream, WIDE_WINDOW)
        return self

    def end(self, status: str, details: str = '') -> None:
        if not self.status:
            self.status, self.details = status, details
            del self.connection.calls[self.stream]
            self._ended.set()

    async def finish(self, timeout: float) -> 'Call':
        """Reads until the call has a status."""
        self.resume()
        try:
            await asyncio.wait_for(self._ended.wait(), timeout)
        except TimeoutError:
            self.end(TIMEOUT, f'{self.path}, {len(self.unsent)} bytes unsent, {self.received_bytes} received')
        return self

    def receive(self, data: memoryview) -> None:
        self.received_bytes += len(data)
        while data:
            if needed := MESSAGE_PREFIX_BYTES - len(self._prefix):
                self._prefix, data = self._prefix + data[:needed], data[needed:]
                if len(self._prefix) < MESSAGE_PREFIX_BYTES:
                    return
                self._missing, self.tail = int.from_bytes(self._prefix[1:], 'big'), b''
            piece, data = data[:self._missing], data[self._missing:]
            self._missing -= len(piece)
            self.tail = (self.tail + piece[-TAIL_BYTES:])[-TAIL_BYTES:]
            if not self._missing:
                self._prefix = b''
                self.on_message(self.tail, len(self.tail) < TAIL_BYTES)


class Connection(asyncio.Protocol):
    """Obeys the server's flow control, and responds to its pings."""

    transport: asyncio.Transport

    def __init__(self) -> None:
        self.calls: dict[int, Call] = {}
        self.headers = b''  # for later calls, in HPACK
        self._next_stream = 1
        self._send_window = self._initial_window = DEFAULT_WINDOW
        self._consumed = 0
        self._input = b''
        self._is_writable = True
        self._decoder = hpack.Decoder()

    def start(self, path: str, body: bytes, half_closes: bool = True) -> Call:
        """Starts a paused call. `body` includes gRPC's message prefix."""
        call = self.calls[self._next_stream] = Call(self, self._next_stream, path, body, half_closes)
        self._next_stream += 2
        if self.transport.is_closing():
            call.end(DISCONNECTED)
        self._write(http2.call(call.stream, path, headers=self.headers))
        self._send(call)
        return call

    def request_page(self, path: str) -> None:
        """Sends a plain GET, and ignores its response."""
        block = http2.GET + http2.AUTHORITY_HEADER + http2.path_header(path)
        self._write(http2.frame(http2.HEADERS, http2.END_HEADERS | http2.END_STREAM, self._next_stream, block))
        self._next_stream += 2

    def grant(self, stream: int, size: int) -> None:
        self._write(http2.frame(http2.WINDOW_UPDATE, 0, stream, size.to_bytes(4, 'big')))

    def close_windows(self) -> None:
        """Later calls receive nothing until they are resumed."""
        self._write(http2.frame(http2.SETTINGS, 0, 0, struct.pack('>HI', INITIAL_WINDOW_SETTING, 0)))

    def close(self) -> None:
        self.transport.abort()

    def connection_made(self, transport: Any) -> None:
        self.transport = transport
        self._write(http2.PREFACE)
        self.grant(0, WIDE_WINDOW)

    def connection_lost(self, _: Exception | None) -> None:
        for call in list(self.calls.values()):
            call.end(DISCONNECTED)

    def pause_writing(self) -> None:
        self._is_writable = False

    def resume_writing(self) -> None:
        self._is_writable = True
        self._send_all()

    def data_received(self, data: bytes) -> None:
        rest = memoryview(self._input + data)
        while len(rest) >= (end := FRAME_HEADER_BYTES + int.from_bytes(rest[:3], 'big')):
            kind, flags, stream = struct.unpack_from('>BBI', rest, 3)
            self._on_frame(kind, flags, stream, rest[FRAME_HEADER_BYTES:end])
            rest = rest[end:]
        self._input = bytes(rest)
        if self._consumed > WIDE_WINDOW // 2:
            self.grant(0, self._consumed)
            self._consumed = 0
        self._send_all()

    def _on_frame(self, kind: int, flags: int, stream: int, payload: memoryview) -> None:
        call = self.calls.get(stream)
        if kind == http2.DATA:
            self._consumed += len(payload)
            if call:
                call.receive(payload)
        elif kind == http2.HEADERS:
            headers = dict(self._decoder.decode(bytes(payload)))
            if call and 'grpc-status' in headers:
                call.end(STATUS_NAMES[headers['grpc-status']], unquote(headers.get('grpc-message', '')))
        elif kind == http2.RST_STREAM and call:
            call.end('RESET', f'HTTP/2 error {int.from_bytes(payload, "big")}')
        elif kind == http2.WINDOW_UPDATE and call:
            call.send_credit += int.from_bytes(payload, 'big')
        elif kind == http2.WINDOW_UPDATE and stream == 0:
            self._send_window += int.from_bytes(payload, 'big')
        elif kind == http2.SETTINGS and not flags & http2.ACK:
            settings = {name: value for name, value in struct.iter_unpack('>HI', payload)}
            self._initial_window = settings.get(INITIAL_WINDOW_SETTING, self._initial_window)
            self._write(http2.frame(http2.SETTINGS, http2.ACK))
        elif kind == http2.PING and not flags & http2.ACK:
            self._write(http2.frame(http2.PING, http2.ACK, 0, bytes(payload)))

    def _write(self, data: bytes) -> None:
        if not self.transport.is_closing():
            self.transport.write(data)

    def _send_all(self) -> None:
        for call in self.calls.values():
            self._send(call)

    def _send(self, call: Call) -> None:
        size = min(len(call.unsent), self._send_window, self._initial_window + call.send_credit)
        if size > 0 and self._is_writable:
            piece, call.unsent = call.unsent[:size], call.unsent[size:]
            self._send_window -= size
            call.send_credit -= size
            flags = http2.END_STREAM if call.half_closes and not call.unsent else 0
            self._write(http2.frames(http2.DATA, flags, call.stream, piece))
