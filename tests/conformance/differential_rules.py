"""The requests that the differential test does not send, and the differences that it accepts."""

import dataclasses
from typing import Any, Callable

from differential_calls import Failure, Outcome
from differential_requests import (ALARM_ACTIVATE, MALFORMED_HASHES, OPEN_END, STABLE_SORT_MAX, TTL_MAX, State, Step,
                                   messages_in)

Version = tuple[int, ...]
EVERY_VERSION = (99,)
# The default of --max-request-bytes.
REQUEST_BYTES_MAX = 1536 * 1024


@dataclasses.dataclass(frozen=True)
class Rule:
    name: str
    reason: str
    function: Callable[..., Any]
    # The rule holds for versions of etcd before this one.
    before: Version


# function(step, state) returns true if the step must not be sent.
WITHHELD: list[Rule] = []
# function(step, state, etcd, lockstep) returns the two outcomes without the difference, or None if it is not there.
ACCEPTED: list[Rule] = []


def rule(rules: list[Rule], before: Version = EVERY_VERSION) -> Callable[[Any], Any]:
    """Registers a function as a rule of the same name. The docstring is the reason."""
    def add(function: Any) -> Any:
        rules.append(Rule(function.__name__, ' '.join(function.__doc__.split()), function, before))
        return function
    return add


def find_all(step: Step, name: str) -> list[Any]:
    """Returns the step's messages of this type, at any depth."""
    return [each for request in step.requests for each in messages_in(request) if each.DESCRIPTOR.name == name]


def is_reversed(span: Any) -> bool:
    return span.range_end not in (b'', OPEN_END) and span.range_end < span.key


def has_malformed_hash(step: Step) -> bool:
    return (step.method == 'UserChangePassword' and not step.request.password
            and step.request.hashedPassword in MALFORMED_HASHES)


def fails(outcome: Outcome, text: str = '') -> bool:
    return bool(outcome) and isinstance(outcome[-1], Failure) and text in outcome[-1].text


# Requests that crash etcd, or that have no defined response.

@rule(WITHHELD)
def unknown_alarm_action(step: Step, _: State) -> bool:
    """Crashes etcd."""
    return step.method == 'Alarm' and step.request.action not in range(3)


@rule(WITHHELD)
def put_that_keeps_part_of_a_deleted_key(step: Step, _: State) -> bool:
    """Crashes etcd: its check for duplicate keys overlooks a delete without an upper bound, and the put then fails
    in the middle of the transaction."""
    return step.method == 'Txn' and any(
        (put.ignore_value or put.ignore_lease) and delete.range_end == OPEN_END and put.key >= delete.key
        for delete in find_all(step, 'DeleteRangeRequest') for put in find_all(step, 'PutRequest'))


@rule(WITHHELD)
def long_list_of_permissions(step: Step, state: State) -> bool:
    """etcd's order of permissions with the same key is not defined in a longer list."""
    return step.method == 'RoleGrantPermission' and len(state.permissions.get(step.request.name, [])) >= STABLE_SORT_MAX


@rule(WITHHELD)
def permission_for_a_reversed_range(step: Step, state: State) -> bool:
    """Whether etcd permits a range that ends before its start depends on the shape of its tree of permissions."""
    return state.auth_enabled and step.caller.user not in (None, 'root') and any(
        is_reversed(each) for name in ('RangeRequest', 'DeleteRangeRequest', 'Compare', 'WatchCreateRequest')
        for each in find_all(step, name))


# Deliberate differences after which the states of the servers would differ.

@rule(WITHHELD)
def unknown_permission_type(step: Step, _: State) -> bool:
    """etcd stores a permission that permits nothing. Lockstep refuses it."""
    return step.method == 'RoleGrantPermission' and step.request.perm.permType not in range(3)


@rule(WITHHELD)
def unknown_alarm_type(step: Step, _: State) -> bool:
    """etcd lists an alarm that has no effect. Lockstep does not raise it."""
    return step.method == 'Alarm' and step.request.action == ALARM_ACTIVATE and step.request.alarm not in range(3)


@rule(WITHHELD)
def negative_revision_in_txn(step: Step, state: State) -> bool:
    """etcd treats the revision as compacted in a transaction, and as the current revision elsewhere. Lockstep always
    treats it as the current revision."""
    return step.method == 'Txn' and any(each.revision < min(state.compacted, 0)
                                        for each in find_all(step, 'RangeRequest'))


@rule(WITHHELD)
def zero_byte_in_password(step: Step, _: State) -> bool:
    """Lockstep refuses to set such a password, because the system's bcrypt would ignore the rest of it."""
    return step.method in ('UserAdd', 'UserChangePassword') and '\0' in step.request.password


@rule(WITHHELD)
def malformed_hash_without_use(step: Step, state: State) -> bool:
    """Lockstep refuses a hashedPassword that is not base64. etcd ignores it for a user who has no password."""
    return has_malformed_hash(step) and step.request.name in state.without_password


@rule(WITHHELD)
def second_grant_behind_same_key(step: Step, state: State) -> bool:
    """A second grant for a range replaces the first. etcd fails to, and keeps both, if the role has an earlier
    permission with the same key."""
    if step.method != 'RoleGrantPermission':
        return False
    ends = [end for key, end in state.permissions.get(step.request.name, []) if key == step.request.perm.key]
    return step.request.perm.range_end in ends[1:]


# Deliberate differences in responses.

Outcomes = tuple[Outcome, Outcome] | None


def is_denied(outcome: Outcome) -> bool:
    return any(fails(outcome, text) for text in ('permission denied', 'user name is empty', 'invalid auth token'))


def is_alarm(outcome: Outcome) -> bool:
    return fails(outcome, 'database space exceeded') or fails(outcome, 'corrupt cluster')


def is_progress(response: Any) -> bool:
    return not (isinstance(response, Failure) or response.created or response.canceled or response.events)


@rule(ACCEPTED)
def auth_status_is_public(step: Step, _: State, etcd: Outcome, lockstep: Outcome) -> Outcomes:
    """Anybody may ask whether authentication is enabled, as from etcd 3.7 on."""
    return ([], []) if step.method == 'AuthStatus' and is_denied(etcd) and not fails(lockstep) else None


@rule(ACCEPTED)
def permission_before_alarm(_: Step, state: State, etcd: Outcome, lockstep: Outcome) -> Outcomes:
    """If both errors apply to a write, etcd reports the alarm and Lockstep the missing permission."""
    return ([], []) if state.alarms and state.auth_enabled and is_alarm(etcd) and is_denied(lockstep) else None


@rule(ACCEPTED)
def argument_before_caller(step: Step, _: State, etcd: Outcome, lockstep: Outcome) -> Outcomes:
    """If both errors apply, etcd reports the caller or an alarm, and Lockstep an argument that is never valid."""
    match step.method:
        case 'LeaseGrant':
            is_invalid = step.request.TTL > TTL_MAX and fails(lockstep, 'too large lease TTL')
        case 'Compact':
            is_invalid = step.request.revision < 0 and fails(lockstep, 'has been compacted')
        case 'RoleGrantPermission':
            is_invalid = not step.request.HasField('perm') and fails(lockstep, 'permission not given')
        case _:
            is_invalid = False
    return ([], []) if is_invalid and (is_denied(etcd) or is_alarm(etcd)) else None


@rule(ACCEPTED)
def size_before_content(step: Step, _: State, etcd: Outcome, lockstep: Outcome) -> Outcomes:
    """If an oversized request has another error too, Lockstep reports the size and etcd the other error."""
    is_too_large = fails(lockstep, 'request is too large') and step.request.ByteSize() > REQUEST_BYTES_MAX
    is_invalid = fails(etcd) and etcd[-1].code in ('INVALID_ARGUMENT', 'UNAUTHENTICATED')
    return ([], []) if is_too_large and is_invalid else None


@rule(ACCEPTED)
def caller_before_password(_: Step, __: State, etcd: Outcome, lockstep: Outcome) -> Outcomes:
    """Lockstep checks the caller before it hashes a password, so only root learns that one is too long."""
    return ([], []) if fails(etcd, 'password length exceeds 72 bytes') and is_denied(lockstep) else None


@rule(ACCEPTED)
def hash_before_user(step: Step, _: State, etcd: Outcome, lockstep: Outcome) -> Outcomes:
    """If both errors apply, etcd reports the unknown user, and Lockstep the hashedPassword that is not base64."""
    is_case = has_malformed_hash(step) and fails(etcd, 'user name not found')
    return ([], []) if is_case and fails(lockstep, 'no password user') else None


@rule(ACCEPTED)
def lease_before_key(step: Step, _: State, etcd: Outcome, lockstep: Outcome) -> Outcomes:
    """For a put that keeps the value of a missing key and has an unknown lease, Lockstep always names the lease. etcd
    names the key if the put is in a transaction."""
    is_case = step.method == 'Txn' and any(put.ignore_value and put.lease for put in find_all(step, 'PutRequest'))
    return ([], []) if is_case and fails(etcd, 'key not found') and fails(lockstep, 'lease not found') else None


@rule(ACCEPTED)
def anonymous_asks_for_itself(step: Step, _: State, etcd: Outcome, lockstep: Outcome) -> Outcomes:
    """etcd lets an anonymous caller look up the user with the empty name, which never exists. Lockstep refuses."""
    is_case = step.method == 'UserGet' and not step.request.name and fails(etcd, 'user name not found')
    return ([], []) if is_case and fails(lockstep, 'user name is empty') else None


@rule(ACCEPTED)
def compaction_to_zero_again(step: Step, state: State, etcd: Outcome, lockstep: Outcome) -> Outcomes:
    """The compaction removes nothing. etcd accepts it only once, and Lockstep until something has been compacted."""
    is_case = step.method == 'Compact' and step.request.revision == state.compacted == 0
    return ([], []) if is_case and fails(etcd, 'has been compacted') and not fails(lockstep) else None


@rule(ACCEPTED)
def progress_just_before_the_start(step: Step, state: State, etcd: Outcome, lockstep: Outcome) -> Outcomes:
    """For a watcher that starts at the next revision, Lockstep reports the current one, from which a client would
    resume correctly. etcd ignores the progress request."""
    if any(each.start_revision == state.revision + 1 for each in find_all(step, 'WatchCreateRequest')):
        return etcd, [each for each in lockstep
                      if each in etcd or not (is_progress(each) and each.header.revision == state.revision)]
    return None


@rule(ACCEPTED)
def nested_read_during_corruption(step: Step, _: State, etcd: Outcome, lockstep: Outcome) -> Outcomes:
    """The alarm CORRUPT lets reads pass. etcd treats every nested transaction as a write, and Lockstep does not."""
    is_read = not find_all(step, 'PutRequest') and not find_all(step, 'DeleteRangeRequest')
    return ([], []) if len(find_all(step, 'TxnRequest')) > 1 and is_read and fails(etcd, 'corrupt cluster') else None


@rule(ACCEPTED)
def whole_compacted_revision(step: Step, state: State, etcd: Outcome, lockstep: Outcome) -> Outcomes:
    """If the compacted revision changed a key twice, a watch from there gets both events. etcd has lost the first."""
    if step.method != 'Watch' or state.compacted not in state.put_and_delete_revisions:
        return None
    return etcd, [each for each in lockstep if each in etcd or isinstance(each, Failure)
                  or not any(event.kv.mod_revision == state.compacted for event in each.events)]
