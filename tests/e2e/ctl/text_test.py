"""Files and standard input are UTF-8, with or without a byte-order mark. Values are bytes."""

import pytest

ADVICE = ':1: the text is not UTF-8: save it as UTF-8'


@pytest.fixture(scope='module')
def node(new_module_cluster):
    member = new_module_cluster()[1].start('--bcrypt-cost=4')
    member.cluster.leader()
    return member


@pytest.mark.parametrize('encoding', ['utf-16', 'utf-16-le', 'latin-1'])
def test_other_encodings_are_refused(node, tmp_path, encoding):
    file = tmp_path / 'input'
    for text, arguments in (('geheim\xe4', ['user', 'add', 'a']), ('geheim\xe4', ['--user=a', 'get', 'k']),
                            ('then put k \xe4', ['txn', '-']), ('then put k \xe4', ['txn', '--file', file]),
                            ('{"key": "k", "value": "\xe4"}', ['import', '-']),
                            ('{"key": "k", "value": "\xe4"}', ['import', file]),
                            ('\xe4', ['--cacert', file, 'get', 'k'])):
        file.write_bytes(f'{text}\r\n'.encode(encoding))
        error = node.ctl(*arguments, stdin=file.read_bytes(), code=2).stderr
        assert f'{file if file in arguments else "standard input"}{ADVICE}' in error, arguments
    assert not node.kvs()


def test_values_are_bytes(member):
    member.start().cluster.leader()
    member.ctl('put', 'k', '-', stdin=b'\xef\xbb\xbf\xe4\0')
    assert [kv['value'] for kv in member.kvs().values()] == ['77u/5AA=']


def test_byte_order_mark_is_no_part_of_a_password(member):
    member.start('--bcrypt-cost=4').cluster.leader()
    member.ctl('user', 'add', 'root', stdin='\ufeffsecret\r\n'.encode())
    member.ctl('user', 'grant-role', 'root', 'root')
    member.ctl('auth', 'enable')
    member.ctl('--user=root:secret', 'put', 'k', 'v')
