"""Checks, for `mesosctl check`, that a cluster uses the latest edition of the inventory's defaults.

The inventory selects an edition with a line such as `defaults: 1`, and `cluster.defaults` is that number. The check
lists the settings that the latest edition would add, and tells the operator how to switch.

`cluster.origins` records where the cluster's settings came from: from the edition, or from the inventory itself.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from mesosctl.facts import Facts
from mesosctl.inventory.editions import LATEST, apply_edition
from mesosctl.model import Cluster, Role, origins
from mesosctl.problems import Problem, Severity
from mesosctl.tasks.mesos.python import has_own_marathon

_DOCS_HINT = "`mesosctl explain docs/reference/editions.md` shows what that changes"


def check_edition(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Yield a warning if the latest edition would add settings to the cluster, and otherwise an OK result.

    A cluster that has neither an edition nor agents gets no result.
    """
    if cluster.defaults:
        yield _compare_with_latest(cluster, facts)
        return

    if not cluster.with_role(Role.AGENT):
        return
    # `missing_defaults` has the unset keys that edition 1 would set. Leave out the key `secure`, because another check,
    # `authentication`, already warns about a cluster without passwords.
    missing = sorted(cluster.origins.missing_defaults - {"secure"})
    missing += [key for key in _list_added_keys(cluster, facts) if key not in missing]
    if not missing:
        yield _make_ok_result("the inventory has the settings for production")
        return

    # Recommend `mesosctl secure` before the edition. With the edition, Marathon registers with the master under a
    # principal (a login name). The master normally refuses to let a registered Marathon change its principal, and only
    # `mesosctl secure` can make that change.
    secure_first = "" if cluster.secure else "run mesosctl secure, then "
    ingress_hint = "" if cluster.with_role(Role.INGRESS) else ". For host names and HTTPS, give a host the role ingress"
    yield Problem(
        "defaults",
        (),
        f"the inventory has no edition of the defaults, and does not set {', '.join(missing)}",
        f"{_explain_finalizing(facts)}{secure_first}add `defaults: {LATEST}` and run mesosctl bootstrap. "
        f"{_DOCS_HINT}{ingress_hint}",
        severity=Severity.WARNING,
    )


def _compare_with_latest(cluster: Cluster, facts: Mapping[str, Facts]) -> Problem:
    """Return the result for a cluster that already has an edition."""
    # If the inventory has no `defaults` line, the edition's number was read from the cluster's hosts.
    owner = "cluster" if cluster.origins.takes_edition_from_hosts else "inventory"
    current_edition = f"the {owner} has edition {cluster.defaults} of the defaults"
    notes = origins.describe_left_out(cluster.origins.left_out)  # why some of the edition's defaults are not applied
    added_keys = _list_added_keys(cluster, facts)
    if not added_keys:
        return _make_ok_result("; ".join((current_edition, *notes)))

    return Problem(
        "defaults",
        (),
        "; ".join((current_edition, f"edition {LATEST} also sets {', '.join(added_keys)}", *notes)),
        f"{_explain_finalizing(facts)}set `defaults: {LATEST}` and run mesosctl bootstrap, which restarts no task. "
        f"{_DOCS_HINT}",
        severity=Severity.WARNING,
    )


def _list_added_keys(cluster: Cluster, facts: Mapping[str, Facts]) -> list[str]:
    """Return the inventory keys that only the latest edition sets, and the cluster's current edition does not."""
    keys = apply_edition(cluster, LATEST).origins.edition - cluster.origins.edition
    # This default does not apply to a Marathon that the operator has installed.
    if _has_own_marathon(cluster, facts):
        keys -= {"marathon.flags.enable_features"}
    return sorted(keys)


def _has_own_marathon(cluster: Cluster, facts: Mapping[str, Facts]) -> bool:
    """Whether some host runs a Marathon that the operator has installed, instead of mesosctl's."""
    return any(has_own_marathon(cluster, host, facts[host.name]) for host in cluster.hosts if host.name in facts)


def _explain_finalizing(facts: Mapping[str, Facts]) -> str:
    """Return the advice to finalize the last upgrade first, or "" if there is no upgrade to finalize.

    After an upgrade, hosts keep the previous release for a rollback, until `mesosctl upgrade --finalize` is run.
    """
    can_roll_back = any(host_facts.can_roll_back for host_facts in facts.values())
    return "after mesosctl upgrade --finalize, " if can_roll_back else ""


def check_ignored_secrets(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Warn if `marathon.secrets` is set, although the operator has installed a Marathon that ignores this setting.

    Only mesosctl's Marathon supports the setting. The validation of the inventory cannot find this mistake, because
    only the hosts know which Marathon they run.
    """
    if cluster.marathon.secrets and _has_own_marathon(cluster, facts):
        message = f"marathon.secrets has no effect on your own Marathon in {cluster.marathon.home}"
        yield Problem("defaults", (), message, "remove it from the inventory", severity=Severity.WARNING)


def _make_ok_result(message: str) -> Problem:
    return Problem("defaults", (), message, severity=Severity.OK)
