"""The part of `mesosctl check` that tests whether Mesos' start scripts could log in to a host.

Scripts such as mesos-start-cluster.sh connect from a master to every host as root, with an SSH key that is called the
"nodes' key". mesosctl itself does not need this login, so a problem is only a warning.
"""

from collections.abc import Iterator

from mesosctl.facts import Facts
from mesosctl.inspection.check import HostView
from mesosctl.model import Cluster, Role
from mesosctl.problems import Problem


def check_root_login(view: HostView) -> Iterator[Problem]:
    """Yield a warning if the host's sshd refuses the masters' login as root, and otherwise an OK finding."""
    if setting := find_blocking_sshd_setting(view.cluster, view.facts):
        yield view.warning(
            "start-scripts",
            f"sshd refuses the masters' login as root ({setting}), so mesos-start-cluster.sh and the related scripts "
            "will not work here",
            "use mesosctl start-cluster and stop-cluster, which do not need that login",
        )
    else:
        yield view.ok("start-scripts", "sshd's settings let the masters log in as root")


def find_blocking_sshd_setting(cluster: Cluster, facts: Facts) -> str:
    """Return the setting of a host's sshd that refuses the nodes' key from one of the masters, or "" if none does."""
    is_restricted = cluster.hardening.restrict_node_key
    masters = cluster.with_role(Role.MASTER)
    obstacles = (facts.root_login.find_obstacle(master.ip, has_forced_command=is_restricted) for master in masters)
    return next(filter(None, obstacles), "")
