"""Suggests the latest edition of the defaults to a cluster that lacks it, and says which defaults are left out."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from mesosctl.facts import Facts
from mesosctl.inventory.editions import LATEST, in_edition
from mesosctl.model import Cluster, Role, origins
from mesosctl.problems import Problem, Severity
from mesosctl.tasks.mesos.python import has_own_marathon

_EXPLAINED = "docs/inventory.md#defaults says what that changes"


def findings(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    if cluster.defaults:
        yield _of_edition(cluster, facts)
        return
    if not cluster.with_role(Role.AGENT):
        return
    missing = sorted(cluster.origins.missing_defaults - {"secure"})  # the check `authentication` is about that
    missing += [key for key in _gained(cluster, facts) if key not in missing]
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
        f"{_finalizing(facts)}{first}add `defaults: {LATEST}` and run mesosctl bootstrap. {_EXPLAINED}{more}",
        severity=Severity.WARNING,
    )


def _of_edition(cluster: Cluster, facts: Mapping[str, Facts]) -> Problem:
    owner = "cluster" if cluster.origins.omits_edition else "inventory"
    present = f"the {owner} has edition {cluster.defaults} of the defaults"
    notes = origins.notes(cluster.origins.left_out)
    gained = _gained(cluster, facts)
    if not gained:
        return _passed("; ".join((present, *notes)))

    return Problem(
        "defaults",
        (),
        "; ".join((present, f"edition {LATEST} also sets {', '.join(gained)}", *notes)),
        f"{_finalizing(facts)}set `defaults: {LATEST}` and run mesosctl bootstrap, which restarts no task. "
        f"{_EXPLAINED}",
        severity=Severity.WARNING,
    )


def _gained(cluster: Cluster, facts: Mapping[str, Facts]) -> list[str]:
    """The keys that the editions after the first would add to what the cluster has."""
    keys = in_edition(cluster, LATEST).origins.edition - cluster.origins.edition
    if _has_own_marathon(cluster, facts):
        keys -= {"marathon.flags.enable_features"}
    return sorted(keys)


def _has_own_marathon(cluster: Cluster, facts: Mapping[str, Facts]) -> bool:
    return any(has_own_marathon(cluster, host, facts[host.name]) for host in cluster.hosts if host.name in facts)


def _finalizing(facts: Mapping[str, Facts]) -> str:
    can_roll_back = any(of_host.can_roll_back for of_host in facts.values())
    return "after mesosctl upgrade --finalize, " if can_roll_back else ""


def ignored_secrets(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Only the hosts know which Marathon runs, so validation cannot say this."""
    if cluster.marathon.secrets and _has_own_marathon(cluster, facts):
        message = f"marathon.secrets has no effect on your own Marathon in {cluster.marathon.home}"
        yield Problem("defaults", (), message, "remove it from the inventory", severity=Severity.WARNING)


def _passed(message: str) -> Problem:
    return Problem("defaults", (), message, severity=Severity.OK)
