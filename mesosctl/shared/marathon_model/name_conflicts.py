"""Finds the changes that would take away a host name, service port, DNS name or virtual IP (VIP) from another app.

Marathon refuses such changes, and the preview of a change reports them. Both functions compare Marathon's tree of
groups before the change (`old`) with the tree after the change (`new`).

Some names can be shared: for example, two apps can use one host name with different paths. But sharing also counts as a
conflict if the user may not change the other app. `is_own(id)` says whether the user may change an app.
"""

from __future__ import annotations

from collections.abc import Callable

from mesosctl.shared.marathon_model.answers.verdict import Code
from mesosctl.shared.marathon_model.app import App
from mesosctl.shared.marathon_model.deployment_groups import find_new_claim_conflicts, list_deployment_groups
from mesosctl.shared.marathon_model.errors import Violation
from mesosctl.shared.marathon_model.group import Group, collect_apps, collect_run_specs, find_touched_specs
from mesosctl.shared.marathon_model.ingress import find_new_conflicts, find_new_outages
from mesosctl.shared.marathon_model.names import find_taken_names

_TAKEN_ADVICE = (
    "to move it, change both apps in one `app apply`. To rename an app, give both the same HAPROXY_DEPLOYMENT_GROUP"
)


def find_ingress_conflicts(
    old: Group, new: Group, *, is_own: Callable[[str], bool], has_ingress: bool
) -> list[Violation]:
    """Return a violation for each host name or service port that the change would take from another app.

    If the cluster has an ingress (its load balancer), two more problems are reported. One is a wrong label that would
    stop the ingress from serving an app. The other is an app that would lose a host name or port to another app of its
    blue-green deployment group.
    """
    changed: list[tuple[App | None, App]] = []
    for before, after in find_touched_specs(old, new).values():
        if isinstance(after, App):
            changed.append((before if isinstance(before, App) else None, after))

    # `taken` and `outages` are dicts that serve as ordered sets of (app id, reason).
    taken = dict.fromkeys(find_new_conflicts(changed, collect_apps(new).values(), is_own))
    outages = dict.fromkeys(find_new_outages(changed) if has_ingress else ())
    if has_ingress and any(list_deployment_groups(app) for _, app in changed):
        taken |= dict.fromkeys(find_new_claim_conflicts(collect_apps(old).values(), collect_apps(new).values()))

    return [
        Violation("/labels", f"{id} cannot be exposed: {reason}", code, fix, id)
        for code, reasons, fix in ((Code.NAME_TAKEN, taken, _TAKEN_ADVICE), (Code.INVALID, outages, ""))
        for id, reason in reasons
    ]


def find_dns_conflicts(old: Group, new: Group, *, is_own: Callable[[str], bool]) -> list[Violation]:
    """Return a violation for each DNS name or VIP that the change would take from another app or pod."""
    changed = [(before, after) for before, after in find_touched_specs(old, new).values() if after is not None]
    return [
        Violation("/id", f"{id} cannot have the name {name}: it belongs to {holder}", Code.NAME_TAKEN, id=id)
        for id, name, holder in dict.fromkeys(find_taken_names(changed, collect_run_specs(new).values(), is_own))
    ]
