"""Folds the warnings that the latest edition of the defaults resolves into the advice to use that edition.

One line in the inventory, `defaults: N`, turns on many settings that each have their own warning. `mesosctl check`
lists all those warnings. `bootstrap` prints only the advice, so that it is not lost among them.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.facts.extras import Extra
from mesosctl.inspection.check import HostView
from mesosctl.inspection.check.all_checks import check_volume_trash
from mesosctl.inspection.check.clock import compute_median_offset
from mesosctl.inspection.check.defaults import check_edition
from mesosctl.inspection.check.memory import check_memory
from mesosctl.inspection.check.security import check_security
from mesosctl.inventory.editions import preview_latest_edition
from mesosctl.model import Cluster
from mesosctl.problems import Problem
from mesosctl.support.text import plural


def fold_into_edition_advice(
    warnings: Sequence[Problem], cluster: Cluster, facts: Mapping[str, Facts]
) -> list[Problem]:
    """Return the advice to use the latest edition, followed by the `warnings` that would remain with that edition.

    If the advice is not among the warnings, they are returned unchanged.
    """
    advice = next((result for result in check_edition(cluster, facts) if result in warnings), None)
    if not advice:
        return list(warnings)

    resolved = _check_settings(cluster, facts) - _check_settings(preview_latest_edition(cluster), facts)
    others = [warning for warning in warnings if warning != advice]
    folded = [warning for warning in others if (warning.id, warning.text) in resolved]

    text = "the inventory does not use the latest recommended settings for production"
    if folded:
        ids = ", ".join(dict.fromkeys(warning.id for warning in folded))
        text += f", which causes {plural(len(folded), 'more warning')} ({ids})"
    text += "; `mesosctl check -v` has the details"
    return [replace(advice, text=text), *(warning for warning in others if warning not in folded)]


def _check_settings(cluster: Cluster, facts: Mapping[str, Facts]) -> set[tuple[str, str]]:
    """Return the id and the text of each result of the checks that an edition affects."""
    results = [*check_security(cluster, facts), *check_volume_trash(cluster)]
    checked = {name: host_facts for name, host_facts in facts.items() if Extra.PREREQUISITES.is_in(host_facts)}
    median_clock = compute_median_offset(checked)
    for host in cluster.hosts:
        if host.name in checked:
            results.append(check_memory(HostView(cluster, host, checked, median_clock)))
    return {(result.id, result.text) for result in results}
