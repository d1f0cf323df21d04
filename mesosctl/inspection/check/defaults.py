"""Suggests the edition of the defaults to an inventory without one, and says which defaults are left out."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from mesosctl.facts import Facts
from mesosctl.inventory.editions import LATEST
from mesosctl.model import Cluster, Role, origins
from mesosctl.problems import Problem, Severity
from mesosctl.tasks.mesos.python import has_own_marathon


def findings(cluster: Cluster) -> Iterator[Problem]:
    if cluster.defaults:
        notes = origins.notes(cluster.origins.left_out)
        yield _passed("; ".join((f"the inventory has edition {cluster.defaults} of the defaults", *notes)))
        return
    if not cluster.with_role(Role.AGENT):
        return
    missing = sorted(cluster.origins.missing_defaults - {"secure"})  # the check `authentication` is about that
    if not missing:
        yield _passed("the inventory has the settings for production")
        return
    # The master refuses a new principal of a running Marathon, except while the cluster is being secured.
    first = "" if cluster.secure else "run mesosctl secure, then "
    more = "" if cluster.with_role(Role.INGRESS) else ". For host names and HTTPS, give a host the role ingress"
    yield Problem(
        "defaults",
        (),
        f"the inventory has no edition of the defaults, and does not set {', '.join(missing)}",
        f"{first}add `defaults: {LATEST}` and run mesosctl bootstrap. "
        f"docs/inventory.md#defaults says what that changes{more}",
        severity=Severity.WARNING,
    )


def ignored_secrets(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Only the hosts know which Marathon runs, so validation cannot say this."""
    surveyed = (host for host in cluster.hosts if host.name in facts)
    if cluster.marathon.secrets and any(has_own_marathon(cluster, host, facts[host.name]) for host in surveyed):
        message = f"marathon.secrets has no effect on your own Marathon in {cluster.marathon.home}"
        yield Problem("defaults", (), message, "remove it from the inventory", severity=Severity.WARNING)


def _passed(message: str) -> Problem:
    return Problem("defaults", (), message, severity=Severity.OK)
