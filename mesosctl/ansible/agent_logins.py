"""Delays the switch of Mesos agents to their own credentials until playbooks have updated all masters.

`tasks/mesos/shared_login.py` describes the switch. A master that has not been updated would reject an agent's own
credential. A playbook may leave out some masters, so the control machine keeps a marker file for each updated master.
"""

from dataclasses import replace
from pathlib import Path

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role, SharedLogin
from mesosctl.tasks.mesos import shared_login


def keep_shared_login_if_needed(cluster: Cluster, host: Host, facts: Facts) -> Cluster:
    """Return the cluster, changed so that this host's agent keeps the shared credential if that is still necessary.

    It is necessary if the agent uses the shared credential now, and any master has no marker file yet.
    """
    if facts.mesos.logins.uses_shared and not all(
        _marker_path(cluster, master).exists() for master in cluster.with_role(Role.MASTER)
    ):
        return replace(cluster, shared_login=SharedLogin(agents=frozenset({host.name})))
    return cluster


def mark_master_updated(cluster: Cluster, host: Host, facts: Facts) -> None:
    """Create a master's marker file if the master is set up to accept the agents' own credentials.

    The file is created only during the switch, that is, while the master also accepts the shared credential.
    """
    if facts.mesos.logins.accepts_shared and shared_login.accepts_per_agent_credentials(facts):
        _marker_path(cluster, host).touch(mode=0o600)


def _marker_path(cluster: Cluster, master: Host) -> Path:
    return cluster.state_dir / f"ansible-logins-{master.name}"
