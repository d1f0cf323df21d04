"""Checks that changes to Marathon's state fit into ZooKeeper's nodes.

The check runs before anything is changed, so that an API request with too large a definition is refused, rather than
failing later when it is written.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from urllib.parse import quote

from mesosctl.runtime.marathon.core.effects import DeploymentAdded, RootChanged, SecretChanged, StateChange
from mesosctl.runtime.marathon.core.job_structs import JobChanged
from mesosctl.runtime.marathon.store import records
from mesosctl.runtime.marathon.store.trees import diff_trees
from mesosctl.shared.marathon_model import App, Violation


def find_size_violations(changes: Sequence[StateChange], max_bytes: int) -> Iterator[Violation]:
    """Yield a validation error for each value of these changes that takes more than `max_bytes`, including its key.

    This covers new definitions of apps and pods, groups, secrets, jobs and deployments. It also covers the record that
    lists what has changed in the tree of groups.
    """
    for change in changes:
        match change:
            case RootChanged(old, new):
                tree_change, added = diff_trees(old, new)
                for item in added:
                    prefix, name = (records.APP, "App") if isinstance(item, App) else (records.POD, "Pod")
                    key = records.definition_key(prefix, item.id, item.version)
                    yield from _check_value_size(f"{name} {item.id}", key, item, max_bytes)
                for id, (_, node) in tree_change.groups.items():
                    if node is not None:
                        yield from _check_value_size(f"Group {id}", records.GROUP + id, node, max_bytes)
                yield from _check_value_size("This change", records.CHANGE + new.version, tree_change, max_bytes)
            case SecretChanged(name, sealed):
                yield from _check_value_size(f"Secret {name}", records.SECRET + name, sealed, max_bytes)
            case JobChanged(id, job):
                yield from _check_value_size(f"Job {id}", records.JOB + id, job, max_bytes)
            case DeploymentAdded(deployment):
                stored = records.to_stored_deployment(deployment)
                yield from _check_value_size("This deployment", records.DEPLOYMENT + deployment.id, stored, max_bytes)


def _check_value_size(name: str, key: str, value: object, max_bytes: int) -> Iterator[Violation]:
    """Yield a violation if the key and the encoded value are too large together.

    `name` describes the value in the message, as in "App /shop/db".
    """
    size = len(quote(key, safe="")) + len(records.encode_value(value))
    if size > max_bytes:
        message = f"{name} takes {size} bytes of ZooKeeper's storage; the limit is {max_bytes} (--zk_max_node_size)"
        yield Violation("/", message)
