"""Finds hosts whose list of users is out of date, for `mesosctl doctor`. An old disk can bring a removed user back."""

from collections.abc import Iterator, Mapping

from mesosctl.facts import Facts
from mesosctl.model import Cluster
from mesosctl.model.users import merge_users
from mesosctl.problems import Problem
from mesosctl.support.text import list_some
from mesosctl.tasks.mesos import logins
from mesosctl.tasks.record import recall


def find_causes(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Yield a cause for each installed host that has missed a change of a user."""
    current = recall.merge_server_users(cluster, facts) if logins.uses_login_files(cluster) else ()
    for name, host_facts in facts.items():
        mesos = host_facts.mesos
        known = {user.name for user in mesos.users}
        # A removed user whom the host has never known does no harm.
        missed = [
            user.name if user.is_active else f"{user.name} (removed, but still accepted)"
            for user in merge_users(current, mesos.users)
            if user not in mesos.users and (user.is_active or user.name in known)
        ]
        has_logins = (mesos.master or mesos.agent or mesos.marathon) and logins.FILES.keys() & cluster.host(name).roles
        if missed and has_logins:
            evidence = f"it has missed changes of these users: {list_some(missed, 'in all')}"
            yield Problem("stale-users", (name,), evidence, "mesosctl bootstrap", title="outdated users")
