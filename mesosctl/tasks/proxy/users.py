"""Finds the Unix users of the inventory's `proxy.users` on a host.

These users get the proxy in their own files for wget and Maven.
"""

from __future__ import annotations

from mesosctl.facts import Facts
from mesosctl.model import Cluster
from mesosctl.resources.types import Resource
from mesosctl.tasks.common import User, user_of
from mesosctl.tasks.common.notes import make_note


def find_on_host(cluster: Cluster, facts: Facts) -> list[User]:
    """Return the users of `proxy.users` that exist on a host."""
    return [user_of(facts, name) for name in cluster.proxy.users if _exists(name, facts)]


def missing_user_notes(cluster: Cluster, facts: Facts) -> list[Resource]:
    """Return a note for the operator that lists the users of `proxy.users` that a host lacks, if there are any.

    A missing user is not an error, because not every host needs every account.
    """
    missing = [name for name in cluster.proxy.users if not _exists(name, facts)]
    if not missing or not cluster.proxy.configured:
        return []
    return [make_note("users with proxy settings", f"proxy.users: there is no user {', '.join(missing)} here")]


def _exists(name: str, facts: Facts) -> bool:
    return name == "root" or name in facts.homes
