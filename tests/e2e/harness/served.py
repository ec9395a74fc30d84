"""A simulated cluster behind `lockstep-sim serve`."""

import json
import re

from .cluster import Cluster


class ServedCluster(Cluster):
    """Its members accept requests like real ones, but share one process and one log."""

    def __init__(self, programs):
        super().__init__(programs)
        self.url = ''  # of the control port

    def serve(self, simulator, *flags):
        """Starts the simulator, and waits until it, or its command, has printed the environment variables."""
        first = self[1].spawn(simulator, 'serve', *flags)

        def variable(name):
            return first.wait(name, lambda: re.search(f'{name}=(.*)\n', first.log()))[1]
        self.url = variable('LOCKSTEP_SIM_URL')
        for index, port in enumerate(re.findall(r':(\d+)', variable('LOCKSTEP_ENDPOINTS'))):
            member = self.add() if index else first
            member.client_port, member.process = int(port), first.process
        return self

    def control(self, verb, argument='', status=200):
        """Posts to the control port, and returns the response."""
        response = self[1].request('POST', f'/{verb}', argument, port=int(self.url.rpartition(':')[2]))
        assert response.status == status, response
        return json.loads(response.body)

    def inject(self, fault):
        self.control('inject', fault)

    def finish(self, code=0):
        """Stops the simulator, checks its exit code, and returns its log."""
        assert self[1].stop() == code, self[1].log()
        return self[1].log()
