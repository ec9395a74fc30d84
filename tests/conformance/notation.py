"""The notation of the case tables in *_cases.py.

A case has a name and a list of steps. A step is a tuple:

    (call, request, expected)  or  (call, request, expected, metadata)

The call is a method of etcd's API ('Range') or an HTTP request ('GET /health'). Requests and responses are dicts with
the field names of net/proto/etcd/. A response must have exactly the expected fields; only a header, or a dict that
includes OTHERS, allows more. A failure is expected as an Error (see errors.py).

Each case has its own key prefix. In a key field, a str gets that prefix, and each character stands for one byte.
Bytes, such as b'' and b'\\0', are used unchanged, and so is a str in `value` or any other field.

A call can have a suffix. 'Range@2' goes to the second server, in a case with `members=2`. 'Watch#b' is a different
stream from 'Watch'. 'Lock#b' runs in the background, and a later step with the request None checks its result.
The call 'wait' sleeps for `request` seconds.
"""

import base64
import re
from dataclasses import dataclass, field
from typing import Any, Callable, Sequence

Data = dict[str, Any]
Step = tuple[Any, ...]


@dataclass
class State:
    """The state of a running case."""
    prefix: bytes
    # The store's revision before the first step.
    revision: int
    saved: dict[str, Any] = field(default_factory=dict)


@dataclass
class Case:
    name: str
    steps: list[Step]
    # The first etcd version with this behavior, for each minor series: '3.4.39 3.5.25 3.6.6'.
    since: str = ''
    # The first versions without this behavior, in the same format.
    before: str = ''
    # The number of servers that the case needs.
    members: int = 1
    # The calls go to the leader.
    leader: bool = False
    # The case makes the members of an etcd cluster diverge, because of a bug in etcd up to 3.6.
    breaks_etcd: bool = False
    # The case's keys sort after all others in the store.
    last_keys: bool = False
    # These steps run last, even after a failure. The runner deletes keys and leases automatically.
    cleanup: list[Step] = field(default_factory=list)


def table(name: str, setup: Sequence[Step], rows: Sequence[tuple[Any, ...]], **options: Any) -> list[Case]:
    """Returns one case per row, each starting with `setup`. A row is a name followed by a step or a list of steps."""
    return [Case(f'{name}: {row[0]}', [*setup, *steps], **options)
            for row in rows for steps in [row[1] if isinstance(row[1], list) else [row[1:]]]]


# ---- Values that are computed at run time, for requests and responses

@dataclass(frozen=True)
class Deferred:
    name: str
    resolve: Callable[[State], Any]

    def __repr__(self) -> str:
        return self.name


def rev(steps: int) -> Deferred:
    """Stands for the revision after the case's first `steps` writes."""
    return Deferred(f'rev({steps})', lambda state: state.revision + steps)


def saved(name: str, plus: int = 0) -> Deferred:
    """Stands for the value that save(name) stored."""
    return Deferred(f'saved({name!r}{f", {plus}" if plus else ""})',
                    lambda state: state.saved[name] + plus if plus else state.saved[name])


def formatted(text: str) -> Deferred:
    """Substitutes saved values into the text: formatted('lock/{lease:x}')."""
    return Deferred(f'formatted({text!r})', lambda state: text.format(**state.saved))


def digits(value: Deferred) -> Deferred:
    """Formats a 64-bit number as a JSON string."""
    return Deferred(f'digits({value})', lambda state: str(value.resolve(state)))


def base64_of(value: str | bytes | Deferred) -> Deferred:
    """Encodes bytes for JSON. A str gets the case's key prefix."""
    def resolve(state: State) -> str:
        resolved = value.resolve(state) if isinstance(value, Deferred) else value
        return base64.b64encode(as_key(resolved, state)).decode()
    return Deferred(f'base64_of({value!r})', resolve)


def as_key(value: str | bytes, state: State) -> bytes:
    return value if isinstance(value, bytes) else state.prefix + value.encode('latin-1')


# The end of the range of all keys of the case, which begins at the key ''.
PREFIX_END = Deferred('PREFIX_END', lambda state: state.prefix[:-1] + bytes([state.prefix[-1] + 1]))
ALL: Data = {'key': '', 'range_end': PREFIX_END}


# ---- Matchers for response fields that have no exact value

@dataclass(frozen=True)
class Matcher:
    name: str
    matches: Callable[[Any, State], bool]

    def __repr__(self) -> str:
        return self.name


ANY = Matcher('ANY', lambda found, state: True)
# Matches a value that is neither 0 nor empty.
SET = Matcher('SET', lambda found, state: bool(found))


def save(name: str) -> Matcher:
    """Matches like SET, and stores the value for later steps."""
    def matches(found: Any, state: State) -> bool:
        state.saved[name] = list(found) if hasattr(found, 'append') else found
        return bool(found)
    return Matcher(f'save({name!r})', matches)


def between(least: int, most: int) -> Matcher:
    return Matcher(f'between({least}, {most})', lambda found, state: least <= found <= most)


def at_least(least: Deferred) -> Matcher:
    return Matcher(f'at_least({least})', lambda found, state: found >= least.resolve(state))


def not_saved(name: str) -> Matcher:
    """Matches any value except the saved one."""
    return Matcher(f'not_saved({name!r})', lambda found, state: found != state.saved[name])


def like(pattern: str) -> Matcher:
    """Matches the whole string against a regular expression."""
    return Matcher(f'like({pattern!r})',
                   lambda found, state: re.fullmatch(pattern, found, re.DOTALL) is not None)


@dataclass(frozen=True)
class AnyOrder:
    """A list, or several messages of a stream, whose order is unspecified."""
    items: list[Any]


@dataclass(frozen=True)
class Including:
    """A list that has matching items in this order, possibly among others."""
    items: list[Any]


# ---- Other expectations of a step

@dataclass(frozen=True)
class Error:
    """The call fails, or the stream ends, with this code and text."""
    code: str
    text: str | Matcher


@dataclass(frozen=True)
class Eventually:
    """The call is repeated until its response matches."""
    expected: Any
    seconds: float = 8


@dataclass(frozen=True)
class Events:
    """The next events of a watch, in any number of responses. A revision must not span two responses."""
    watch_id: int
    events: list[Data]


@dataclass(frozen=True)
class WholeStream:
    """All messages up to the stream's end. `check` returns the problem, or None."""
    name: str
    check: Callable[[list[Any], State], str | None]


@dataclass(frozen=True)
class IfImplemented:
    """Applies `expected` to a stream, unless the server does not implement the method."""
    expected: Any


@dataclass(frozen=True)
class Http:
    """An HTTP response. The body is a string, a dict (JSON), or a list of dicts (one per line)."""
    status: int
    body: Any
    headers: Data = field(default_factory=dict)


# The call succeeds, with any response.
OK = Deferred('OK', lambda state: None)
# A stream or a background call delivers nothing for a short time.
SILENCE = Deferred('SILENCE', lambda state: None)
# The stream ends without an error.
END = Deferred('END', lambda state: None)
# Used as a request, this half-closes a stream or cancels a background call.
CLOSE = Deferred('CLOSE', lambda state: None)


# Merged into an expected dict, this allows any other fields.
OTHERS: Data = {'*': ANY}


# ---- Common steps, requests and responses

def at(steps: int) -> Data:
    """Returns the header after the case's first `steps` writes."""
    return {'revision': rev(steps)}


def kv(key: str, value: str | bytes, create: int, mod: int = 0, version: int = 1, **more: Any) -> Data:
    """Returns a KeyValue. The revisions are counted from the case's start."""
    found: Data = {'key': key, 'create_revision': rev(create), 'mod_revision': rev(mod or create),
                   'version': version, 'value': value, **more}
    return {name: content for name, content in found.items() if content != ''}


def puts(*pairs: str) -> list[Step]:
    """Returns a Put step for each 'key=value'. Each step creates a revision."""
    return [('Put', dict(zip(('key', 'value'), pair.split('=', 1))), OK) for pair in pairs]


def watch(key: str | bytes = '', **options: Any) -> Data:
    """Returns a create request for the key, or by default for all keys of the case."""
    return {'create_request': {**({'key': key} if key != '' else ALL), **options}}


def cancel(watch_id: int) -> Data:
    return {'cancel_request': {'watch_id': watch_id}}


PROGRESS: Data = {'progress_request': {}}


def created(revision: int, watch_id: int = 0) -> Data:
    """Returns the response to a create request."""
    return {'header': at(revision), 'created': True, **({'watch_id': watch_id} if watch_id else {})}


def canceled(watch_id: int = 0, **more: Any) -> Data:
    return {'canceled': True, **({'watch_id': watch_id} if watch_id else {}), **more}


def events(revision: int, *changes: Data, watch_id: int = 0) -> Data:
    return {'header': at(revision), 'events': list(changes), **({'watch_id': watch_id} if watch_id else {})}


def put_event(*arguments: Any, prev: Data | None = None, **more: Any) -> Data:
    """Accepts the arguments of kv()."""
    return {'kv': kv(*arguments, **more), **({'prev_kv': prev} if prev else {})}


def delete_event(key: str, revision: int, prev: Data | None = None) -> Data:
    return {'type': 'DELETE', 'kv': {'key': key, 'mod_revision': rev(revision)},
            **({'prev_kv': prev} if prev else {})}
