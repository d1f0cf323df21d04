"""Refuses a change of the inventory's `defaults` that is probably unintended, or that a rollback could not undo.

The cluster's servers remember its edition. An inventory with an older edition is usually an outdated checkout.

A newer edition changes the hosts' configuration, and `mesosctl rollback` cannot undo that. So the edition must not be
raised while an upgrade can still be rolled back.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from mesosctl.facts import Facts
from mesosctl.model import Cluster
from mesosctl.problems import Problem
from mesosctl.tasks.record import edition


def find_refusals(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Refuse to lower the cluster's edition, and refuse to raise it while the last upgrade can still be rolled back."""
    recorded = edition.read_recorded(cluster, facts)
    # If no host has ever been part of a cluster, there is no earlier edition to protect.
    if edition.choose_for_record(cluster) < recorded and not all(map(edition.is_unused_host, facts.values())):
        yield _refuse_older_edition(cluster, recorded)

    upgraded = tuple(name for name, host_facts in facts.items() if host_facts.can_roll_back)
    if upgraded and edition.moves_to_later_edition(cluster, facts):
        yield Problem(
            "edition-rollback",
            upgraded,
            f"the last upgrade can still be rolled back, but not with edition {cluster.defaults} of the defaults",
            "keep the new version with `mesosctl upgrade --finalize`, or undo the change of `defaults`",
        )


def check_before_upgrade(cluster: Cluster, facts: Mapping[str, Facts]) -> list[Problem]:
    """Return a refusal if the inventory raises the edition. Call this only if the hosts also need an upgrade.

    The upgrade would promise a rollback to the present version, but that rollback could not undo the new edition.
    """
    if not edition.moves_to_later_edition(cluster, facts):
        return []
    what = f"the hosts need an upgrade, and its rollback could not undo edition {cluster.defaults} of the defaults"
    fix = "undo the change of `defaults`, run `mesosctl upgrade` and `mesosctl upgrade --finalize`, and change it again"
    return [Problem("edition-rollback", (), what, fix)]


def _refuse_older_edition(cluster: Cluster, recorded: int) -> Problem:
    """Return the refusal for an inventory whose edition is older than `recorded`, the cluster's edition."""
    has_edition = f"the cluster has edition {recorded} of the defaults"
    # An inventory that omits `defaults` normally takes the edition from the cluster. It gets an older edition only if
    # this version of mesosctl does not know the cluster's edition.
    if cluster.origins.takes_edition_from_hosts:
        return Problem("edition-older", (), f"{has_edition}, which this mesosctl does not know", "use a later mesosctl")

    declared = f"edition {cluster.defaults}" if cluster.defaults else "none"
    fix = f"update your checkout of the inventory, or set `defaults: {recorded}`"
    return Problem("edition-older", (), f"{has_edition}, and the inventory has {declared}", fix, may_be_accepted=True)
