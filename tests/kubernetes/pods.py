"""Records what the kubelets report about pods."""

from control_plane import RequestError
from watching import watch


class Pod:
    """A pod with one container, as last reported. The record outlives the pod."""

    def __init__(self, cluster, pod):
        self.cluster, self.pod = cluster, pod
        self.name, self.uid = pod['metadata']['name'], pod['metadata']['uid']
        self.status: dict = {}  # of the container
        self.ip = ''
        self.is_deleted = self.is_gone = self.is_ready = False
        self.exits: dict[str, int] = {}  # exit codes by container ID
        self.killed_by_probe = False

    def update(self, kind, pod):
        self.pod = pod
        self.ip = pod['status'].get('podIP', self.ip)
        [self.status] = pod['status'].get('containerStatuses', [{}])
        for state in ('lastState', 'state'):
            ended = self.status.get(state, {}).get('terminated', {})
            if 'containerID' in ended:
                self.exits[ended['containerID']] = ended['exitCode']
        self.is_gone = kind == 'DELETED'
        self.is_deleted = self.is_gone or 'deletionTimestamp' in pod['metadata']
        self.is_ready = self.status.get('ready', False)

    @property
    def exit_codes(self):
        return list(self.exits.values())

    @property
    def restarts(self):
        return self.status.get('restartCount', 0)

    def log(self):
        """The log of the current container, or nothing if there is none."""
        try:
            return self.cluster.api.text(f'/api/v1/namespaces/{self.pod["metadata"]["namespace"]}/pods/{self.name}/log')
        except RequestError:
            return ''

    def pid(self):
        """The guest's ID of the container's process 1."""
        node = self.cluster.nodes.index(self.pod['spec']['nodeName'])
        container = self.status['containerID'].removeprefix('containerd://')
        return int(self.cluster.guest.sh(
            f'cat /nodes/{node}/run/containerd/io.containerd.runtime.v2.task/k8s.io/{container}/init.pid'))


def follow_pods(cluster, namespace, on_change):
    """Returns the namespace's pods by UID, and keeps that up to date. Calls on_change(pod, was_ready) after updates."""
    pods: dict[str, Pod] = {}

    def on_pod(kind, reported):
        pod = pods.setdefault(reported['metadata']['uid'], Pod(cluster, reported))
        was_ready = pod.is_ready
        pod.update(kind, reported)
        on_change(pod, was_ready)

    def on_event(_, event):
        if event.get('reason') == 'Killing' and 'probe' in event['message']:
            pods[event['involvedObject']['uid']].killed_by_probe = True

    watch(cluster.api, f'/api/v1/namespaces/{namespace}/pods', on_pod)
    watch(cluster.api, f'/api/v1/namespaces/{namespace}/events', on_event)
    return pods
