"""Translates inventories between today's defaults and the editions of 0.12.0, for `state import` and `rollback`."""

from collections.abc import Iterator

from mesosctl.inventory import edit
from mesosctl.inventory.defaults import DEFAULTS
from mesosctl.inventory.spec import EXTENDS
from mesosctl.inventory.yaml_text import format_flow
from mesosctl.model import Cluster, DeclaredCluster, old_defaults
from mesosctl.model.origins import EDITION

_NEW_KEYS = ("proxy.credentials_for", "frameworks")
"""The settings that 0.12.0 does not know."""


def with_old_values(cluster: DeclaredCluster, edition: int) -> bytes:
    """Return the cluster's inventory with today's defaults, and with the lines that keep an edition's settings."""
    kept = ((old.key, old.commented_value) for old in old_defaults.list_missing_lines(cluster, edition))
    return edit.with_lines(cluster.path, [("defaults", str(EDITION)), *kept])


def describe_edits_for_rollback(cluster: Cluster) -> Iterator[str]:
    """Yield the lines of a message that says how to make 0.12.0 read the same settings from the inventory.

    The record keeps the cluster's edition until the upgrade is finalized, so 0.12.0 expects that edition again.
    """
    origins = cluster.origins
    # 0.12.0 cannot remove a default flag of Marathon.
    deleted = [default.key for default in DEFAULTS if default.is_removed_flag(cluster)]

    edition = cluster.record.edition if cluster.record else EDITION
    if set(deleted) - {old.key for old in old_defaults.list_old_defaults(cluster, edition)}:
        edition = old_defaults.identify_edition(cluster, edition)

    taken = {old.key for old in old_defaults.list_old_defaults(cluster, edition)} & origins.defaulted
    values = [(default.key, format_flow(default.value)) for default in DEFAULTS if default.key in taken]
    if edition == old_defaults.NO_EDITION:
        deleted.insert(0, "defaults")
    elif edition != cluster.defaults and (cluster.defaults or not origins.has_role_lists):
        values.insert(0, ("defaults", str(edition)))

    deleted += [key for key in _NEW_KEYS if key in origins.stated]
    if EXTENDS in origins.stated:
        yield f"mesosctl 0.12.0 does not know `{EXTENDS}`. Copy the shared settings into this inventory in its place"
    if deleted:
        yield f"To keep this inventory for mesosctl 0.12.0, delete these keys: {', '.join(deleted)}"
    if values:
        yield "To keep this inventory for mesosctl 0.12.0, set these keys:\n"
        yield from old_defaults.format_lines(values)
