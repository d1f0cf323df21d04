"""Decides which Marathon an `app`, `job` or `secret` command talks to, and with which credentials.

Most of these commands only need Marathon's address and a user. If no address is given, the address comes from the
inventory. If there is no inventory either, the command uses the local test cluster of `mesosctl dev`, if that cluster
is running. `ClusterConnection` also provides a client for the same cluster's master.
`agent_access` reaches its agents.
"""

import functools
import os
import threading
from collections.abc import Callable
from pathlib import Path
lazy import shlex

from mesosctl.clients.apis import ClusterApis
from mesosctl.errors import MesosctlError, RefusedError, UsageError
from mesosctl.inventory.find import find_inventory, find_marathon, refuse_misnamed_inventory
from mesosctl.support.frozen import frozen
from mesosctl.support.releases import OLDEST_RELEASE, is_too_old
lazy from mesosctl.clients import endpoints, master
lazy from mesosctl.engine.catch_up import catch_up, separate_state_folder
lazy from mesosctl.engine.renamed_cluster import follow_renaming
lazy from mesosctl.inventory import load
lazy from mesosctl.model import DeclaredCluster, Role
lazy from mesosctl.model.state import ClusterState
lazy from mesosctl.settings.references import read_secret_reference
lazy from mesosctl.tasks.common import endpoint
lazy from mesosctl.transport.http.client import HttpClient, Login

PASSWORD_VARIABLE = "MESOSCTL_PASSWORD"


@frozen(kw_only=True)
class MarathonSelection:
    """The command-line options that select a Marathon and a user."""

    url: str | None = None
    inventory: str | None = None
    user: str | None = None
    """`NAME` or `NAME:SECRET`, where SECRET is a reference to the password, such as `env:VARIABLE`."""
    ca_file: Path | None = None
    via_ssh: bool = False

    def to_arguments(self) -> list[str]:
        """Return these options as command-line arguments, except those that an environment variable already sets."""
        values = {"-m": self.url, "-i": self.inventory, "-u": self.user, "--ca-file": self.ca_file}
        from_environment = {"-u": os.environ.get("MESOSCTL_USER"), "--ca-file": os.environ.get("MESOSCTL_CA_FILE")}
        words: list[str] = []
        for option, value in values.items():
            if value and str(value) != from_environment.get(option):
                words += [option, str(value)]
        return [*words, "--via-ssh"] if self.via_ssh else words


@frozen(kw_only=True)
class LocalCluster:
    """The running cluster of `mesosctl dev`."""

    url: str
    has_docker: bool


def _fail_without_password(name: str, server: str) -> str:
    raise UsageError(f"the password of {name} at {server} is missing", fix=f"set {PASSWORD_VARIABLE}")


class ClusterConnection(ClusterApis):
    """Gives a command a client for the selected Marathon (`marathon`), and the inventory's cluster (`cluster`).

    The client is created, and the inventory is read, on first use. `ask_password` is a function that prompts for a
    password, given the names of the user and the server. `find_dev` is a function that returns the running cluster of
    `mesosctl dev`, or None.
    """

    def __init__(
        self,
        selection: MarathonSelection,
        *,
        ask_password: Callable[[str, str], str] = _fail_without_password,
        find_dev: Callable[[], LocalCluster | None] = lambda: None,
    ) -> None:
        self._selection = selection
        self.user = selection.user
        self._ask_password = ask_password
        self._find_dev = find_dev
        self._refresh_lock = threading.Lock()
        self._refreshed_cluster: DeclaredCluster | None = None

        url = find_marathon(selection.url) or self._find_dev_url()
        super().__init__(None, url=url, ca_file=selection.ca_file, via_ssh=selection.via_ssh)

    @classmethod
    def open_through_ssh(cls, cluster: DeclaredCluster) -> ClusterConnection:
        """Return a connection that reaches this cluster's Marathon through SSH. Commands that change hosts use this.

        The variable MESOSCTL_MARATHON is ignored, because it may select another cluster's Marathon.
        """
        connection = cls(MarathonSelection(inventory=str(cluster.path)))
        connection.cluster = cluster
        connection._url = None
        connection._via_ssh = True
        return connection

    @functools.cached_property
    def cluster(self) -> DeclaredCluster | None:
        """The cluster that the inventory declares, or None if Marathon's address is known and no inventory is needed.

        Raises InvalidInventory or UsageError.
        """
        if self._url and not self._via_ssh:
            return None

        try:
            path = find_inventory(self._selection.inventory)
        except UsageError:
            if self._via_ssh:
                raise
            refuse_misnamed_inventory()
            raise UsageError(
                "Marathon's address is missing, and there is no inventory",
                fix="pass --marathon http://HOST:8080 or -i FILE, or set MESOSCTL_MARATHON. "
                "If you have no cluster yet, start one on this machine: mesosctl dev --detach",
            ) from None

        cluster = self._load_inventory(path)
        # Fetch the cluster's passwords and certificates if this machine has none. Also fetch them during a rotation.
        # Outside a rotation, an outdated copy causes a TLS error, which triggers `_reconnect_with_new_secrets`. During
        # a rotation there is no such error, because the old CA stays valid, but the password may already have changed.
        if cluster.vault and (cluster.vault.rotating or not ClusterState(cluster.state_dir).secrets.exists()):
            return self._refresh_secrets(cluster)
        return cluster

    def _load_inventory(self, path: Path, state_dir: Path | None = None) -> DeclaredCluster:
        """Read the inventory. Of its secrets, only those for SSH are needed, and only with `--via-ssh`."""
        return load.load_inventory(
            path, require_secrets=self._via_ssh, uses_proxy=False, copies_secrets=False, state_dir=state_dir
        )

    def connect_to_server(self, url: str, login: Login | None) -> HttpClient:
        try:
            return super().connect_to_server(url, login)
        except MesosctlError as error:
            if not self._url and (local := self._find_dev()):
                error.fix = f"for the cluster of `mesosctl dev`, pass -m {local.url}. For the inventory's: {error.fix}"
            raise

    def _refresh_secrets(self, cluster: DeclaredCluster) -> DeclaredCluster:
        """Fetch the current passwords and certificates from a master over SSH, and return the reloaded cluster.

        Only the first call fetches anything, and later calls return the same cluster. Nothing is fetched if the cluster
        is not secured, or if the user has supplied the CA with `--ca-file`.
        """
        if self._ca_file or not cluster.vault:
            return cluster

        reload = functools.partial(self._load_inventory, cluster.path)
        # Several threads may get here at once, because the agents are contacted in parallel.
        with self._refresh_lock:
            if not self._refreshed_cluster:
                if change := follow_renaming(cluster):
                    reload = functools.partial(reload, state_dir=change.state_dir)
                    cluster = reload()
                # If the state folder belongs to another cluster with the same name, our cluster first gets a folder of
                # its own.
                has_new_folder = bool(separate_state_folder(cluster))
                catch_up(reload() if has_new_folder else cluster)  # fetches the secrets into the state folder
                # Reload even if the fetch has failed, because a parallel command may have stored the secrets in the
                # meantime.
                self._refreshed_cluster = reload()
            return self._refreshed_cluster

    def _reconnect_with_new_secrets(self, former: DeclaredCluster, url: str, login: Login | None) -> HttpClient | None:
        """Return a new client for `url` if another operator has replaced the cluster's CA, or else None.

        The base class calls this method when a server's certificate is not trusted. `former` is the cluster with the
        secrets that were used so far. The new client trusts the new CA. It also uses the new password, unless the
        credentials came from `--user`.
        """
        current = self._refresh_secrets(former)
        if endpoints.get_ca_certificates(current) == endpoints.get_ca_certificates(former):
            return None

        self.cluster = current
        if self.user is None:
            self.login = endpoints.find_login(current)

        # Map each of the cluster's old logins to the new login for the same account. A login that is not in this map
        # has come from the user, and is kept.
        new_logins = dict(
            zip(endpoints.list_possible_logins(former, url), endpoints.list_possible_logins(current, url), strict=True)
        )
        return self.connect_to_server(url, new_logins.get(login, login) if login else None)

    def require_inventory(self) -> DeclaredCluster:
        """Return the inventory's cluster. If there is none, raise a UsageError that explains how to select one."""
        if self.cluster:
            return self.cluster
        if self._selection.url:
            fix = "pass -i FILE instead of --marathon"
        elif find_marathon(None):
            fix = "unset MESOSCTL_MARATHON, and pass -i FILE"
        else:
            fix = "this command does not work with the cluster of `mesosctl dev`; for another, pass -i FILE"
        raise UsageError("an inventory is needed", fix=fix)

    def require_supported_marathon(self) -> None:
        """Raise RefusedError for a bundled Marathon before `OLDEST_RELEASE`, which may ignore parts of a change."""
        release = self.marathon.find_release()
        if release is None or (release and not is_too_old(release)):
            return

        fix = "upgrade the cluster first; `mesosctl upgrade` prints the steps"
        if self.dev_cluster:
            fix = "run `mesosctl dev stop`, and start `mesosctl dev` again"
        raise RefusedError(
            f"this Marathon is from {f'release {release}' if release else 'an earlier release'}, and this mesosctl "
            f"changes only clusters of {OLDEST_RELEASE.version} or later; nothing was changed",
            where=self.marathon.url,
            fix=fix,
        )

    def make_apis_factory(self) -> Callable[..., ClusterApis]:
        """Return a factory for `ClusterApis` with this connection's address, user and CA, for operations on hosts."""
        login = self.login if self.user else None
        return functools.partial(ClusterApis, url=self._url, login=login, ca_file=self._ca_file, via_ssh=self._via_ssh)

    @functools.cached_property
    def login(self) -> Login | None:
        """The credentials for Marathon, from `--user` or else from the inventory. Raises UsageError."""
        if self.user is None:
            return super().login
        from_variable = ":" not in self.user and PASSWORD_VARIABLE in os.environ
        return self.resolve_login(f"{self.user}:env:{PASSWORD_VARIABLE}" if from_variable else self.user, "Marathon")

    @functools.cached_property
    def dev_cluster(self) -> LocalCluster | None:
        """The cluster of `mesosctl dev` if this connection points to it, and otherwise None."""
        cluster = self._find_dev() if self._url else None
        url = (self._url or "").rstrip("/").replace("//127.0.0.1:", "//localhost:")
        return cluster if cluster and url == cluster.url else None

    @property
    def name(self) -> str:
        """The name of the selected cluster, or else Marathon's address."""
        if self.cluster:
            return self.cluster.name
        return "dev" if self.dev_cluster else self.marathon.url

    @property
    def source(self) -> str:
        """Where the selected cluster comes from: the inventory's path, the address of `mesosctl dev`, or else ""."""
        if self.cluster:
            return str(self.cluster.path)
        return (self._url or "") if self.dev_cluster else ""

    def format_command(self, words: str, group: str = "app") -> str:
        """Return the command line `mesosctl GROUP WORDS` to suggest in a message.

        The line includes the options that select this cluster, so the user can paste it and reach the same cluster.
        """
        return f"mesosctl {group} {words} {shlex.join(self._selection.to_arguments())}".rstrip()

    def list_ids(self) -> list[str]:
        """Return the ids of all apps and pods."""
        return [app.id for app in (*self.marathon.apps(), *self.marathon.pods())]

    def resolve_task_address(self, address: str) -> str:
        """Replace the host name in a task's `HOST:PORT` with that host's address, if the inventory lists the host.

        The name itself may be of no use on this machine, because it may resolve only inside the cluster.
        """
        name, _, port = address.rpartition(":")
        if not self.cluster or not self.cluster.has_host(name):
            return address

        return endpoint(self.cluster.host(name).address, int(port))

    @property
    def has_marathon(self) -> bool:
        return not self.cluster or bool(self._url or self.cluster.with_role(Role.MARATHON))

    @functools.cached_property
    def mesos(self) -> master.Master:
        """A client for the leading Mesos master. Raises MesosctlError.

        The masters' addresses come from the inventory, or else from Marathon.
        """
        if self.cluster and not self.user:
            return self.master()
        fix = "--user needs a user that the masters know too; if Marathon has TLS, they must have it as well"
        return master.Master(lambda url: self.connect_to_server(url, self.mesos_login), self._masters, fix)

    @functools.cached_property
    def _masters(self) -> list[str]:
        """The URLs of the masters, from the inventory or else from Marathon."""
        if self.cluster:
            return endpoints.list_master_urls(self.cluster)
        if url := self.marathon.master_url():
            return [url]
        fix = "pass the inventory (-i FILE) instead of --marathon"
        raise MesosctlError("is not connected to a master", where=self.marathon.url, fix=fix)

    @property
    def mesos_login(self) -> Login | None:
        """The credentials for the master. They come from the inventory, or else are the same as for Marathon."""
        if self.cluster and not self.user:
            return endpoints.find_login(self.cluster, Role.MASTER)
        # If Marathon uses TLS and the master does not, send no password, because it would travel in clear text.
        loses_tls = self.has_marathon and self.marathon.url.startswith("https:") and "http://" in self._masters[0]
        return None if loses_tls else self.login

    def master_forwards_password(self) -> bool:
        """Return whether an agent would see our password in a request that the master forwards to the agent.

        A master that has its own list of users (`has_logins`) checks the password itself, and does not pass it on.
        """
        return self.mesos_login is not None and not self.mesos.has_logins()

    def make_agent_connector(self) -> Callable[[str], HttpClient]:
        """Return a function that creates a client for the agent at a URL.

        The password of `--user` is never sent to an agent.
        """
        if self.cluster and not self.user:
            return self._make_agent_connector(self.cluster)
        return lambda url: self.connect_to_server(url, None)

    def resolve_login(self, user: str, server: str) -> Login:
        """Return the credentials for `NAME` or `NAME:SECRET`, asking for the password if needed. Raises UsageError."""
        name, _, reference = user.partition(":")
        if not reference:
            return Login(name, self._ask_password(name, server))

        return Login(name, read_secret_reference(reference).reveal())

    def _find_dev_url(self) -> str | None:
        """Return Marathon's address in the cluster of `mesosctl dev`.

        Returns None if there is an inventory, or if no such cluster is running.
        """
        try:
            find_inventory(self._selection.inventory)
        except UsageError:
            cluster = self._find_dev()
            return cluster.url if cluster else None
        return None
