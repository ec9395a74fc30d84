"""Rules of the differential test for what etcd 3.4 and 3.5 do differently from the current 3.6, which Lockstep follows.

Some of these changes were also made in late patch releases of the older series. The rules ignore patch versions.
"""

from differential_calls import Failure, Outcome
from differential_requests import ALARM_ACTIVATE, ANONYMOUS, NO_ALARM, NOSPACE, OPEN_END, State, Step
from differential_rules import ACCEPTED, WITHHELD, Outcomes, fails, is_progress, is_reversed, find_all, rule

V3_5 = (3, 5)
V3_6 = (3, 6)


def is_root(step: Step, state: State) -> bool:
    """Whether every check of permissions is known to pass."""
    return not state.auth_enabled or (has_valid_token(step, state) and step.caller.user == 'root')


def has_valid_token(step: Step, state: State) -> bool:
    return step.caller.user in state.logged_in and step.caller.variant == 'latest'


@rule(WITHHELD, V3_5)
def auth_status(step: Step, _: State) -> bool:
    """The method does not exist."""
    return step.method == 'AuthStatus'


@rule(WITHHELD, V3_5)
def hashed_or_empty_password(step: Step, _: State) -> bool:
    """The field hashedPassword does not exist, and a change to an empty password stores it instead of no password."""
    return step.method == 'UserChangePassword' and not step.request.password


@rule(WITHHELD, V3_5)
def token_without_auth(step: Step, state: State) -> bool:
    """etcd refuses every token while authentication is disabled."""
    return not state.auth_enabled and (step.caller.user is not None or step.caller.token is not None)


@rule(WITHHELD, V3_5)
def login_with_invalid_token(step: Step, state: State) -> bool:
    """etcd refuses the login because of the token."""
    return step.method == 'Authenticate' and step.caller != ANONYMOUS and not has_valid_token(step, state)


@rule(WITHHELD, V3_6)
def bearer_prefix(step: Step, _: State) -> bool:
    """etcd treats the prefix as part of the token."""
    return step.caller.prefix != ''


@rule(WITHHELD, V3_6)
def long_password(step: Step, _: State) -> bool:
    """Depending on its version of bcrypt, etcd truncates a password to 72 bytes instead of refusing it."""
    return step.method in ('UserAdd', 'UserChangePassword') and len(step.request.password) > 72


@rule(WITHHELD, V3_5)
def invalid_permission(step: Step, _: State) -> bool:
    """etcd crashes without a permission, and stores one with an empty key or range."""
    if step.method != 'RoleGrantPermission':
        return False
    permission = step.request.perm
    return not permission.key or is_reversed(permission) or permission.key == permission.range_end != OPEN_END


@rule(WITHHELD, V3_6)
def permissions_of_root_role(step: Step, _: State) -> bool:
    """etcd lists what was granted to the role instead of all keys."""
    return step.method == 'RoleGet' and step.request.role == 'root'


@rule(WITHHELD, V3_6)
def unknown_sort_option(step: Step, _: State) -> bool:
    """etcd does not validate sort options, and crashes on an unknown target."""
    return any(each.sort_order not in range(3) or each.sort_target not in range(5)
               for each in find_all(step, 'RangeRequest'))


@rule(WITHHELD, V3_6)
def unchecked_caller(step: Step, state: State) -> bool:
    """etcd checks fewer permissions for compaction, alarms and leases."""
    if step.method in ('LeaseGrant', 'LeaseRevoke'):
        return state.auth_enabled and not has_valid_token(step, state)
    return (step.method in ('Compact', 'Alarm', 'LeaseTimeToLive', 'LeaseLeases', 'LeaseKeepAlive')
            and not is_root(step, state))


@rule(WITHHELD, V3_6)
def unchecked_during_alarm(step: Step, state: State) -> bool:
    """While an alarm is raised, etcd checks no permissions for requests that go through its log."""
    return bool(state.alarms) and step.method not in ('Range', 'Watch', 'Authenticate') and not is_root(step, state)


@rule(WITHHELD, V3_6)
def alarm_without_type(step: Step, _: State) -> bool:
    """etcd raises the alarm, and crashes if the request has no member either."""
    return step.method == 'Alarm' and step.request.action == ALARM_ACTIVATE and step.request.alarm == NO_ALARM


@rule(WITHHELD, V3_6)
def nested_put_without_space(step: Step, state: State) -> bool:
    """The alarm NOSPACE does not refuse puts in nested transactions."""
    if step.method != 'Txn' or all(alarm != NOSPACE for _, alarm in state.alarms):
        return False
    operations = [*step.request.success, *step.request.failure]
    return bool(find_all(step, 'PutRequest')) and not any(each.HasField('request_put') for each in operations)


@rule(WITHHELD, V3_6)
def both_types_of_alarm(step: Step, state: State) -> bool:
    """Only the type that was raised last has an effect, and clearing either type ends it."""
    return (step.method == 'Alarm' and step.request.action == ALARM_ACTIVATE
            and any(alarm != step.request.alarm for _, alarm in state.alarms))


@rule(WITHHELD, V3_6)
def unchecked_part_of_txn(step: Step, state: State) -> bool:
    """etcd checks no permissions for nested transactions, nor for the lease and prev_kv of a put in one."""
    return step.method == 'Txn' and not is_root(step, state) and (
        len(find_all(step, 'TxnRequest')) > 1 or any(put.lease or put.prev_kv for put in find_all(step, 'PutRequest')))


@rule(WITHHELD, V3_6)
def unchecked_end_of_watch(step: Step, state: State) -> bool:
    """For a watch without an upper bound, etcd checks the permission for the first key only."""
    return not is_root(step, state) and any(each.range_end == OPEN_END for each in find_all(step, 'WatchCreateRequest'))


@rule(WITHHELD, V3_6)
def watch_from_odd_revision(step: Step, state: State) -> bool:
    """etcd accepts a negative start, can lose a delete at the compacted revision, and can send events from before a
    start in the future."""
    return any(each.start_revision < 0 or 0 < each.start_revision == state.compacted
               or each.start_revision > state.revision + 1 for each in find_all(step, 'WatchCreateRequest'))


@rule(ACCEPTED, V3_6)
def progress_at_any_time(step: Step, _: State, etcd: Outcome, lockstep: Outcome) -> Outcomes:
    """etcd responds to a progress request even when the stream has no watcher, or one that is not up to date."""
    if step.method != 'Watch':
        return None
    return [each for each in etcd if not is_progress(each)], [each for each in lockstep if not is_progress(each)]


@rule(ACCEPTED, V3_6)
def puts_checked_before_ranges(step: Step, _: State, etcd: Outcome, lockstep: Outcome) -> Outcomes:
    """If two operations of a transaction fail, etcd reports the put instead of the earlier one."""
    is_put = fails(etcd, 'requested lease not found') or fails(etcd, 'key not found')
    return ([], []) if step.method == 'Txn' and is_put and fails(lockstep, 'required revision') else None


@rule(ACCEPTED, V3_5)
def alarm_without_header(step: Step, _: State, etcd: Outcome, lockstep: Outcome) -> Outcomes:
    """The response to Alarm has no header."""
    if step.method != 'Alarm' or isinstance(lockstep[0], Failure):
        return None
    return etcd, [type(lockstep[0])(alarms=lockstep[0].alarms)]
