"""Assembles container images as OCI archives, without a container engine."""

import hashlib
import io
import json
import re
import shutil
import tarfile

import yaml  # type: ignore[import]

from harness import ROOT, run

REPOSITORY = 'registry.example.org/lockstep'
VERSION = yaml.safe_load((ROOT / 'server/packaging/helm/lockstep/Chart.yaml').read_text())['appVersion']
MEDIA_TYPE = 'application/vnd.oci.image.'


class Image:
    """A root file system, and its OCI configuration."""

    def __init__(self, name, root, config):
        self.name, self.root, self.config = name, root, config

    def save(self, path):
        with tarfile.open(path, 'w') as archive:
            def add(name, data):
                member = tarfile.TarInfo(name)
                member.size = len(data)
                archive.addfile(member, io.BytesIO(data))

            def blob(kind, content):
                data = content if isinstance(content, bytes) else json.dumps(content).encode()
                digest = hashlib.sha256(data).hexdigest()
                add(f'blobs/sha256/{digest}', data)
                return {'mediaType': MEDIA_TYPE + kind, 'digest': f'sha256:{digest}', 'size': len(data)}

            files = io.BytesIO()
            with tarfile.open(fileobj=files, mode='w') as tar:
                tar.add(self.root, '.')
            layer = blob('layer.v1.tar', files.getvalue())
            config = blob('config.v1+json', {'architecture': 'amd64', 'os': 'linux', 'config': self.config,
                                             'rootfs': {'type': 'layers', 'diff_ids': [layer['digest']]}})
            manifest = blob('manifest.v1+json', {'schemaVersion': 2, 'mediaType': MEDIA_TYPE + 'manifest.v1+json',
                                                 'config': config, 'layers': [layer]})
            manifest['annotations'] = {'io.containerd.image.name': self.name}
            add('index.json', json.dumps({'schemaVersion': 2, 'manifests': [manifest]}).encode())
            add('oci-layout', b'{"imageLayoutVersion": "1.0.0"}')


def lockstep_image(programs, root):
    """What the last stage of the Containerfile declares, with these programs."""
    run(ROOT / 'server/packaging/image_root.sh', programs, root)
    stage = (ROOT / 'server/packaging/Containerfile').read_text().rpartition('\nFROM scratch\n')[2]
    declared = dict(line.split(' ', 1) for line in stage.splitlines())
    assert list(declared) == ['COPY', 'USER', 'ENV', 'EXPOSE', 'ENTRYPOINT'], declared
    return Image(f'{REPOSITORY}:{VERSION}', root, {
        'User': declared['USER'], 'Env': declared['ENV'].split(), 'Entrypoint': json.loads(declared['ENTRYPOINT']),
        'ExposedPorts': {f'{port}/tcp': {} for port in declared['EXPOSE'].split()}})


def sandbox_image(root):
    """Holds a pod's namespaces, like Kubernetes' image `pause`."""
    program = '/usr/bin/sleep'
    for file in (program, *re.findall(r'(/\S+) \(0x', run('ldd', program).stdout)):
        (root / file[1:]).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(file, root / file[1:])
    return Image('registry.example.org/sandbox:1', root, {'Entrypoint': [program, 'infinity']})
