"""Which Marathon a command talks to, and as whom. An address and a login are enough: the inventory is optional."""

from __future__ import annotations

import functools
import os
import threading
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

from mesosctl.clients.apis import ClusterApis
from mesosctl.errors import MesosctlError, RefusedError, UsageError
from mesosctl.inventory.find import find_inventory, find_marathon
from mesosctl.support.frozen import frozen

if TYPE_CHECKING:
    from mesosctl.clients.master import Master
    from mesosctl.clients.sandbox import Agents
    from mesosctl.clients.state import Instance
    from mesosctl.inspection.apps.logs import TaskLogs
    from mesosctl.model import DeclaredCluster
    from mesosctl.transport.http import HttpServer, Login

PASSWORD_VARIABLE = "MESOSCTL_PASSWORD"


@frozen(kw_only=True)
class MarathonSelection:
    """The options that select a Marathon and a login."""

    url: str | None = None
    inventory: str | None = None
    user: str | None = None
    """`NAME` or `NAME:SECRET`."""
    ca_file: Path | None = None
    via_ssh: bool = False

    def arguments(self) -> list[str]:
        """The same as a command line, without what the environment already says."""
        given = {"-m": self.url, "-i": self.inventory, "-u": self.user, "--ca-file": self.ca_file}
        implied = {"-u": os.environ.get("MESOSCTL_USER"), "--ca-file": os.environ.get("MESOSCTL_CA_FILE")}
        words: list[str] = []
        for option, value in given.items():
            if value and str(value) != implied.get(option):
                words += [option, str(value)]
        return [*words, "--via-ssh"] if self.via_ssh else words


@frozen(kw_only=True)
class LocalCluster:
    """The running cluster of `mesosctl dev`."""

    url: str
    has_docker: bool


def _no_password(name: str, server: str) -> str:
    raise UsageError(f"the password of {name} at {server} is missing", fix=f"set {PASSWORD_VARIABLE}")


class ClusterConnection(ClusterApis):
    """The selected Marathon, and the inventory if there is one. Both are opened on first use.

    `ask_password` gets the name of a login and of the server that wants it.
    """

    def __init__(
        self,
        selection: MarathonSelection,
        *,
        ask_password: Callable[[str, str], str] = _no_password,
        find_dev: Callable[[], LocalCluster | None] = lambda: None,
    ) -> None:
        self._selection = selection
        self._user = selection.user
        self._ask_password = ask_password
        self._find_dev = find_dev
        self._catching_up = threading.Lock()
        self._newest: DeclaredCluster | None = None
        url = find_marathon(selection.url) or self._dev_url()
        super().__init__(None, url=url, ca_file=selection.ca_file, via_ssh=selection.via_ssh)

    @classmethod
    def through_ssh(cls, cluster: DeclaredCluster) -> ClusterConnection:
        """The connection of an operation on hosts. Its cluster counts, whichever Marathon the environment names."""
        connection = cls(MarathonSelection(inventory=str(cluster.path)))
        connection.cluster, connection._url, connection._via_ssh = cluster, None, True
        return connection

    @functools.cached_property
    def cluster(self) -> DeclaredCluster | None:
        """None if Marathon's address is enough. Raises InvalidInventory, UsageError."""
        if self._url and not self._via_ssh:
            return None
        from mesosctl.inventory.load import load_inventory
        from mesosctl.model.state import ClusterState

        try:
            path = find_inventory(self._selection.inventory)
        except UsageError:
            if self._via_ssh:
                raise
            raise UsageError(
                "Marathon's address is missing, and there is no inventory",
                fix="pass --marathon http://HOST:8080 or -i FILE, or set MESOSCTL_MARATHON",
            ) from None
        cluster = load_inventory(path, require_secrets=self._via_ssh, uses_proxy=False)
        # During a rotation the certificates stay trusted, but the password may have changed.
        if cluster.vault and (cluster.vault.rotating or not ClusterState(cluster.state_dir).secrets.exists()):
            return self._caught_up(cluster)
        return cluster

    def _caught_up(self, cluster: DeclaredCluster) -> DeclaredCluster:
        """The cluster with the secrets that its masters have now, if SSH reaches one. They are asked only once."""
        from mesosctl.inspection.catch_up import catch_up, leave_namesake
        from mesosctl.inventory.load import load_inventory

        if self._ca_file or not cluster.vault:
            return cluster
        reload = functools.partial(load_inventory, cluster.path, require_secrets=self._via_ssh, uses_proxy=False)
        with self._catching_up:  # agents are asked by several threads
            if not self._newest:
                catch_up(reload() if leave_namesake(cluster) else cluster)
                # Also if that has failed: a parallel command may have stored the secrets since the inventory was read.
                self._newest = reload()
            return self._newest

    def _renewed(self, former: DeclaredCluster, url: str, login: Login | None) -> HttpServer | None:
        """Follows a rotation that another control machine has made. A login of --user stays."""
        from mesosctl.clients import endpoints

        current = self._caught_up(former)
        if endpoints.authorities(current) == endpoints.authorities(former):
            return None
        self.cluster = current
        if self._user is None:
            self.login = endpoints.login(current)
        successors = dict(zip(endpoints.logins(former, url), endpoints.logins(current, url), strict=True))
        return self._server(url, login and successors.get(login, login))

    def require_inventory(self) -> DeclaredCluster:
        """Raises UsageError, which names what has selected a Marathon instead."""
        if self.cluster:
            return self.cluster
        if self._selection.url:
            fix = "pass -i FILE instead of --marathon"
        elif find_marathon(None):
            fix = "unset MESOSCTL_MARATHON, and pass -i FILE"
        else:
            fix = "this command does not work with the cluster of `mesosctl dev`; for another, pass -i FILE"
        raise UsageError("an inventory is needed", fix=fix)

    def apis_factory(self) -> Callable[..., ClusterApis]:
        """Opens the APIs of a cluster with the same address, login and authorities, for operations on hosts."""
        login = self.login if self._user else None
        return functools.partial(ClusterApis, url=self._url, login=login, ca_file=self._ca_file, via_ssh=self._via_ssh)

    @functools.cached_property
    def login(self) -> Login | None:
        """The one that --user means, or the inventory's. Raises UsageError."""
        if self._user is None:
            return super().login
        from_variable = ":" not in self._user and PASSWORD_VARIABLE in os.environ
        return self._login_of(f"{self._user}:env:{PASSWORD_VARIABLE}" if from_variable else self._user, "Marathon")

    @functools.cached_property
    def dev(self) -> LocalCluster | None:
        """The cluster of `mesosctl dev`, if that is the selected one."""
        cluster = self._find_dev() if self._url else None
        url = (self._url or "").rstrip("/").replace("//127.0.0.1:", "//localhost:")
        return cluster if cluster and url == cluster.url else None

    @property
    def name(self) -> str:
        """The name of the selected cluster, or else Marathon's address."""
        if self.cluster:
            return self.cluster.name
        return "dev" if self.dev else self.marathon.url

    @property
    def source(self) -> str:
        """The inventory or the address that `name` stands for; "" if the name is the address."""
        if self.cluster:
            return str(self.cluster.path)
        return (self._url or "") if self.dev else ""

    def command(self, words: str, group: str = "app") -> str:
        """A `mesosctl app` command to suggest. It selects the same cluster, so that it is safe to paste."""
        import shlex

        return f"mesosctl {group} {words} {shlex.join(self._selection.arguments())}".rstrip()

    def ids(self) -> list[str]:
        """The ids of all apps and pods."""
        return [app.id for app in (*self.marathon.apps(), *self.marathon.pods())]

    def reachable(self, address: str) -> str:
        """A task's address `HOST:PORT` with the host's address in place of its name, which only the hosts may know."""
        name, _, port = address.rpartition(":")
        if not self.cluster or not self.cluster.has_host(name):
            return address
        from mesosctl.tasks.common import endpoint

        return endpoint(self.cluster.host(name).address, int(port))

    def refuse_images(self, apps: Iterable[Mapping[str, Any]]) -> None:
        """Raises RefusedError if one of these apps needs Docker, and the cluster of `mesosctl dev` has none."""
        for app in apps:
            container = app.get("container")
            if isinstance(container, dict) and container.get("docker") and self.dev and not self.dev.has_docker:
                raise RefusedError(
                    f"{app['id']} needs Docker, which was not available when `mesosctl dev` started",
                    fix="check that `docker ps` works for this user, then start `mesosctl dev` again",
                )

    def logs(self, agent_user: str | None = None) -> TaskLogs:
        """The output of tasks. `agent_user` is the value of --agent-user."""
        from mesosctl.inspection.apps.logs import TaskLogs

        return TaskLogs(self.marathon, functools.cache(lambda: self.agents(agent_user)), direct=agent_user is not None)

    def agents(self, user: str | None) -> Agents:
        """The agents that the apps are on. `user` is the value of --agent-user."""
        from mesosctl.clients import endpoints
        from mesosctl.clients.sandbox import AGENT_PORT, Agents

        login = self._login_of(user, "the agents") if user is not None else None
        masters = list(filter(None, [self.marathon.master_url()]))
        port = AGENT_PORT
        if self.cluster:
            masters += endpoints.masters(self.cluster)
            port = self.cluster.mesos.agent.port

        def connect(url: str) -> HttpServer:
            return self._server(url, endpoints.agent_login(self.cluster, url) if self.cluster and not login else login)

        return Agents(connect, masters, agent_port=port)

    @property
    def has_marathon(self) -> bool:
        from mesosctl.model import Role

        return not self.cluster or bool(self._url or self.cluster.with_role(Role.MARATHON))

    @functools.cached_property
    def mesos(self) -> Master:
        """The leading master of the inventory, or else the one that Marathon uses. Raises MesosctlError."""
        from mesosctl.clients.master import Master

        if self.cluster and not self._user:
            return self.master()
        fix = "--user needs a login that the masters know too; if Marathon has TLS, they must have it as well"
        return Master(lambda url: self._server(url, self._mesos_login), self._masters, fix)

    @functools.cached_property
    def _masters(self) -> list[str]:
        if self.cluster:
            from mesosctl.clients import endpoints

            return endpoints.masters(self.cluster)
        if url := self.marathon.master_url():
            return [url]
        fix = "pass the inventory (-i FILE) instead of --marathon"
        raise MesosctlError("is not connected to a master", where=self.marathon.url, fix=fix)

    @property
    def _mesos_login(self) -> Login | None:
        if self.cluster and not self._user:
            from mesosctl.clients import endpoints
            from mesosctl.model import Role

            return endpoints.login(self.cluster, Role.MASTER)
        loses_tls = self.has_marathon and self.marathon.url.startswith("https:") and "http://" in self._masters[0]
        return None if loses_tls else self.login

    def master_forwards_password(self) -> bool:
        """Whether an agent would see our password in a request that the master passes on."""
        return self._mesos_login is not None and not self.mesos.has_logins()

    def agent_of(self, instance: Instance, user: str | None) -> Callable[[], HttpServer]:
        """Makes clients of an instance's agent: through the master, unless that cannot vouch for our login.

        `user` is the value of --agent-user. Raises MesosctlError.
        """
        from mesosctl.clients import endpoints

        if user is None and not self.master_forwards_password() and self.mesos.forwards_to_agents():
            url, login = f"{self.mesos.leader().url}/page/agents/{instance.agent}", self._mesos_login
        else:
            url = self.mesos.agent_url(instance.agent)
            login = self._login_of(user, "the agent") if user else None
            if self.cluster and not user and not self._user:
                login = endpoints.agent_login(self.cluster, url)
        return lambda: self._server(url, login)

    def agent_connector(self) -> Callable[[str], HttpServer]:
        """Makes a client of the agent with a URL. No agent gets to see the password of --user."""
        if self.cluster and not self._user:
            return self._to_agents(self.cluster)
        return lambda url: self._server(url, None)

    def _login_of(self, user: str, server: str) -> Login:
        """`user` is `NAME` or `NAME:SECRET`. Raises UsageError."""
        from mesosctl.transport.http import Login

        name, _, reference = user.partition(":")
        if not reference:
            return Login(name, self._ask_password(name, server))
        from mesosctl.settings.references import secret

        return Login(name, secret(reference).reveal())

    def _dev_url(self) -> str | None:
        """Marathon of `mesosctl dev`, if it runs and there is no inventory."""
        try:
            find_inventory(self._selection.inventory)
        except UsageError:
            cluster = self._find_dev()
            return cluster.url if cluster else None
        return None
