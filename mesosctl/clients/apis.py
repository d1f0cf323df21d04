"""Creates the HTTP clients for one cluster's Marathon, Mesos masters and agents.

The addresses, the CA certificates and the credentials come from the cluster's inventory file, unless the user has given
others on the command line. Connections are made directly or through SSH.
"""

import functools
from collections.abc import Sequence
from pathlib import Path

lazy from mesosctl.clients import endpoints, master
lazy from mesosctl.clients.marathon import MarathonClient
lazy from mesosctl.clients.trash import Trash
lazy from mesosctl.clients.volumes import AgentReport, Connect, ask_agents
lazy from mesosctl.model import DeclaredCluster, Host, Role
lazy from mesosctl.transport.http import client
lazy from mesosctl.transport.http.client import HttpClient, Login
lazy from mesosctl.transport.http.route import Routes


class ClusterApis:
    """The clients of one cluster. A client's module is imported on first use, so that commands start faster.

    `cluster` is the parsed inventory, or None if the user has none. `url` and `login` override Marathon's address and
    credentials. `url` may list several addresses separated by commas.

    With `via_ssh`, all connections are tunnelled through SSH to a host of the cluster. Otherwise `Routes` chooses
    between a direct connection and SSH.
    """

    def __init__(
        self,
        cluster: DeclaredCluster | None,
        *,
        url: str | None = None,
        login: Login | None = None,
        ca_file: Path | None = None,
        via_ssh: bool = False,
    ) -> None:
        self._cluster = cluster
        self._url = url
        self._login = login
        self._ca_file = ca_file
        self._via_ssh = via_ssh

    @property
    def cluster(self) -> DeclaredCluster | None:
        return self._cluster

    @property
    def login(self) -> Login | None:
        """The credentials for Marathon. The user's `login` takes precedence over the inventory."""
        if self._login or not self.cluster:
            return self._login

        return endpoints.find_login(self.cluster)

    @functools.cached_property
    def marathon(self) -> MarathonClient:
        urls = [url.strip() for url in self._url.split(",") if url.strip()] if self._url else []
        if self.cluster and not urls:
            urls = endpoints.list_marathon_urls(self.cluster)
        return MarathonClient([self.connect_to_server(url, self.login) for url in urls])

    def master(self) -> master.Master:
        """Return a client of the leading Mesos master."""
        login = endpoints.find_login(self.cluster, Role.MASTER) if self.cluster else None
        return master.Master(
            lambda url: self.connect_to_server(url, login),
            endpoints.list_master_urls(self.cluster) if self.cluster else [],
        )

    def trash(self) -> Trash:
        """Return a client for the agents' trash, where they keep the data of destroyed volumes for a while."""
        assert self.cluster
        return Trash(self.cluster, self._make_agent_connector(self.cluster))

    def agent_reports(self, hosts: Sequence[Host]) -> list[AgentReport]:
        """Ask the agents of these hosts for their tasks and volumes."""
        assert self.cluster
        return ask_agents(self.cluster, self._make_agent_connector(self.cluster), hosts)

    def close(self) -> None:
        """Close the SSH connections, if any were opened."""
        # `_routes` is a cached property. Looking into `__dict__` avoids creating it only to close it.
        if routes := self.__dict__.get("_routes"):
            routes.close()

    def _make_agent_connector(self, cluster: DeclaredCluster) -> Connect:
        """Return a function that connects to the agent at a URL, with the credentials for that agent."""
        # Create the cached property `_routes` now. Several threads will call the returned function at once, and each
        # thread might otherwise create its own `Routes`.
        _ = self._routes
        return lambda url: self.connect_to_server(url, endpoints.find_agent_login(cluster, url))

    def connect_to_server(self, url: str, login: Login | None) -> client.HttpClient:
        """Return a client of the server at `url`. The client trusts the cluster's CA, and may connect through SSH."""
        if not self.cluster:
            return client.HttpClient(url, login=login, ca_file=self._ca_file)

        # To verify the servers of a secured cluster, this machine needs the cluster's CA certificate. The certificate
        # is in the vault. Fail early if the vault is missing.
        if not self._ca_file:
            endpoints.require_vault(self.cluster)
        # `dial` opens the connection. `advice` has hints for the messages of connection errors. `renew` is called if
        # the server's certificate is not trusted.
        dial = self._routes.dial
        authorities = endpoints.get_ca_certificates(self.cluster)
        advice = {} if self._ca_file else endpoints.build_connection_advice(self.cluster)
        renew = functools.partial(self._reconnect_with_new_secrets, self.cluster, url, login)
        return client.HttpClient(
            url, login=login, ca_file=self._ca_file, authorities=authorities, dial=dial, advice=advice, renew=renew
        )

    def _reconnect_with_new_secrets(
        self, stale_cluster: DeclaredCluster, url: str, login: Login | None
    ) -> HttpClient | None:
        """Return a new client that uses newer certificates and passwords than `stale_cluster` has, or None.

        The HTTP client calls this method when it does not trust a server's certificate. The cause may be that the
        cluster's secrets were rotated, so a subclass can look for newer secrets here. This base class always returns
        None. The commands that use it directly have just fetched the newest secrets from the hosts.
        """
        return None

    @functools.cached_property
    def _routes(self) -> Routes:
        assert self.cluster
        return Routes(self.cluster, via_ssh=self._via_ssh)
