"""Seeded random requests for the differential test. They depend on the seed and on etcd's earlier responses."""

import base64
import dataclasses
import random
from typing import Any, Iterator

from server_calls import Method

INT64_EDGES = [-2**63, -2**31 - 1, -2, -1, 0, 1, 2**31, 2**32 + 2, 2**63 - 2, 2**63 - 1]
UNKNOWN_ENUM_VALUES = [-2**31, -1, 5, 256, 2**31 - 1]
# Go's sort keeps the order of equal elements in lists of up to this length. No range or role gets longer.
STABLE_SORT_MAX = 12
KEYS = [b'a', b'a\0', b'aa', b'a\xff', b'b', b'b/1', b'b/2', b'c', b'\0', b'\x80', b'\xff\xff', b'c' * 5000]
OPEN_END = b'\0'
RANGE_ENDS = [OPEN_END, OPEN_END, b'\0\0', b'a', b'a\0', b'ab', b'b', b'b0', b'c', b'd', b'\xff', b'\xff\xff\xff']
VALUES = [b'', b'\0', b'1', b'2', b'10', b'\x7f', b'\x80', b'\xff\xfe']
# Large, above --max-request-bytes, and above what gRPC receives.
LARGE_VALUE_SIZES = [70_000, 70_000, 1_600_000, 2_200_000]
LEASES = [1, 2, 3, -1, 2**63 - 1, -2**63]
# A lease with a shorter TTL could expire during a run, so it is revoked as soon as it is granted.
LONG_TTL = 3600
TTL_MAX = 9_000_000_000
TTLS = [2, 3, TTL_MAX, TTL_MAX + 1, *INT64_EDGES]
USERS = ['root', 'alice', 'bob']
ODD_NAMES = ['', ' ', 'Root', 'a\0b', 'zoë', 'n' * 300]
ROLES = ['root', 'reader', 'writer', 'other']
PASSWORDS = ['one', 'two']
# bcrypt reads 72 bytes.
ODD_PASSWORDS = ['', 'one\0', 'one\0two', 'pässword', 'p' * 71, 'p' * 72, 'p' * 73]
HASHES = {'one': b'$2a$04$....................../jXsjbv6ulYU/jRrg/deC3embPWlkqW',
          'two': b'$2b$04$......................pAilkl8EPiwCHN0zo7NFO60/lDzwTNa'}
HASHED_PASSWORDS = {base64.b64encode(hashed).decode(): password for password, hashed in HASHES.items()}
MALFORMED_HASHES = ['not base64!', 'bm8gaGFzaA']
ODD_HASHES = [*MALFORMED_HASHES, base64.b64encode(b'no hash').decode()]
INVALID_TOKENS = ['', 'garbage', 'abcdefghijklmnop.1', 'a.b.c']

KV_WEIGHTS = {'Range': 18, 'Put': 18, 'DeleteRange': 4, 'Txn': 22, 'Compact': 0.6, 'Watch': 2.5, 'Alarm': 0.6,
              'LeaseGrant': 4, 'LeaseRevoke': 1.5, 'LeaseTimeToLive': 3, 'LeaseLeases': 1, 'LeaseKeepAlive': 1.5}
AUTH_WEIGHTS = {'AuthEnable': 0.2, 'AuthDisable': 0.2, 'AuthStatus': 1, 'Authenticate': 2, 'UserAdd': 1.5,
                'UserGet': 1.2, 'UserList': 0.6, 'UserDelete': 0.5, 'UserChangePassword': 0.8, 'UserGrantRole': 2.5,
                'UserRevokeRole': 0.7, 'RoleAdd': 1.2, 'RoleGet': 1.5, 'RoleList': 0.6, 'RoleDelete': 0.4,
                'RoleGrantPermission': 3.5, 'RoleRevokePermission': 1.2}
WEIGHTS = KV_WEIGHTS | AUTH_WEIGHTS
ALARM_GET, ALARM_ACTIVATE, ALARM_DEACTIVATE = range(3)
NO_ALARM, NOSPACE, CORRUPT = range(3)

Fields = dict[str, Any]


@dataclasses.dataclass(frozen=True)
class Caller:
    """Anonymous, unless it has a user or a literal token."""

    user: str | None = None
    token: str | None = None
    # 'latest' or 'previous' token of the user, or the latest one 'altered'.
    variant: str = 'latest'
    header: str = 'token'
    prefix: str = ''


ANONYMOUS = Caller()
ROOT = Caller('root')


@dataclasses.dataclass
class Step:
    """One call. Only streams have more than one request."""

    method: str
    caller: Caller
    requests: list[Any]

    @property
    def request(self) -> Any:
        return self.requests[0]


class State:
    """etcd's state, as inferred from its responses."""

    def __init__(self) -> None:
        self.revision = 1
        self.compacted = -1
        self.put_and_delete_revisions: set[int] = set()
        self.auth_enabled = False
        self.passwords: dict[str, str] = {}
        self.without_password: set[str] = set()
        self.logged_in: set[str] = set()
        self.permissions: dict[str, list[tuple[bytes, bytes]]] = {}
        self.alarms: set[tuple[int, int]] = set()

    def record(self, step: Step, response: Any) -> None:
        """Updates the state after a successful unary call."""
        request = step.request
        self.revision = max(self.revision, response.header.revision)
        match step.method:
            case 'Txn' if {'PutResponse', 'DeleteRangeResponse'} <= {
                    each.DESCRIPTOR.name for each in messages_in(response)}:
                self.put_and_delete_revisions.add(response.header.revision)
            case 'Compact':
                self.compacted = request.revision
            case 'AuthEnable':
                self.auth_enabled = True
            case 'AuthDisable':
                self.auth_enabled = False
                self.logged_in.clear()
            case 'Authenticate':
                self.logged_in.add(request.name)
            case 'UserAdd' | 'UserChangePassword':
                if step.method == 'UserAdd' and request.options.no_password:
                    self.without_password.add(request.name)
                hashed = request.hashedPassword if step.method == 'UserChangePassword' else ''
                self.passwords[request.name] = request.password or HASHED_PASSWORDS.get(hashed, '')
                self.logged_in.discard(request.name)
            case 'UserDelete':
                self.passwords.pop(request.name, None)
                self.without_password.discard(request.name)
                self.logged_in.discard(request.name)
            case 'RoleGrantPermission':
                granted = self.permissions.setdefault(request.name, [])
                if (request.perm.key, request.perm.range_end) not in granted:
                    granted.append((request.perm.key, request.perm.range_end))
            case 'RoleRevokePermission':
                self.permissions[request.role] = [each for each in self.permissions.get(request.role, [])
                                                  if each != (request.key, request.range_end)]
            case 'RoleDelete':
                self.permissions.pop(request.role, None)
            case 'Alarm' if request.action == ALARM_ACTIVATE:
                self.alarms.update((each.memberID, each.alarm) for each in response.alarms)
            case 'Alarm' if request.action == ALARM_DEACTIVATE:
                self.alarms.discard((request.memberID, request.alarm))


class Generator:
    def __init__(self, methods: dict[str, Method], seed: int, state: State) -> None:
        self.methods = methods
        self.random = random.Random(seed)
        self.state = state

    def steps(self) -> Iterator[Step]:
        """Yields steps forever, alternating between phases without and with authentication."""
        while True:
            yield from self.phase(self.random.randint(150, 300))
            yield from self.enable_auth()
            yield from self.phase(self.random.randint(300, 600))
            yield self.step('AuthDisable', ROOT)

    def phase(self, length: int) -> Iterator[Step]:
        for method in self.random.choices(list(WEIGHTS), list(WEIGHTS.values()), k=length):
            caller = self.caller(method)
            if caller.user is not None and self.chance(0.7):
                yield from self.log_in(caller.user)
            yield Step(method, caller, [self.methods[method].request(**each) for each in self.requests(method)])
            yield from self.log_in('root')
            if self.state.alarms and self.chance(0.07):
                for member, alarm in sorted(self.state.alarms):
                    yield self.step('Alarm', ROOT, action=ALARM_DEACTIVATE, memberID=member, alarm=alarm)

    def enable_auth(self) -> Iterator[Step]:
        admin = ROOT if self.state.auth_enabled else ANONYMOUS
        for user, role in zip(USERS, ROLES):
            yield self.step('UserAdd', admin, name=user, password=PASSWORDS[0])
            yield self.step('RoleAdd', admin, name=role)
            yield self.step('UserGrantRole', admin, user=user, role=role)
            yield self.step('RoleGrantPermission', admin, name=role, perm=self.permission())
        yield self.step('AuthEnable', admin)
        yield from self.log_in('root')

    def log_in(self, user: str) -> Iterator[Step]:
        if self.state.auth_enabled and user in self.state.passwords and user not in self.state.logged_in:
            yield self.step('Authenticate', ANONYMOUS, name=user, password=self.state.passwords[user])

    def step(self, method: str, caller: Caller, **fields: Any) -> Step:
        return Step(method, caller if self.state.auth_enabled else ANONYMOUS, [self.methods[method].request(**fields)])

    def caller(self, method: str) -> Caller:
        if self.chance(0.06 if self.state.auth_enabled else 0.9):
            return ANONYMOUS
        if self.chance(0.03):
            return Caller(token=self.pick(INVALID_TOKENS))
        root_share = 0.75 if method in AUTH_WEIGHTS or method in ('Compact', 'Alarm') else 0.35
        caller = ROOT if self.chance(root_share) else Caller(self.pick(USERS[1:]))
        if self.chance(0.04):
            caller = dataclasses.replace(caller, variant=self.pick(['previous', 'altered']))
        if self.chance(0.04):
            caller = dataclasses.replace(caller, header=self.pick(['token', 'authorization']),
                                         prefix=self.pick(['', 'Bearer ']))
        return caller

    def requests(self, method: str) -> list[Fields]:
        if method == 'Watch':
            return self.watch_stream()
        if method == 'LeaseKeepAlive':
            return [{'ID': self.lease()} for _ in range(self.random.randint(1, 3))]
        return [self.auth_request(method) if method in AUTH_WEIGHTS else self.data_request(method)]

    # Values of fields.

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def pick(self, usual: Any, odd: Any = (), odd_share: float = 0.08) -> Any:
        return self.random.choice(odd if odd and self.chance(odd_share) else usual)

    def some(self, probability: float, **fields: Any) -> Fields:
        """Keeps each field with this probability."""
        return {name: value for name, value in fields.items() if self.chance(probability)}

    def enum(self, count: int, unknown_share: float = 0.02) -> int:
        return self.pick(range(count), UNKNOWN_ENUM_VALUES, unknown_share)

    def key(self) -> bytes:
        return self.pick(KEYS, [b''], 0.01)

    def span(self, range_share: float) -> Fields:
        key = self.key()
        if not self.chance(range_share):
            return {'key': key}
        return {'key': key, 'range_end': self.pick([end for end in RANGE_ENDS if end > key or end == OPEN_END],
                                                   [key, *RANGE_ENDS], 0.12)}

    def value(self) -> bytes:
        return b'v' * self.pick(LARGE_VALUE_SIZES) if self.chance(0.002) else self.pick(VALUES)

    def revision(self) -> int:
        now, compacted = self.state.revision, self.state.compacted
        recent = self.random.randint(max(compacted, now - 40, 1), now)
        return self.pick([recent], [now, now + 1, now + 2, compacted - 1, compacted, compacted + 1, *INT64_EDGES], 0.3)

    def lease(self) -> int:
        return self.pick(LEASES, [0, 77, 2**32 + 1])

    def user(self) -> str:
        return self.pick(USERS, ODD_NAMES, 0.15)

    def role(self) -> str:
        # Unprivileged users should seldom become root.
        return self.pick(ROLES[1:], [ROLES[0], ROLES[0], *ODD_NAMES], 0.15)

    # Messages.

    def range(self) -> Fields:
        return (self.span(0.7)
                | self.some(0.35, limit=self.pick(range(1, 5), INT64_EDGES, 0.2), sort_order=self.enum(3),
                            sort_target=self.enum(5))
                | self.some(0.2, revision=self.revision(), serializable=True, keys_only=True)
                | self.some(0.08, count_only=True, min_mod_revision=self.revision(), max_mod_revision=self.revision(),
                            min_create_revision=self.revision(), max_create_revision=self.revision()))

    def put(self) -> Fields:
        fields = {'key': self.key()} | self.some(0.3, prev_kv=True) | self.some(0.06, ignore_value=True,
                                                                                ignore_lease=True)
        return (fields | self.some(0.1 if 'ignore_value' in fields else 1, value=self.value())
                | self.some(0.25, lease=self.lease()))

    def delete_range(self) -> Fields:
        return self.span(0.3) | self.some(0.5, prev_kv=True)

    def compare(self) -> Fields:
        operands = [('version', self.pick(range(4), INT64_EDGES)), ('create_revision', self.revision()),
                    ('mod_revision', self.revision()), ('value', self.pick(VALUES)),
                    ('lease', self.pick([0, self.lease()]))]
        target = self.enum(5)
        name, operand = self.pick([operands[target % 5]], operands)
        return self.span(0.25) | {'result': self.enum(4), 'target': target} | self.some(0.9, **{name: operand})

    def operation(self, depth: int) -> Fields:
        if self.chance(0.003):
            return {}
        if depth < 4 and self.chance(0.15):
            return {'request_txn': self.txn(depth + 1)}
        name, generate = self.pick([('request_range', self.range), ('request_put', self.put)] * 2
                                   + [('request_delete_range', self.delete_range)])
        return {name: generate()}

    def txn(self, depth: int = 0) -> Fields:
        counts = [0, 1, 1, 1, 2, 2, 3] if depth == 0 else [0, 1, 1, 2]
        fields = {'compare': [self.compare() for _ in range(self.pick([0, 1, 1, 1, 2]))],
                  'success': [self.operation(depth) for _ in range(self.pick(counts))],
                  'failure': [self.operation(depth) for _ in range(self.pick(counts))]}
        if self.chance(0.02):
            # Around the default of --max-txn-ops.
            name = self.pick(list(fields))
            filler = self.compare() if name == 'compare' else {'request_range': {'key': b'a', 'count_only': True}}
            fields[name] += [filler] * (self.random.randint(125, 129) - len(fields[name]))
        return fields

    def watch_stream(self) -> list[Fields]:
        """Returns create requests, followed by the requests to send once their events have arrived."""
        ids = [1, 2, 3, *INT64_EDGES]
        creations = [self.span(0.7) | self.some(0.75, start_revision=self.revision())
                     | self.some(0.4, prev_kv=True, filters=[self.enum(2, 0.1) for _ in range(self.pick([1, 1, 2]))])
                     | self.some(0.25, progress_notify=True, fragment=True, watch_id=self.pick(ids[:3], ids, 0.4))
                     for _ in range(self.random.randint(1, 5))]
        cancellations = [{'watch_id': self.pick(range(4), ids, 0.2)} for _ in range(self.random.randint(0, 3))]
        return [*({'create_request': each} for each in creations),
                *self.pick([[], [{'progress_request': {}}]], [[{}]]),
                *({'cancel_request': each} for each in cancellations)]

    def data_request(self, method: str) -> Fields:
        match method:
            case 'Compact':
                return {'revision': self.revision()} | self.some(0.3, physical=True)
            case 'LeaseGrant':
                return {'ID': self.pick(LEASES, [0]), 'TTL': self.pick([LONG_TTL, 100_000], TTLS, 0.3)}
            case 'LeaseRevoke':
                return {'ID': self.lease()}
            case 'LeaseTimeToLive':
                return {'ID': self.lease()} | self.some(0.6, keys=True)
            case 'LeaseLeases':
                return {}
            case 'Alarm':
                return {'action': self.enum(3), 'memberID': self.pick([0, 1, 7, 2**63, 2**64 - 1]),
                        'alarm': self.pick([NO_ALARM, NOSPACE, NOSPACE, CORRUPT], UNKNOWN_ENUM_VALUES, 0.03)}
            case 'Txn':
                return self.txn()
        return {'Range': self.range, 'Put': self.put, 'DeleteRange': self.delete_range}[method]()

    def permission(self) -> Fields:
        span = self.pick([self.span(0.7)], [{'key': b'\0', 'range_end': OPEN_END}, {'key': b'a', 'range_end': b'c'},
                                            {'key': b'', 'range_end': OPEN_END}], 0.3)
        return span | {'permType': self.pick([0, 1, 2, 2], UNKNOWN_ENUM_VALUES, 0.03)}

    def credentials(self) -> Fields:
        """Root always gets a password with which it can log in."""
        name = self.user()
        if name == 'root':
            return {'name': name, 'password': self.pick(PASSWORDS)}
        password = {'password': self.pick(PASSWORDS, ODD_PASSWORDS, 0.25)}
        hashed = {'hashedPassword': self.pick(list(HASHED_PASSWORDS), ODD_HASHES, 0.3)}
        return {'name': name} | self.pick([password], [hashed, hashed, password | hashed], 0.3)

    def auth_request(self, method: str) -> Fields:
        match method:
            case 'Authenticate':
                name = self.user()
                return {'name': name,
                        'password': self.pick([self.state.passwords.get(name, '')], PASSWORDS + ODD_PASSWORDS, 0.4)}
            case 'UserAdd':
                fields = self.credentials()
                return fields | self.some(0.3, options={'no_password': fields['name'] != 'root' and self.chance(0.5)})
            case 'UserChangePassword':
                return self.credentials()
            case 'UserGet' | 'UserDelete':
                return {'name': self.user()}
            case 'UserGrantRole':
                return {'user': self.user(), 'role': self.role()}
            case 'UserRevokeRole':
                return {'name': self.user(), 'role': self.pick(ROLES, ODD_NAMES)}
            case 'RoleAdd':
                return {'name': self.role()}
            case 'RoleGet' | 'RoleDelete':
                return {'role': self.role()}
            case 'RoleGrantPermission':
                return {'name': self.role()} | self.some(0.97, perm=self.permission())
            case 'RoleRevokePermission':
                role = self.role()
                granted = [{'key': key, 'range_end': end} for key, end in self.state.permissions.get(role, [])]
                return {'role': role} | self.pick([self.span(0.7)], granted, 0.7)
        return {}


def messages_in(message: Any) -> Iterator[Any]:
    """Yields the message and all messages nested in it."""
    yield message
    for field, value in message.ListFields():
        if field.message_type is not None:
            for each in value if field.label == field.LABEL_REPEATED else [value]:
                yield from messages_in(each)


class Coverage:
    """Tracks the methods, fields and enum values of the covered services that no request has used yet."""

    SERVICES = {f'etcdserverpb.{name}' for name in ('KV', 'Lease', 'Watch', 'Auth')}
    # Added in etcd 3.7.
    EXCLUDED = {'RangeStream'}

    def __init__(self, methods: dict[str, Method]) -> None:
        self.missing: set[str] = set()
        for name, method in methods.items():
            if (method.service in self.SERVICES or name in WEIGHTS) and name not in self.EXCLUDED:
                self.missing.add(name)
                self.expect(method.request.DESCRIPTOR)

    def expect(self, descriptor: Any) -> None:
        for field in descriptor.fields:
            if field.full_name not in self.missing:
                self.missing.add(field.full_name)
                if field.enum_type is not None:
                    self.missing.update(f'{field.full_name}={each.number}' for each in field.enum_type.values
                                        if each.number != 0)
                if field.message_type is not None:
                    self.expect(field.message_type)

    def record(self, step: Step) -> None:
        if not self.missing:
            return
        self.missing.discard(step.method)
        for message in (each for request in step.requests for each in messages_in(request)):
            for field, value in message.ListFields():
                self.missing.discard(field.full_name)
                if field.enum_type is not None:
                    values = value if field.label == field.LABEL_REPEATED else [value]
                    self.missing.difference_update(f'{field.full_name}={each}' for each in values)
