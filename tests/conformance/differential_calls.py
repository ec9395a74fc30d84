"""Sends the steps of the differential test to one server, and masks what must differ between servers."""

import dataclasses
import queue
from typing import Any

import grpc  # type: ignore[import]

from differential_requests import LONG_TTL, Caller, Step
from server_calls import CALL_TIMEOUT, Method, Server, Stream


@dataclasses.dataclass(frozen=True)
class Failure:
    code: str
    text: str

    @staticmethod
    def of(error: Any) -> 'Failure':
        return Failure(error.code().name, error.details())


# The responses, followed by a Failure if the call has failed.
Outcome = list[Any]


def mask_header(response: Any) -> Any:
    """Reduces the fields that identify the server to whether they are set."""
    if response.HasField('header'):
        for name in ('cluster_id', 'member_id', 'raft_term'):
            setattr(response.header, name, min(getattr(response.header, name), 1))
    return response


def mask(step: Step, response: Any) -> Any:
    """Masks server-specific values, and sorts the lists that etcd takes from a hash map or orders by time."""
    match step.method:
        case 'Authenticate' if response.token:
            response.token = 'masked'
        case 'LeaseGrant' if step.request.ID == 0 and response.ID > 0:
            response.ID = 1
        case 'LeaseTimeToLive':
            response.keys.sort()
            if response.grantedTTL - LONG_TTL // 2 < response.TTL <= response.grantedTTL and response.TTL > 0:
                response.TTL = response.grantedTTL
        case 'LeaseLeases':
            response.leases.sort(key=lambda lease: lease.ID)
        case 'Alarm':
            response.alarms.sort(key=lambda each: (each.memberID, each.alarm))
    return mask_header(response)


class Target:
    """One of the two servers, with the tokens that it has issued."""

    def __init__(self, address: str, methods: dict[str, Method]) -> None:
        self.server = Server(address)
        self.methods = methods
        self.calls = {name: method.call(self.server.channel) for name, method in methods.items()}
        self.tokens: dict[str, list[str]] = {}

    def metadata(self, caller: Caller) -> list[tuple[str, str]]:
        token = caller.token
        if caller.user is not None:
            tokens = self.tokens.get(caller.user, ['never logged in'])
            token = tokens[0] if caller.variant == 'previous' else tokens[-1]
            if caller.variant == 'altered':
                token = ('b' if token[0] == 'a' else 'a') + token[1:]
        return [] if token is None else [(caller.header, caller.prefix + token)]

    def send(self, step: Step) -> Outcome:
        """Sends a step of any method except Watch, and returns its masked outcome."""
        options = {'metadata': self.metadata(step.caller), 'timeout': CALL_TIMEOUT}
        outcome: Outcome = []
        try:
            if self.methods[step.method].streams_in:
                for response in self.calls[step.method](iter(step.requests), **options):
                    outcome.append(mask(step, response))
                return outcome
            response = self.calls[step.method](step.request, **options)
        except grpc.RpcError as error:
            return [*outcome, Failure.of(error)]
        if step.method == 'Authenticate':
            self.tokens[step.request.name] = [*self.tokens.get(step.request.name, [])[-1:], response.token]
        if step.method == 'LeaseGrant' and (step.request.ID == 0 or response.TTL < LONG_TTL):
            # Ignore the result: the lease may have expired already.
            self.send(Step('LeaseRevoke', step.caller, [self.methods['LeaseRevoke'].request(ID=response.ID)]))
        return [mask(step, response)]


class WatchStream:
    """The watchers of one step. How events are divided into responses, and how watchers interleave, is ignored."""

    def __init__(self, target: Target, step: Step) -> None:
        self.step = step
        self.method = target.methods['Watch']
        self.stream = Stream(target.calls['Watch'], None, True, target.metadata(step.caller))
        self.creations: Outcome = []
        self.by_watcher: dict[int, Outcome] = {}
        self.progress: Outcome = []
        self.end: Outcome = []
        for request in step.requests:
            if request.HasField('create_request'):
                self.create(request)

    def create(self, request: Any) -> None:
        count = len(self.creations)
        self.stream.requests.put(request)
        while len(self.creations) == count and not self.end:
            if not self.receive(CALL_TIMEOUT):
                self.end.append(Failure('DEADLINE_EXCEEDED', 'no response to a create request'))

    def receive(self, seconds: float) -> bool:
        try:
            message = self.stream.messages.get(timeout=seconds)
        except queue.Empty:
            return False
        if message is None or isinstance(message, grpc.RpcError):
            self.end.append(Failure('OK', 'the stream has ended') if message is None else Failure.of(message))
        elif message.created:
            self.creations.append(mask_header(message))
        elif message.events:
            self.by_watcher.setdefault(message.watch_id, []).extend(
                self.method.response(watch_id=message.watch_id, events=[event]) for event in message.events)
        elif message.canceled:
            self.by_watcher.setdefault(message.watch_id, []).append(mask_header(message))
        elif mask_header(message) not in self.progress:
            self.progress.append(message)
        return True

    def send(self, *kinds: str | None) -> None:
        """Sends the step's requests of these kinds. The refusal of an empty range marks the end of their responses."""
        for request in self.step.requests:
            if request.WhichOneof('request_union') in kinds:
                self.stream.requests.put(request)
        count = len(self.creations)
        self.create(self.method.request(create_request={'key': b'b', 'range_end': b'b'}))
        del self.creations[count:]

    def outcome(self) -> Outcome:
        """Returns the responses received so far."""
        while self.receive(0):
            pass
        return [*self.creations, *(each for _, responses in sorted(self.by_watcher.items()) for each in responses),
                *self.progress, *self.end]
