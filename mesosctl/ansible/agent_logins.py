"""Lets agents leave the credential that they shared only after playbooks have updated all masters.

A playbook may leave out the masters, so the control machine keeps a mark for each master that accepts the
agents' own credentials.
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role, SharedLogin
from mesosctl.tasks.earlier_releases import shared_login


def as_found(cluster: Cluster, host: Host, facts: Facts) -> Cluster:
    """The cluster in which the host's agent keeps the shared credential if a master may know no other."""
    if facts.mesos.logins.uses_shared and not all(
        _mark(cluster, master).exists() for master in cluster.with_role(Role.MASTER)
    ):
        return replace(cluster, shared_login=SharedLogin(agents=frozenset({host.name})))
    return cluster


def note_master(cluster: Cluster, host: Host, facts: Facts) -> None:
    """Record that a master's service is up to date. Only a cluster with the shared credential needs that."""
    if facts.mesos.logins.accepts_shared and shared_login.knows_logins(facts):
        _mark(cluster, host).touch(mode=0o600)


def _mark(cluster: Cluster, master: Host) -> Path:
    return cluster.state_dir / f"ansible-logins-{master.name}"
