"""Chooses the way to an agent, and the credentials for it: through Marathon, through the master, or directly."""

import functools
from collections.abc import Callable

from mesosctl.apps.inspection.connection import ClusterConnection
lazy from mesosctl.apps.inspection.logs import TaskLogs
lazy from mesosctl.clients import endpoints, sandbox
lazy from mesosctl.clients.state import Instance
lazy from mesosctl.transport.http.client import HttpClient


def open_logs(connection: ClusterConnection, agent_user: str | None = None) -> TaskLogs:
    """Return a reader for the output of tasks. `agent_user` is the login given with `--agent-user`."""
    return TaskLogs(
        connection.marathon,
        functools.cache(lambda: _open_agents(connection, agent_user)),
        direct=agent_user is not None,
    )


def _open_agents(connection: ClusterConnection, user: str | None) -> sandbox.Agents:
    """Return a client that reads sandboxes directly from the agents. `user` is the value of `--agent-user`."""
    login = connection.resolve_login(user, "the agents") if user is not None else None
    marathons_master = connection.marathon.master_url()
    masters = [marathons_master] if marathons_master else []
    port = sandbox.AGENT_PORT
    if connection.cluster:
        masters += endpoints.list_master_urls(connection.cluster)
        port = connection.cluster.mesos.agent.port

    def connect(url: str) -> HttpClient:
        if connection.cluster and not login:
            return connection.connect_to_server(url, endpoints.find_agent_login(connection.cluster, url))
        return connection.connect_to_server(url, login)

    return sandbox.Agents(connect, masters, agent_port=port)


def make_agent_client_factory(
    connection: ClusterConnection, instance: Instance, user: str | None
) -> Callable[[], HttpClient]:
    """Return a function that creates HTTP clients for the agent that runs an instance. Raises MesosctlError.

    The requests go through the master if the master can forward them without revealing our password. Otherwise they
    go directly to the agent. They always go directly if `user`, the value of `--agent-user`, is given.
    """
    if user is None and not connection.master_forwards_password() and connection.mesos.forwards_to_agents():
        url, login = f"{connection.mesos.leader().url}/page/agents/{instance.agent}", connection.mesos_login
    else:
        url = connection.mesos.agent_url(instance.agent)
        login = connection.resolve_login(user, "the agent") if user else None
        if connection.cluster and not user and not connection.user:
            login = endpoints.find_agent_login(connection.cluster, url)
    return lambda: connection.connect_to_server(url, login)
