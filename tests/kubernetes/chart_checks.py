"""Checks the chart's validation, and submits its objects to the API server. Each `yield` names the next step."""

import json
import re

import yaml  # type: ignore[import]

from cluster import CHART, Namespace, start_control_plane
from harness import run
from image import VERSION, lockstep_image

TLS = {'peerSecret': 'peer', 'serverSecret': 'server', 'clientSecret': 'client'}

VALID = {
    'defaults': {},
    'one member without backups': {'replicas': 1, 'backup': {'enabled': False}},
    'mutual TLS': {'replicas': 5, 'tls': TLS},
    'a restore': {'clusterName': 'new', 'restore': {'snapshot': 'a.snapshot', 'flags': ['--revision=7']}},
    'a recovery': {'clusterName': 'new', 'recover': {'pod': 'orders-2', 'flags': ['--salvage']}},
    'all other values': {
        'image': {'repository': 'host:5000/a/b', 'tag': '1', 'pullPolicy': 'Always', 'pullSecrets': ['pull']},
        'fullnameOverride': 'n' * 52, 'clusterDomain': 'example.org', 'storage': {'size': '1Ti', 'className': 'fast'},
        'backup': {'existingClaim': 'shared', 'interval': '1h30m', 'keep': 1000000}, 'shutdownTimeoutSeconds': 60,
        'settings': {'cache-bytes': 67108864, 'lease-reads': True, 'audit-log': '/data/$(POD_NAME) "a": #b'},
        'allowMove': True, 'minReadySeconds': 0, 'existingJoinSecret': 'join', 'networkPolicy': 'always',
        'resources': {'limits': {'memory': '4Gi'}}, 'antiAffinity': 'preferred',
        'nodeSelector': {'disk': 'ssd'}, 'tolerations': [{'operator': 'Exists'}], 'podAnnotations': {'a': 'b: c'},
        'priorityClassName': 'system-cluster-critical',
        'podSecurityContext': {'runAsUser': None, 'runAsGroup': None, 'fsGroup': None},
        'extraVolumes': [{'name': 'jwt', 'secret': {'secretName': 'jwt'}}],
        'extraVolumeMounts': [{'name': 'jwt', 'mountPath': '/jwt'}]},
}

INVALID = [
    ({'image': {'repository': ''}}, 'image.repository is required'),
    ({'image': {'repository': 'a/b:1'}}, 'repository'),
    ({'replicas': 0}, 'replicas'),
    ({'replica': 3}, 'replica'),
    ({'fullnameOverride': 'n' * 53}, 'fullnameOverride'),
    ({'storage': {'size': '8'}}, 'size'),
    ({'backup': {'interval': '60'}}, 'interval'),
    ({'backup': {'keep': 0}}, 'keep'),
    ({'backup': {'enabled': False, 'existingClaim': 'a'}}, 'needs backup.enabled'),
    ({'tls': {'enabled': True}}, 'enabled'),
    ({'tls': {**TLS, 'peerSecret': ''}}, 'needs tls.peerSecret'),
    ({'tls': {**TLS, 'serverSecret': ''}}, 'needs tls.serverSecret'),
    ({'tls': {**TLS, 'clientSecret': 'peer'}}, 'different CAs'),
    ({'tls': TLS, 'existingJoinSecret': 'a'}, 'either existingJoinSecret'),
    ({'restore': {'snapshot': 'a'}}, 'set clusterName'),
    ({'restore': {'claim': 'a'}}, 'need restore.snapshot'),
    ({'recover': {'flags': ['--salvage']}}, 'needs recover.pod'),
    ({'clusterName': 'new', 'restore': {'snapshot': 'a'}, 'backup': {'enabled': False}}, 'needs restore.claim'),
    ({'clusterName': 'new', 'restore': {'snapshot': 'a'}, 'recover': {'pod': 'orders-0'}}, 'not both'),
    ({'clusterName': 'new', 'recover': {'pod': 'orders-3'}}, 'orders-0 to orders-2'),
]


def expand(text, environment):
    """Kubernetes' expansion of $(NAME), in which $$ stands for $."""
    return re.sub(r'\$\$|\$\((\w+)\)', lambda found: environment.get(found[1], found[0]) if found[1] else '$', text)


def steps(paths):
    yield 'the control plane starts'
    shell = Namespace(paths, start_control_plane(paths).api, 'chart')

    def render(values):
        return shell.attempt(f'helm template orders {CHART} -f <(echo "image: {{repository: a}}") -f - <<<"$VALUES"',
                             VALUES=json.dumps(values))

    def objects(values):
        """Renders the objects, and adds a pod for each template, since Pod Security only warns about templates."""
        rendered = render(values)
        assert rendered.returncode == 0, rendered.stderr
        found = {each['kind'] + each['metadata']['name']: each for each in yaml.safe_load_all(rendered.stdout)}
        for owner in [each for each in found.values() if 'template' in each.get('spec', {})]:
            pod = json.loads(json.dumps(owner['spec']['template']['spec']))
            pod['volumes'] = pod.get('volumes', []) + [
                {'name': claim['metadata']['name'], 'persistentVolumeClaim': {'claimName': 'claim'}}
                for claim in owner['spec'].get('volumeClaimTemplates', [])]
            found[owner['kind']] = {'apiVersion': 'v1', 'kind': 'Pod', 'metadata': {'name': 'pod'}, 'spec': pod}
        return found

    def submit(found):
        return shell.attempt('kubectl create --dry-run=server --validate=strict --warnings-as-errors -f - <<<"$ALL"',
                             ALL=yaml.safe_dump_all(found.values()))

    def flags(found):
        return [expand(word, {'POD_NAME': 'pod'}) for word in found['StatefulSet']['spec']['containers'][0]['args']]

    yield 'the image runs, and has the version of the chart'
    image = lockstep_image(paths.programs, paths.work / 'image')
    printed = run('chroot', image.root, *image.config['Entrypoint'], '--version').stdout
    assert printed.split()[1] == VERSION and int(image.config['User'].partition(':')[0]) != 0, printed
    archive = shell.directory / 'image.tar'
    run('tar', '-C', image.root, '-cf', archive, '.')
    size = archive.stat().st_size
    run('gzip', archive)
    print(f'# image: {size / 1e6:.0f} MB as tar, {archive.with_suffix(".tar.gz").stat().st_size / 1e6:.0f} MB gzipped')

    yield 'helm lint'
    shell.sh(f'helm lint --strict {CHART} --set image.repository=a')

    for name, values in VALID.items():
        yield f'the API server accepts {name}'
        done = submit(objects(values))
        assert done.returncode == 0, done.stderr

    yield 'the API server refuses a misspelled field and a pod that may gain privileges'
    for field, error in (('readinesProbe', 'unknown field'), ('securityContext', 'violates PodSecurity')):
        found = objects({})
        found['StatefulSet']['spec']['containers'][0][field] = {}
        done = submit(found)
        assert done.returncode != 0 and error in done.stderr, done

    yield 'settings reach lockstepd as they were written'
    found = flags(objects(VALID['all other values']))
    assert {'--cache-bytes=67108864', '--lease-reads=true', '--audit-log=/data/$(POD_NAME) "a": #b',
            '--backup-keep=1000000', '--moved-from=0.0.0.0:7101'} <= set(found), found
    run(paths.programs / 'lockstepd', '--check-config',
        *(flag for flag in found if not flag.startswith(('--audit-log', '--peer-secret-file'))))

    yield 'flags reach the Jobs'
    for name, flag in (('a restore', '--revision=7'), ('a recovery', '--salvage')):
        assert flag in objects(VALID[name])['Job']['spec']['containers'][0]['args']

    yield 'an upgrade keeps the generated secret, and the policy that protects the peer port'
    assert '--peer-secret-file=/join/secret' in flags(objects({}))
    shell.sh('kubectl wait configmap kube-root-ca.crt --for create --timeout 1m')

    def upgrade():
        shell.sh(f'helm upgrade --install orders {CHART} --set image.repository=a')
        return [shell.attempt(f'kubectl get {what}').stdout for what in
                ('secret orders-join -o jsonpath={.data.secret}', 'networkpolicy orders-peers -o jsonpath={.spec}')]

    secret, policy = upgrade()
    peers = json.loads(policy)['ingress'][0]
    assert peers['ports'][0]['port'] == 7101 and peers['from'] == [{'podSelector': json.loads(policy)['podSelector']}]
    assert secret and upgrade() == [secret, policy]

    yield 'the chart widens no other policy'
    assert 'NetworkPolicyorders-peers' not in objects({})
    shell.sh('kubectl create -f - <<<"$DENY"', DENY=json.dumps({
        'apiVersion': 'networking.k8s.io/v1', 'kind': 'NetworkPolicy', 'metadata': {'name': 'deny'},
        'spec': {'podSelector': {}}}))
    assert upgrade() == [secret, '']

    yield 'the chart refuses wrong values, and settings that would override its own'
    own = {flag[2:].partition('=')[0] for flag in flags(objects({'tls': TLS})) + flags(objects({}))}
    for values, error in INVALID + [({'settings': {key: 'a'}}, key) for key in own]:
        done = render(values)
        assert done.returncode != 0 and error in done.stderr, (values, done.stderr)
