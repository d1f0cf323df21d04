"""Finds the Unix users of the inventory's `proxy.users` on a host.

These users get the proxy in their own files for wget and Maven.
"""

from mesosctl.facts import Facts
from mesosctl.model import Cluster
from mesosctl.model.user_account import UserAccount
from mesosctl.resources.types import Resource
from mesosctl.tasks.common.notes import make_note


def find_on_host(cluster: Cluster, facts: Facts) -> list[UserAccount]:
    """Return the users of `proxy.users` that exist on a host."""
    return [facts.accounts[name] for name in cluster.proxy.users if name in facts.accounts]


def missing_user_notes(cluster: Cluster, facts: Facts) -> list[Resource]:
    """Return a note for the operator that lists the users of `proxy.users` that a host lacks, if there are any.

    A missing user is not an error, because not every host needs every account.
    """
    missing = [name for name in cluster.proxy.users if name not in facts.accounts]
    if not missing or not cluster.proxy.configured:
        return []
    return [make_note("users with proxy settings", f"proxy.users: there is no user {', '.join(missing)} here")]
