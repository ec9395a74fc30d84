"""Steps that the tests of several directories share: background load, and recovery from quorum loss."""

from .process import Repeater


class Loop(Repeater):
    """Calls function(0), function(1), ... on a thread, within a `with` block. `count` calls have returned."""

    def __init__(self, function, interval=0.0):
        self.function, self.interval, self.count = function, interval, 0

    def step(self):
        self.function(self.count)
        self.count += 1


def recover_arguments(member, cluster_name):
    """Returns the arguments of lockstepctl that make a stopped member the only member of a new cluster."""
    return ['recover', '--data-dir', member.data_dir, '--new-cluster-name', cluster_name, '--peer-address', member.peer,
            '--client-address', member.client, '--yes-lose-what-only-others-had']
