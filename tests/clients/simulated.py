"""The harness's Cluster, served by lockstep-sim, for run_session.py --simulated."""

import signal

from harness import ETCD_MODE, Background, Cluster, Member, run, wait


class SimulatedMember(Member):
    """Only one member may be down at a time, because `heal` ends all faults."""

    is_killed = False

    def is_running(self):
        return not self.is_killed and self.cluster.server.process.poll() is None

    def kill(self):
        self.cluster.control('inject', f'crash node={self.id} for=3600')
        self.is_killed = True
        assert not self.is_listening(), f'{self} has crashed, but its port is open'

    def pause(self):
        self.cluster.control('inject', f'pause node={self.id} for=3600')
        self.is_paused = True

    def resume(self):
        self.cluster.control('heal')
        self.is_killed = self.is_paused = False
        self.wait_listening()

    restart = resume

    def log(self, all_starts=False):
        return self.cluster.log_tails()


class SimulatedCluster(Cluster):
    """`programs` is the directory of lockstep-sim. The three members exist once start() has returned."""

    def __init__(self, programs):
        super().__init__(programs, 0, ETCD_MODE)
        self.simulator = self.programs / 'lockstep-sim'
        self.server = self.cleanup.enter_context(Background(self.simulator, 'serve', '--faults', 'none'))
        self.variables = {}

    def start(self):
        wait('the addresses of lockstep-sim', lambda: len(self.server.out) == 3)
        self.variables = dict(line.split('=') for line in self.server.out)
        for node_id, address in enumerate(self.variables['ETCDCTL_ENDPOINTS'].split(','), 1):
            self.members.append(SimulatedMember(self, node_id))
            self[node_id].client_port = int(address.partition(':')[2])
        return self

    def control(self, *arguments):
        run(self.simulator, *arguments, env=self.variables)

    def stop(self):
        """Asserts that no oracle has failed."""
        code = self.server.finish(signal.SIGTERM)
        assert code == 0, f'lockstep-sim exited with {code}'

    def log_tails(self):
        return '\n'.join(self.server.err[-30:])
