"""Options that `mesosctl app`, `nodes`, `tasks` and `api` share: which Marathon, as whom."""

from __future__ import annotations

import functools
import os
import sys
from collections.abc import Callable, Iterable
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

import click

from mesosctl.cli.common import about, agree, name_cluster
from mesosctl.clients.apis import ClusterApis
from mesosctl.errors import MesosctlError, RefusedError, UsageError
from mesosctl.inventory.find import find_inventory, find_marathon

if TYPE_CHECKING:
    from click.shell_completion import CompletionItem

    from mesosctl.cli.common import RunOptions
    from mesosctl.cli.session import Session
    from mesosctl.clients.master import Master
    from mesosctl.clients.sandbox import Agents
    from mesosctl.clients.state import Instance
    from mesosctl.dev import DevCluster
    from mesosctl.inspection.apps.logs import TaskLogs
    from mesosctl.model import Cluster, Host, Secret
    from mesosctl.transport.http import HttpServer, Login

Function = TypeVar("Function", bound=Callable[..., Any])
COMPLETION_SECONDS = 2.0
PASSWORD_VARIABLE = "MESOSCTL_PASSWORD"


class Site(ClusterApis):
    """The selected Marathon, and the inventory if there is one. Both are created on first use."""

    def __init__(
        self,
        url: str | None = None,
        inventory: str | None = None,
        user: str | None = None,
        ca_file: Path | None = None,
        via_ssh: bool = False,
    ) -> None:
        super().__init__(None, url=find_marathon(url) or _dev_marathon(inventory), ca_file=ca_file, via_ssh=via_ssh)
        self._inventory = inventory
        self._user = user
        given = {"-m": url, "-i": inventory, "-u": user, "--ca-file": ca_file}
        implied = {"-u": os.environ.get("MESOSCTL_USER"), "--ca-file": os.environ.get("MESOSCTL_CA_FILE")}
        typed = {option: str(value) for option, value in given.items() if value and str(value) != implied.get(option)}
        self._selection = [word for pair in typed.items() for word in pair]
        self._selection += ["--via-ssh"] * via_ssh

    @functools.cached_property
    def cluster(self) -> Cluster | None:
        """None if Marathon's address is enough. Raises InvalidInventory, UsageError."""
        if self._url and not self._via_ssh:
            return None
        from mesosctl.inventory.load import load_inventory

        try:
            path = find_inventory(self._inventory)
        except UsageError:
            if self._via_ssh:
                raise
            raise UsageError(
                "Marathon's address is missing, and there is no inventory",
                fix="pass --marathon http://HOST:8080 or -i FILE, or set MESOSCTL_MARATHON",
            ) from None
        return load_inventory(path, require_secrets=self._via_ssh)

    @functools.cached_property
    def login(self) -> Login | None:
        """The one that --user means, or the inventory's. Raises UsageError."""
        if self._user is None:
            return super().login
        from_variable = ":" not in self._user and PASSWORD_VARIABLE in os.environ
        return _login(f"{self._user}:env:{PASSWORD_VARIABLE}" if from_variable else self._user, "Marathon")

    @functools.cached_property
    def dev(self) -> DevCluster | None:
        """The cluster of `mesosctl dev`, if that is the selected one."""
        from mesosctl import dev

        cluster = dev.running() if self._url else None
        url = (self._url or "").rstrip("/").replace("//127.0.0.1:", "//localhost:")
        return cluster if cluster and url == cluster.urls["marathon"] else None

    @property
    def name(self) -> str:
        """The name of the selected cluster, or else Marathon's address."""
        if self.cluster:
            return self.cluster.name
        return "dev" if self.dev else self.marathon.url

    def announce(self) -> None:
        """Say which cluster the command is about to change."""
        name_cluster(self.name, self.cluster.path if self.cluster else self._url if self.dev else "")

    def agree(self, question: str, yes: bool) -> None:
        """Ask for confirmation of a change to this cluster. Raises UsageError, RefusedError."""
        agree(about(self.name, question), yes)

    def command(self, words: str, group: str = "app") -> str:
        """A `mesosctl app` command to suggest. It selects the same cluster, so that it is safe to paste."""
        import shlex

        return f"mesosctl {group} {words} {shlex.join(self._selection)}".rstrip()

    def reachable(self, address: str) -> str:
        """A task's address `HOST:PORT` with the host's address in place of its name, which only the hosts may know."""
        name, _, port = address.rpartition(":")
        if not self.cluster or not self.cluster.has_host(name):
            return address
        from mesosctl.tasks.common import endpoint

        return endpoint(self.cluster.host(name).address, int(port))

    def ingress_lines(self, id: str) -> list[str]:
        """The URLs at which the ingress serves an app, and warnings about its labels."""
        from mesosctl.inspection.apps.ingress import published
        from mesosctl.text import printable

        urls, problems, trial = published(self.marathon, self.cluster, id)
        return [
            *(f"URL: {url}" for url in urls),
            *([f"try it without DNS: {trial}"] if trial else []),
            *(f"warning: {printable(problem)}" for problem in problems),
        ]

    def name_lines(self, id: str) -> list[str]:
        """The name and the VIPs at which tasks reach an app, and warnings about them."""
        from mesosctl.inspection.apps.names import name_lines

        return list(name_lines(self.marathon, self.cluster, id))

    def refuse_images(self, apps: Iterable[dict[str, Any]]) -> None:
        """Raises RefusedError if one of these apps needs Docker, and the cluster of `mesosctl dev` has none."""
        for app in apps:
            container = app.get("container")
            if isinstance(container, dict) and container.get("docker") and self.dev and not self.dev.docker:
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

        login = _login(user, "the agents") if user is not None else None
        config = self.marathon.info().get("marathon_config") or {}
        told = config.get("mesos_leader_ui_url")
        masters = [told] if isinstance(told, str) else []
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
        if self._mesos_login is None:
            return False
        return "logins" not in dict(self.mesos.optional("/flags")).get("flags", {})  # an ACL may hide the flags

    def agent_of(self, instance: Instance, user: str | None) -> Callable[[], HttpServer]:
        """Makes clients of an instance's agent: through the master, unless that cannot vouch for our login.

        `user` is the value of --agent-user. Raises MesosctlError.
        """
        from mesosctl.clients import endpoints

        if (
            user is None
            and not self.master_forwards_password()
            and self.mesos.optional("/page/agents/unreachable") != ()
        ):
            url, login = f"{self.mesos.leader().url}/page/agents/{instance.agent}", self._mesos_login
        else:
            url = self.mesos.agent_url(instance.agent)
            login = _login(user, "the agent") if user else None
            if self.cluster and not user and not self._user:
                login = endpoints.agent_login(self.cluster, url)
        return lambda: self._server(url, login)

    def session(self, options: RunOptions, *, needs_ssh: bool = True) -> Session:
        """The session of an operation that reaches the cluster's APIs as these options say. Raises UsageError."""
        from mesosctl.cli.session import Session

        if not self.cluster:
            raise UsageError("an inventory is needed", fix="pass -i FILE instead of --marathon")
        session = Session(self.cluster.path if needs_ssh else _without_missing_passwords(self.cluster), options)
        login = self.login if self._user else None
        open_apis = functools.partial(
            ClusterApis, url=self._url, login=login, ca_file=self._ca_file, via_ssh=self._via_ssh
        )
        session.context = replace(session.context, open_apis=open_apis)
        return session


def _without_missing_passwords(cluster: Cluster) -> Cluster:
    """For commands that can do without SSH: a password that this machine lacks is not tried."""

    def known(secret: Secret | None) -> Secret | None:
        return secret if secret and secret.value is not None else None

    def usable(host: Host) -> Host:
        ssh = host.ssh
        passwords = known(ssh.passphrase), known(ssh.password), known(ssh.sudo_password)
        return replace(
            host, ssh=replace(ssh, passphrase=passwords[0], password=passwords[1], sudo_password=passwords[2])
        )

    return replace(cluster, hosts=tuple(map(usable, cluster.hosts)))


def _dev_marathon(inventory: str | None) -> str | None:
    """Marathon of `mesosctl dev`, if it runs and there is no inventory."""
    try:
        find_inventory(inventory)
    except UsageError:
        from mesosctl import dev

        cluster = dev.running()
        return cluster.urls["marathon"] if cluster else None
    return None


def _login(user: str, where: str) -> Login:
    """`NAME` or `NAME:SECRET`. Raises UsageError."""
    from mesosctl.transport.http import Login

    name, _, reference = user.partition(":")
    if reference:
        from mesosctl.settings.secrets import secret

        return Login(name, secret(reference).reveal())
    from mesosctl.cli.session import ask_secret

    if not sys.stdin.isatty():
        raise UsageError(
            f"cannot prompt for the password of {name}: standard input is not a terminal",
            fix=f"set {PASSWORD_VARIABLE}, or pass --user {name}:env:VARIABLE",
        )
    return Login(name, ask_secret(f"password of {name} at {where}").reveal())


def connection_options(function: Function) -> Function:
    """Adds --marathon, -i/--inventory, --user, --ca-file and --via-ssh; the command gets them as one `site: Site`."""

    @functools.wraps(function)
    def inject(*args: Any, **kwargs: Any) -> Any:
        site = Site(**{name: kwargs.pop(name) for name in ("url", "inventory", "user", "ca_file", "via_ssh")})
        click.get_current_context().call_on_close(site.close)
        return function(*args, site=site, **kwargs)

    decorated: Any = inject
    for option in reversed(_OPTIONS):
        decorated = option(decorated)
    return decorated  # type: ignore[no-any-return]


_OPTIONS: tuple[Callable[[Any], Any], ...] = (
    click.option(
        "-m",
        "--marathon",
        "url",
        metavar="URL",
        help="Marathon's address. Default: $MESOSCTL_MARATHON, or the inventory's hosts with the role marathon.",
    ),
    click.option(
        "-i",
        "--inventory",
        metavar="FILE",
        type=click.Path(),
        help="Inventory file. Default: $MESOSCTL_INVENTORY or ./inventory.yaml.",
    ),
    click.option(
        "-u",
        "--user",
        metavar="NAME[:SECRET]",
        envvar="MESOSCTL_USER",
        help="Log in to Marathon. The password is env:NAME or file:PATH; without it, $MESOSCTL_PASSWORD or a prompt. "
        "Default: $MESOSCTL_USER.",
    ),
    click.option(
        "--ca-file",
        metavar="FILE",
        type=click.Path(exists=True, dir_okay=False, path_type=Path),
        envvar="MESOSCTL_CA_FILE",
        help="Trusted CA certificates, in PEM format. Default: $MESOSCTL_CA_FILE, or the system's.",
    ),
    click.option(
        "--via-ssh",
        is_flag=True,
        help="Connect to Marathon and the agents over SSH, if their ports cannot be reached from here.",
    ),
)


def complete_id(ctx: click.Context, param: click.Parameter, incomplete: str) -> list[CompletionItem]:
    """Completes the id of an app or a pod. Returns nothing if Marathon does not respond quickly."""
    import threading

    from click.shell_completion import CompletionItem

    found: list[CompletionItem] = []

    def ask() -> None:
        given = ctx.params
        site = Site(given.get("url"), given.get("inventory"), given.get("user"), given.get("ca_file"))
        names = [str(app.get("id")) for app in (*site.marathon.apps(), *site.marathon.pods())]
        wanted = "/" + incomplete.lstrip("/")
        cut = 0 if incomplete.startswith("/") else 1
        found.extend(CompletionItem(name[cut:]) for name in names if name.startswith(wanted))

    def quietly() -> None:
        try:
            ask()
        except Exception:  # whatever is wrong, the command itself will say it
            found.clear()

    thread = threading.Thread(target=quietly, daemon=True)
    thread.start()
    thread.join(COMPLETION_SECONDS)
    return list(found)


id_argument = click.argument("id", shell_complete=complete_id)
