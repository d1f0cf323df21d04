"""Checks a change to apps, pods and groups on the client, if Marathon offers the user no dry run.

mesosctl's own Marathon has the endpoint `POST /v2/verdict` for dry runs, but not for a user who may only read. Apache
Marathon lacks that endpoint. This module computes the same kind of answer, a `Verdict`.

Without the server, the preview cannot take the user's rights, secrets or running deployments into account.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Any

from mesosctl.shared.marathon_model.admission import Setup, make_reservation_violation
from mesosctl.shared.marathon_model.answers.verdict import Change, Verdict
from mesosctl.shared.marathon_model.app import App
from mesosctl.shared.marathon_model.app_parser import parse_app
from mesosctl.shared.marathon_model.consequences import ClusterServices
from mesosctl.shared.marathon_model.edits import TreeDraft, split_into_requests
from mesosctl.shared.marathon_model.errors import ModelError, ValidationError, Violation
from mesosctl.shared.marathon_model.group import (
    ROOT,
    Group,
    RunSpec,
    find_group,
    find_spec,
    find_touched_specs,
    put_all,
)
from mesosctl.shared.marathon_model.group_parser import parse_pod
from mesosctl.shared.marathon_model.name_conflicts import find_dns_conflicts, find_ingress_conflicts
from mesosctl.shared.marathon_model.review import ChangeReview
from mesosctl.shared.marathon_model.service_ports import keep_service_ports
from mesosctl.shared.marathon_model.validation import validate_group

_LENIENT = Setup(network_name="default", features=("gpu_resources",), apache_mesos=True, secrets=True)
"""The settings that are assumed for the original Marathon. They allow as much as possible."""
_NO_SERVICES = ClusterServices()


def preview_change(
    change: Change,
    stored: Iterable[dict[str, Any]],
    setup: Setup | None = None,
    services: ClusterServices = _NO_SERVICES,
) -> Verdict:
    """Apply a change to a copy of Marathon's apps and pods, and return the verdict on the change.

    `stored` is the JSON of the current apps and pods, as Marathon shows them. `services` says whether the cluster has
    an ingress (a load balancer) and DNS names.

    `setup` has the settings of mesosctl's own Marathon, or is None for the original Marathon. The original Marathon may
    accept a definition that mesosctl's rules refuse. So without `setup`, the verdict has no refusals, and only mentions
    the unknown fields of such a definition.
    """
    review = ChangeReview(services)
    original = put_all(Group(), _parse_stored_specs(stored))
    current = original

    for edits in split_into_requests(change):
        draft = TreeDraft(current, setup or _LENIENT)
        # The tree lacks Marathon's empty groups, because it was built from apps and pods only. So an unknown id may be
        # a real group. Skip the removal of such an id instead of refusing it.
        review.apply(draft, (edit for edit in edits if edit.kind != "removal" or _exists(current, edit.id)))
        edited = _with_kept_ports(current, draft.tree)
        if setup and (violations := list(_validate_tree(current, edited, setup, services))):
            # The refusal can name an app only if the request has a single edit.
            refused_id = edits[0].id if len(edits) == 1 else ""
            review.refuse(ValidationError(*violations), refused_id)
        current = edited

    if setup is None:
        review.refusals.clear()
    review.compare(original, current, change.restarts)
    return review.build_verdict()


def _exists(root: Group, id: str) -> bool:
    return bool(find_spec(root, id) or find_group(root, id))


def _parse_stored_specs(stored: Iterable[dict[str, Any]]) -> Iterator[RunSpec]:
    """Yield the apps and pods in `stored`, skipping groups.

    Definitions that cannot be parsed are skipped too, because a later release of Marathon may have written them.
    """
    for raw in stored:
        is_group = raw.get("id") == ROOT or "apps" in raw or "groups" in raw
        if not is_group:
            with suppress(ModelError):
                yield parse_pod(raw) if "containers" in raw else parse_app(raw)


def _with_kept_ports(old: Group, new: Group) -> Group:
    """Return the new tree, in which changed apps keep their service ports.

    The service port 0 means "any port". It is replaced by the port that the app has in `old`.
    """
    kept: list[App] = []
    for before, after in find_touched_specs(old, new).values():
        if isinstance(before, App) and isinstance(after, App):
            kept.append(keep_service_ports(before, after))
    return put_all(new, kept)


def _validate_tree(old: Group, new: Group, setup: Setup, services: ClusterServices) -> Iterator[Violation]:
    """Yield the violations that do not show in a single definition, such as name conflicts and dependency cycles."""
    if services.ingress:
        yield from find_ingress_conflicts(old, new, is_own=lambda _: True, has_ingress=True)
    if services.has_names:
        yield from find_dns_conflicts(old, new, is_own=lambda _: True)
    yield from validate_group(new, old)
    for _, spec in find_touched_specs(old, new).values():
        # A "resident" app or pod has persistent volumes, so Marathon must be able to reserve resources for it.
        if spec and spec.resident and not setup.reserves:
            yield make_reservation_violation(spec)
