"""Detects that the machine which runs mesosctl has an outdated inventory or outdated secrets for a cluster.

Such a machine uses the wrong protocol or password, so a healthy cluster would look broken. `status` and `doctor` use
this module to blame the machine instead of the cluster.
"""

from collections.abc import Mapping

from mesosctl.engine.scripts import render_script
from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster
from mesosctl.model.vault import parse_authorities
from mesosctl.problems import Problem
from mesosctl.tasks.common import configuration_directory
from mesosctl.tasks.safety_checks import authority, identity


def build_ca_query(cluster: Cluster) -> str:
    """Return the shell commands with which a host reports the certificate authorities (CAs) that it trusts."""
    return render_script("facts/authorities.sh", {"_conf": configuration_directory(cluster)})


def check_up_to_date(cluster: Cluster, answers: Mapping[str, PrintedValues]) -> Problem | None:
    """Return a problem if this machine's inventory or secrets do not match the CAs that the hosts trust, or else None.

    `answers` has each host's output of `build_ca_query`.
    """
    trusted = {name: parse_authorities(answer.first("authorities")) for name, answer in answers.items()}
    return authority.check_machine_is_current(cluster, trusted)


def makes_status_misleading(mismatch: Problem | None) -> bool:
    """Whether a mismatch between this machine and the hosts makes the status that the hosts report meaningless.

    That is so only if the inventory is wrong: it does not know that the cluster is secured, or it lists the wrong
    hosts. Outdated secrets do not matter, because each host queries its services with its own passwords.
    """
    return mismatch is not None and mismatch.id in (
        authority.CLUSTER_SECURED,
        identity.OTHER_CLUSTER,
        identity.OTHER_MEMBER,
    )
