"""Kubernetes' controller runs a CronJob for six minutes, through its API server.

usage: lockstep-sim serve --clock virtual -- python3 kubernetes_virtual.py KUBERNETES_BIN
"""

import os
import sys
import tempfile
import time

from control_plane import Kubernetes

POD = {'spec': {'restartPolicy': 'Never', 'containers': [{'name': 'work', 'image': 'example.invalid/work'}]}}


def main() -> None:
    with tempfile.TemporaryDirectory() as directory:
        kubernetes = Kubernetes(sys.argv[1], directory, os.environ['ETCDCTL_ENDPOINTS'], compaction_seconds=300)
        api = kubernetes.api
        jobs = '/apis/batch/v1/namespaces/default'
        api.create(f'{jobs}/cronjobs', 'CronJob', 'batch/v1', 'tick',
                   spec={'schedule': '*/2 * * * *', 'jobTemplate': {'spec': {'template': POD}}})
        time.sleep(365)
        created = [pod['metadata']['creationTimestamp']
                   for pod in api.request('/api/v1/namespaces/default/pods')['items']]
        assert len(created) in (3, 4), f'{created}\n{kubernetes.log_tails()}'
        lease = api.request('/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-controller-manager')
        assert lease['spec']['leaseTransitions'] == 0, kubernetes.log_tails()
        print('# the controller created pods at', *created)


if __name__ == '__main__':
    main()
