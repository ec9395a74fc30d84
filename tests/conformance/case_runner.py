"""Runs a case on servers, and says what was not as expected."""

import json
import re
import time
from http.client import HTTPException
from typing import Any

import grpc  # type: ignore[import]
from google.protobuf.message import Message  # type: ignore[import]

from matching import difference, fill, plain, written
from notation import CLOSE, DONE, END, PREFIX_END, SILENCE, AnyOrder, Case, Data, Error, Eventually, Events, \
    Http, IfServed, State, Step, Whole
from server_calls import PATIENCE, QUIET, Method, Server, Stream, as_json


class Trial:
    def __init__(self, methods: dict[str, Method], servers: list[Server], prefix: bytes) -> None:
        """The case's calls go to the first server, if they do not say another."""
        self.methods = methods
        self.servers = servers
        self.state = State(prefix, 0)
        self.cluster = 0
        # By the step's call. Those in the background are gRPC's futures.
        self.running: dict[str, Any] = {}
        self.leases: set[int] = set()

    def run(self, case: Case) -> str | None:
        """What was not as expected, in a few lines; None if all was."""
        try:
            now = self.unary('Range', {'key': b'\0', 'limit': 1, 'keys_only': True})
            if not isinstance(now, Message):
                return f'before the first step, a range failed: {self.told(now)}'
            self.state.revision, self.cluster = now.header.revision, now.header.cluster_id
            for number, step in enumerate(case.steps, 1):
                fault = self.step(*step)
                if fault:
                    return (f'step {number} of {len(case.steps)}: {step[0]} {step[1]}\n'
                            f'expected {step[2]}\n{fault}')
            return None
        finally:
            self.clean_up(case.afterwards)

    def clean_up(self, afterwards: list[Step]) -> None:
        for running in self.running.values():
            running.cancel()
        for step in afterwards:
            try:
                self.step(*step)
            except KeyError:
                pass  # It wants what a step was to save that was not reached.
        deleted = self.unary('DeleteRange', {'key': '', 'range_end': PREFIX_END, 'prev_kv': True})
        if isinstance(deleted, Message):
            self.leases |= {key_value.lease for key_value in deleted.prev_kvs if key_value.lease}
        for lease in self.leases:
            self.unary('LeaseRevoke', {'ID': lease})

    def step(self, call: str, request: Any, expected: Any, more: Data | None = None) -> str | None:
        options: Data = plain(more or {}, self.state)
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
            end = time.monotonic() + expected.seconds
            while True:
                fault = self.judge(expected.expected, self.unary(call, request, **options))
                if not fault or time.monotonic() > end:
                    return fault and f'not in {expected.seconds} s: {fault}'
                time.sleep(0.05)
        return self.judge(expected, self.unary(call, request, **options))

    def start(self, call: str, request: Data, options: Data) -> Any:
        name, server = (re.sub('#.*', '', call) + '@1').split('@')[:2]
        method = self.methods[name]
        message = fill(method.request(), request, self.state)
        return method.call(self.servers[int(server) - 1].channel).future(
            message, timeout=PATIENCE, metadata=list(options.items()))

    def unary(self, call: str, request: Data, **options: Any) -> Any:
        """The answer, or the error."""
        try:
            answer = self.start(call, request, options).result()
        except grpc.RpcError as error:
            return error
        if call.startswith('LeaseGrant'):
            self.leases.add(answer.ID)
        return answer

    def background(self, call: str, request: Any, expected: Any, options: Data) -> str | None:
        if request is CLOSE:
            self.running[call].cancel()
            return None
        if request is not None:
            self.running[call] = self.start(call, request, options)
        if expected == []:
            return None
        try:
            answer = self.running[call].result(timeout=QUIET if expected is SILENCE else PATIENCE)
        except grpc.FutureTimeoutError:
            return None if expected is SILENCE else f'no answer in {PATIENCE} s'
        except grpc.RpcError as error:
            answer = error
        if expected is SILENCE:
            return f'there is an answer: {self.told(answer)}'
        return self.judge(expected, answer)

    def stream(self, call: str, method: Method, request: Any, expected: Any, options: Data) -> str | None:
        message: Any = fill(method.request(), request, self.state) if isinstance(request, dict) else None
        if call not in self.running:
            server = self.servers[int((call + '@1').split('@')[1]) - 1]
            self.running[call] = Stream(method.call(server.channel), message, method.streams_in,
                                        list(options.items()))
        stream = self.running[call]
        if method.streams_in and (message is not None or request is CLOSE):
            stream.requests.put(message)
        if isinstance(expected, IfServed):
            error = stream.look()
            if isinstance(error, grpc.RpcError) and \
                    error.details() == f'unknown method {call} for service {method.service}':
                return None if error.code() == grpc.StatusCode.UNIMPLEMENTED else f'found {self.told(error)}'
            expected = expected.expected
        if expected is END:
            came = stream.next()
            return None if came is None else f'found {self.told(came)}'
        if expected is SILENCE:
            came = stream.next(QUIET)
            return None if isinstance(came, TimeoutError) else f'there is a message: {self.told(came)}'
        if isinstance(expected, Whole):
            messages: list[Any] = []
            while isinstance(message := stream.next(), Message):
                messages.append(message)
            return f'it ends: {self.told(message)}' if message else expected.judge(messages, self.state)
        if isinstance(expected, AnyOrder):
            found = [stream.next() for _ in expected.items]
            return difference(expected, found, self.state) and f'found {self.told(found)}'
        wanted = expected if isinstance(expected, list) else [expected]
        return next(filter(None, (
            self.events(stream, item) if isinstance(item, Events) else self.judge(item, stream.next())
            for item in wanted)), None)

    def events(self, stream: Stream, expected: Events) -> str | None:
        """A revision that comes in two parts loses events for who resumes between them."""
        found: list[Any] = []
        while len(found) < len(expected.events):
            message = stream.next()
            if not isinstance(message, Message) or not message.events or \
                    message.watch_id != expected.watch_id:
                return f'after {len(found)} events: {self.told(message)}'
            if found and message.events[0].kv.mod_revision <= found[-1].kv.mod_revision:
                return f'a revision comes twice, or too late: {self.told(message)}'
            if message.header.revision < message.events[-1].kv.mod_revision:
                return f'the header is older than an event: {self.told(message)}'
            found += message.events
        return difference(expected.events, found, self.state, 'events')

    def http(self, call: str, request: Any, expected: Http, options: Data) -> str | None:
        method, path = call.split(' ')
        body = request if request is None or isinstance(request, str) else as_json(plain(request, self.state))
        lines = len(expected.body) if isinstance(expected.body, list) else 0
        try:
            status, text, headers = self.servers[0].http(method, path, body, options, lines)
        except (OSError, HTTPException) as error:
            return f'no answer: {error!r}'
        try:
            found: Any = [json.loads(line) for line in text.splitlines()] if lines else \
                json.loads(text) if isinstance(expected.body, dict) else text
        except ValueError:
            return f'no JSON: {status} {text!r}'
        if path == '/v3/lease/grant' and isinstance(found, dict) and 'ID' in found:
            self.leases.add(int(found['ID']))
        told = difference(expected.status, status, self.state, 'status') or \
            difference(expected.body, found, self.state, 'body') or \
            next(filter(None, (difference(value, headers.get(name), self.state, name)
                               for name, value in expected.headers.items())), None)
        return told and f'{told}\nfound {status} {text!r}'

    def judge(self, expected: Any, found: Any) -> str | None:
        """Of one answer or message."""
        if isinstance(expected, Error):
            if isinstance(found, grpc.RpcError):
                told = difference([expected.code, expected.text], [found.code().name, found.details()],
                                  self.state)
                return told and f'found {self.told(found)}'
            return f'found {self.told(found)}'
        if not isinstance(found, Message):
            return f'found {self.told(found)}'
        told = None if expected is DONE else difference(expected, found, self.state)
        if not told and 'header' in found.DESCRIPTOR.fields_by_name and \
                not (isinstance(expected, dict) and expected.get('header', '') is None):
            header = found.header
            if header.cluster_id != self.cluster or not header.member_id or not header.raft_term:
                told = 'the header does not say who answers'
        return told and f'{told}\nfound {self.told(found)}'

    def told(self, found: Any) -> str:
        if isinstance(found, grpc.RpcError):
            return f'Error({found.code().name!r}, {found.details()!r})'
        if isinstance(found, TimeoutError):
            return 'nothing'
        return 'the end of the stream' if found is None else written(found, self.state)
