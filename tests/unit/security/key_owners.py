"""Operators and hosts for the tests of the cluster's SSH keys."""

from dataclasses import replace
from pathlib import Path

from mesosctl.facts import Facts, make_typical_facts
from mesosctl.facts.ssh import SshFacts
from mesosctl.model import Cluster, Host, Role
from mesosctl.operations.parts import key_files as keys

HOST = Host(name="m1", address="192.0.2.1", roles=frozenset({Role.MASTER}))
COLLEAGUE = "ssh-ed25519 AAAAC3colleague mesosctl-c1 bea@desk"


def operator(state: Path) -> Cluster:
    """The cluster as an operator with that state folder has it, keys made."""
    cluster = Cluster(name="c1", path=state / "inventory.yaml", hosts=(HOST,), state_dir=state)
    return replace(cluster, keys=keys.ensure_keys(cluster))


def host_with(cluster: Cluster | None = None, *operators: str, **ssh: object) -> Facts:
    """A master that holds the nodes' key of a control machine, and accepts some operators."""
    node_key = cluster.keys.node_private if cluster else None
    facts = SshFacts(operator_keys={"root": operators}, has_node_key=bool(node_key), node_key=node_key, **ssh)  # type: ignore[arg-type]
    return replace(make_typical_facts("debian"), ssh=facts)
