"""Users and roles for tests, through the JSON gateway. Each user's password is its name and '-secret'."""

from etcd_members import b64

FAST = '--bcrypt-cost=4'


def password(user):
    return f'{user}-secret'


def done(response):
    assert 'code' not in response, response
    return response


def log_in(member, user):
    """Options for member.call()."""
    token = done(member.call('auth/authenticate', {'name': user, 'password': password(user)}))['token']
    return {'headers': {'Authorization': token}}


def permission(prefix):
    return {'key': b64(f'{prefix}/'), 'range_end': b64(f'{prefix}0')}


def add_user(member, user, **options):
    """With a role of its name, which may read and write the keys under NAME/."""
    for path, request in (('user/add', {'name': user, 'password': password(user)}),
                          ('role/add', {'name': user}),
                          ('role/grant', {'name': user, 'perm': {'permType': 'READWRITE', **permission(user)}}),
                          ('user/grant', {'user': user, 'role': user})):
        done(member.call(f'auth/{path}', request, **options))


def enable(member):
    """With the users root and alice."""
    add_user(member, 'root')
    add_user(member, 'alice')
    done(member.call('auth/enable'))
