"""Inspect.GetDiagnostics returns settings and metrics, and no secret. auth_routes_test.py checks who may call it."""

from harness.rpc import MODULES, TIMEOUT_S, Client, open_channel


def diagnostics(member):
    """Returns the encoded response, whose fields are text."""
    with open_channel(member.client) as channel:
        call = channel.unary_unary('/lockstep.v1.Inspect/GetDiagnostics')
        return call(b'', timeout=TIMEOUT_S, wait_for_ready=True).decode(errors='replace')


def test_effective_settings_and_metrics_without_a_quorum(new_cluster):
    cluster = new_cluster(3)
    text = diagnostics(cluster[1].start('--history-age-ms=2s'))
    for expected in ('\nhistory-age-ms = 2000\n', '\nbackup-keep = 24\n', cluster[3].peer, '\nlockstep_leader_id 0\n'):
        assert expected in text


def test_reflection_lists_the_service(member):
    reflect = Client(member.start()).method('ServerReflectionInfo', MODULES['reflection_v1'], 'stream_stream')
    assert 'lockstep.v1.Inspect' in str(next(reflect(iter([{'list_services': ''}]), TIMEOUT_S)))


def test_log_format_of_etcd_mode_has_no_native_name(etcd_member):
    text = diagnostics(etcd_member.start())
    assert '\nlog-format = ""\n' in text and '\nslow-request-ms = 300\n' in text
    etcd_member.stop()
    assert '\nslow-request-ms = 2000\n' in diagnostics(etcd_member.start('--warning-unary-request-duration=2s'))


def test_secrets_are_omitted(etcd_member):
    (etcd_member.directory / 'SECRET').write_text('SECRET' * 8)
    text = diagnostics(etcd_member.start(
        '--initial-cluster-token=SECRET', '--discovery-user=user:SECRET', '--discovery-password=SECRET',
        '--auth-token=jwt,sign-method=HS256,priv-key=SECRET', '--cors=http://user:SECRET@127.0.0.1'))
    assert '\nauth-token = jwt\n' in text and '\n--name = m1\n' in text
    assert 'SECRET' not in text
