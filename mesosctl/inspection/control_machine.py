"""Finds out whether the fault is this control machine's: its inventory or its secrets are not the cluster's.

Such a machine asks with the wrong protocol or password, and would take a healthy cluster for a broken one.
"""

from __future__ import annotations

from collections.abc import Mapping

from mesosctl.engine.scripts import script
from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster
from mesosctl.model.vault import authorities
from mesosctl.problems import Problem
from mesosctl.tasks.common import configuration_directory
from mesosctl.tasks.safety_checks import authority, identity


def question(cluster: Cluster) -> str:
    """Shell commands that tell which authorities a host trusts."""
    return script("facts/authorities.sh", {"_conf": configuration_directory(cluster)})


def out_of_date(cluster: Cluster, answers: Mapping[str, PrintedValues]) -> Problem | None:
    """What this machine lacks, given the hosts' answers to the `question`."""
    trusted = {name: authorities(answer.first("authorities")) for name, answer in answers.items()}
    return authority.out_of_date(cluster, trusted)


def misleads(refusal: Problem | None) -> bool:
    """Whether the hosts' answers mean nothing. They ask their services with their own passwords, so only a wrong
    inventory matters."""
    return refusal is not None and refusal.id in (
        authority.CLUSTER_SECURED,
        identity.OTHER_CLUSTER,
        identity.OTHER_MEMBER,
    )
