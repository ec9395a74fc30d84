"""etcd's errors. Clients match both the code and the message."""

from notation import Error


def invalid(text: str) -> Error:
    return Error('INVALID_ARGUMENT', 'etcdserver: ' + text)


def refused(text: str) -> Error:
    return Error('FAILED_PRECONDITION', 'etcdserver: ' + text)


KEY_MISSING = invalid('key is not provided')
KEY_NOT_FOUND = invalid('key not found')
VALUE_PROVIDED = invalid('value is provided')
LEASE_PROVIDED = invalid('lease is provided')
TOO_MANY_OPERATIONS = invalid('too many operations in txn request')
DUPLICATE_KEY = invalid('duplicate key given in txn request')
SORT_OPTION = invalid('invalid sort option')
TOO_LARGE = invalid('request is too large')
MEMBER_URLS = invalid('given member URLs are invalid')
USER_NAME_EMPTY = invalid('user name is empty')
ROLE_NAME_EMPTY = invalid('role name is empty')
LOGIN_FAILED = invalid('authentication failed, invalid user ID or password')
AUTH_MANAGEMENT = invalid('invalid auth management')
PERMISSION_MISSING = invalid('permission not given')

COMPACTED = Error('OUT_OF_RANGE', 'etcdserver: mvcc: required revision has been compacted')
FUTURE = Error('OUT_OF_RANGE', 'etcdserver: mvcc: required revision is a future revision')
LEASE_TOO_LONG = Error('OUT_OF_RANGE', 'etcdserver: too large lease TTL')
NO_SPACE = Error('RESOURCE_EXHAUSTED', 'etcdserver: mvcc: database space exceeded')
NO_LEASE = Error('NOT_FOUND', 'etcdserver: requested lease not found')
NO_MEMBER = Error('NOT_FOUND', 'etcdserver: member not found')
LEASE_EXISTS = refused('lease already exists')
CORRUPT = Error('DATA_LOSS', 'etcdserver: corrupt cluster')
DENIED = Error('PERMISSION_DENIED', 'etcdserver: permission denied')
BAD_TOKEN = Error('UNAUTHENTICATED', 'etcdserver: invalid auth token')
