"""Runs one case (see notation.py) against servers. Each check returns a description of the mismatch, or None."""

import json
import re
import time
from http.client import HTTPException
from typing import Any

import grpc  # type: ignore[import]
from google.protobuf.message import Message  # type: ignore[import]

from matching import difference, fill, resolve, render
from notation import CLOSE, OK, END, PREFIX_END, SILENCE, AnyOrder, Case, Data, Error, Eventually, Events, \
    Http, IfImplemented, State, Step, WholeStream
from server_calls import CALL_TIMEOUT, SILENCE_SECONDS, Method, Server, Stream, as_json


class CaseRunner:
    def __init__(self, methods: dict[str, Method], servers: list[Server], prefix: bytes) -> None:
        """The case's calls go to the first server, unless a suffix selects another."""
        self.methods = methods
        self.servers = servers
        self.state = State(prefix, 0)
        self.cluster_id = 0
        # Open streams and the futures of background calls, by the step's call.
        self.running: dict[str, Any] = {}
        self.leases: set[int] = set()

    def run(self, case: Case) -> str | None:
        """Describes the first failed step, or returns None if the case passes."""
        try:
            now = self.unary('Range', {'key': b'\0', 'limit': 1, 'keys_only': True})
            if not isinstance(now, Message):
                return f'before the first step, a range failed: {self.describe(now)}'
            self.state.revision, self.cluster_id = now.header.revision, now.header.cluster_id
            for number, step in enumerate(case.steps, 1):
                failure = self.step(*step)
                if failure:
                    return (f'step {number} of {len(case.steps)}: {step[0]} {step[1]}\n'
                            f'expected {step[2]}\n{failure}')
            return None
        finally:
            self.clean_up(case.cleanup)

    def clean_up(self, cleanup: list[Step]) -> None:
        for running in self.running.values():
            running.cancel()
        for step in cleanup:
            try:
                self.step(*step)
            except KeyError:
                pass  # The case failed before it saved a value that this step needs.
        deleted = self.unary('DeleteRange', {'key': '', 'range_end': PREFIX_END, 'prev_kv': True})
        if isinstance(deleted, Message):
            self.leases |= {key_value.lease for key_value in deleted.prev_kvs if key_value.lease}
        for lease in self.leases:
            self.unary('LeaseRevoke', {'ID': lease})

    def step(self, call: str, request: Any, expected: Any, metadata: Data | None = None) -> str | None:
        options: Data = resolve(metadata or {}, self.state)
        if call == 'wait':
            time.sleep(request)
            return None
        if ' ' in call:
            return self.http(call, request, expected, options)
        method = self.methods[re.split('[#@]', call)[0]]
        if method.streams_in or method.streams_out:
            return self.stream(call, method, request, expected, options)
        if '#' in call:
            return self.background(call, request, expected, options)
        if isinstance(expected, Eventually):
            deadline = time.monotonic() + expected.seconds
            while True:
                failure = self.check(expected.expected, self.unary(call, request, **options))
                if not failure or time.monotonic() > deadline:
                    return failure and f'timed out after {expected.seconds} s: {failure}'
                time.sleep(0.05)
        return self.check(expected, self.unary(call, request, **options))

    def start(self, call: str, request: Data, options: Data) -> Any:
        name, server = (re.sub('#.*', '', call) + '@1').split('@')[:2]
        method = self.methods[name]
        message = fill(method.request(), request, self.state)
        return method.call(self.servers[int(server) - 1].channel).future(
            message, timeout=CALL_TIMEOUT, metadata=list(options.items()))

    def unary(self, call: str, request: Data, **options: Any) -> Any:
        """Returns the response, or the error."""
        try:
            response = self.start(call, request, options).result()
        except grpc.RpcError as error:
            return error
        if call.startswith('LeaseGrant'):
            self.leases.add(response.ID)
        return response

    def background(self, call: str, request: Any, expected: Any, options: Data) -> str | None:
        if request is CLOSE:
            self.running[call].cancel()
            return None
        if request is not None:
            self.running[call] = self.start(call, request, options)
        if expected == []:
            return None
        try:
            response = self.running[call].result(timeout=SILENCE_SECONDS if expected is SILENCE else CALL_TIMEOUT)
        except grpc.FutureTimeoutError:
            return None if expected is SILENCE else f'no response in {CALL_TIMEOUT} s'
        except grpc.RpcError as error:
            response = error
        if expected is SILENCE:
            return f'unexpected response: {self.describe(response)}'
        return self.check(expected, response)

    def stream(self, call: str, method: Method, request: Any, expected: Any, options: Data) -> str | None:
        message: Any = fill(method.request(), request, self.state) if isinstance(request, dict) else None
        if call not in self.running:
            server = self.servers[int((call + '@1').split('@')[1]) - 1]
            self.running[call] = Stream(method.call(server.channel), message, method.streams_in,
                                        list(options.items()))
        stream = self.running[call]
        if method.streams_in and (message is not None or request is CLOSE):
            stream.requests.put(message)
        if isinstance(expected, IfImplemented):
            error = stream.peek()
            if isinstance(error, grpc.RpcError) and \
                    error.details() == f'unknown method {call} for service {method.service}':
                return None if error.code() == grpc.StatusCode.UNIMPLEMENTED else f'found {self.describe(error)}'
            expected = expected.expected
        if expected is END:
            received = stream.next()
            return None if received is None else f'found {self.describe(received)}'
        if expected is SILENCE:
            received = stream.next(SILENCE_SECONDS)
            return None if isinstance(received, TimeoutError) else f'unexpected message: {self.describe(received)}'
        if isinstance(expected, WholeStream):
            messages: list[Any] = []
            while isinstance(message := stream.next(), Message):
                messages.append(message)
            return f'the stream failed: {self.describe(message)}' if message else expected.check(messages, self.state)
        if isinstance(expected, AnyOrder):
            found = [stream.next() for _ in expected.items]
            return difference(expected, found, self.state) and f'found {self.describe(found)}'
        wanted = expected if isinstance(expected, list) else [expected]
        return next(filter(None, (
            self.events(stream, item) if isinstance(item, Events) else self.check(item, stream.next())
            for item in wanted)), None)

    def events(self, stream: Stream, expected: Events) -> str | None:
        """Rejects a revision that spans two responses: a client that resumed between them would lose events."""
        found: list[Any] = []
        while len(found) < len(expected.events):
            message = stream.next()
            if not isinstance(message, Message) or not message.events or \
                    message.watch_id != expected.watch_id:
                return f'after {len(found)} events: {self.describe(message)}'
            if found and message.events[0].kv.mod_revision <= found[-1].kv.mod_revision:
                return f'a revision is repeated or out of order: {self.describe(message)}'
            if message.header.revision < message.events[-1].kv.mod_revision:
                return f'the header is older than an event: {self.describe(message)}'
            found += message.events
        return difference(expected.events, found, self.state, 'events')

    def http(self, call: str, request: Any, expected: Http, options: Data) -> str | None:
        method, path = call.split(' ')
        body = request if request is None or isinstance(request, str) else as_json(resolve(request, self.state))
        lines = len(expected.body) if isinstance(expected.body, list) else 0
        try:
            status, text, headers = self.servers[0].http(method, path, body, options, lines)
        except (OSError, HTTPException) as error:
            return f'no response: {error!r}'
        try:
            found: Any = [json.loads(line) for line in text.splitlines()] if lines else \
                json.loads(text) if isinstance(expected.body, dict) else text
        except ValueError:
            return f'invalid JSON: {status} {text!r}'
        if path == '/v3/lease/grant' and isinstance(found, dict) and 'ID' in found:
            self.leases.add(int(found['ID']))
        mismatch = difference(expected.status, status, self.state, 'status') or \
            difference(expected.body, found, self.state, 'body') or \
            next(filter(None, (difference(value, headers.get(name), self.state, name)
                               for name, value in expected.headers.items())), None)
        return mismatch and f'{mismatch}\nfound {status} {text!r}'

    def check(self, expected: Any, found: Any) -> str | None:
        """Checks one response or stream message."""
        if isinstance(expected, Error):
            if isinstance(found, grpc.RpcError):
                mismatch = difference([expected.code, expected.text], [found.code().name, found.details()],
                                      self.state)
                return mismatch and f'found {self.describe(found)}'
            return f'found {self.describe(found)}'
        if not isinstance(found, Message):
            return f'found {self.describe(found)}'
        mismatch = None if expected is OK else difference(expected, found, self.state)
        if not mismatch and 'header' in found.DESCRIPTOR.fields_by_name and \
                not (isinstance(expected, dict) and expected.get('header', '') is None):
            header = found.header
            if header.cluster_id != self.cluster_id or not header.member_id or not header.raft_term:
                mismatch = 'the header has the wrong cluster ID, or lacks the member ID or term'
        return mismatch and f'{mismatch}\nfound {self.describe(found)}'

    def describe(self, found: Any) -> str:
        if isinstance(found, grpc.RpcError):
            return f'Error({found.code().name!r}, {found.details()!r})'
        if isinstance(found, TimeoutError):
            return 'nothing'
        return 'the end of the stream' if found is None else render(found, self.state)
