"""Creates users and roles through the JSON gateway. Each user's password is NAME-secret."""

from .member import b64

FAST_BCRYPT = '--bcrypt-cost=4'
INVALID_TOKEN = 'etcdserver: invalid auth token'
PERMISSION_DENIED = 'etcdserver: permission denied'


def password(user):
    return f'{user}-secret'


def credentials(user):
    return {'name': user, 'password': password(user)}


def user_flag(user):
    return f'--user={user}:{password(user)}'


def new_token(member, user):
    return member.call('auth/authenticate', credentials(user))['token']


def with_token(token):
    """Returns options for a member's HTTP requests, as in member.put('k', **options)."""
    return {'headers': {'Authorization': token}}


def log_in(member, user):
    return with_token(new_token(member, user))


def permission(prefix):
    return {'key': b64(f'{prefix}/'), 'range_end': b64(f'{prefix}0')}


def add_user(member, user, **options):
    """Adds a user and a role of the same name, which may read and write the keys under NAME/."""
    for path, request in (('user/add', credentials(user)),
                          ('role/add', {'name': user}),
                          ('role/grant', {'name': user, 'perm': {'permType': 'READWRITE', **permission(user)}}),
                          ('user/grant', {'user': user, 'role': user})):
        member.call(f'auth/{path}', request, **options)


def enable_auth(member):
    """Adds the users root and alice, enables authentication, and returns the member."""
    add_user(member, 'root')
    add_user(member, 'alice')
    member.call('auth/enable')
    return member
