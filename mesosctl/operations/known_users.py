"""Asks the servers which users can log in to the cluster, for commands that do not otherwise contact the hosts."""

from mesosctl.model.users import Users
from mesosctl.operations.context import ClusterReader
from mesosctl.tasks.mesos import logins
from mesosctl.tasks.record import recall


def fetch_current_users(context: ClusterReader) -> Users:
    """Return the users that this machine and the servers know, merged into one list.

    If no server answers, print a warning and return only the users that this machine knows.
    """
    cluster = context.cluster
    # Only a secured cluster whose Mesos supports them has users.
    if not logins.uses_login_files(cluster):
        return ()

    with context.on(*(host for host in cluster.hosts if host.is_server)).open_run() as run:
        run.gather()
    if not run.facts:
        context.events.warn("warning: no server can be reached, so changes from other control machines are missing")
    return recall.merge_server_users(cluster, run.facts)
