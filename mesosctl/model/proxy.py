"""The inventory's section `proxy`: the HTTP proxy through which the hosts reach the internet.

This module only declares the keys. The package `tasks/proxy/` uses their values to configure each tool on the hosts.
"""

from enum import StrEnum

from mesosctl.settings import formats as form
from mesosctl.settings import proxy_syntax
from mesosctl.settings.cautions import Caution, is_removed
from mesosctl.settings.fields import setting
from mesosctl.settings.kinds import BOOLEAN, Choice, ListOf, Text
from mesosctl.settings.references import PROXY_PASSWORD
from mesosctl.settings.section import Abbreviated, Section
from mesosctl.settings.values import ProxyUrl, Secret
from mesosctl.support.frozen import frozen

_EXAMPLE_ADDRESS = "http://proxy.example.com:8080/"


@frozen(kw_only=True)
class NoProxy:
    """The section `proxy.no_proxy`: the addresses that are reached without the proxy.

    A host or a domain may have a port. `tasks/common/no_proxy.py` says what the entries mean, so ask that module.
    """

    hosts: tuple[str, ...] = setting(
        proxy_syntax.LOCAL_HOSTS,
        ListOf(proxy_syntax.NO_PROXY_HOST, example="localhost, 127.0.0.1"),
        "Host names and addresses that are reached without the proxy. Each must match exactly.",
    )
    domains: tuple[str, ...] = setting(
        (),
        ListOf(proxy_syntax.NO_PROXY_DOMAIN, example="corp.example.com"),
        "Domains that are reached without the proxy, including all names below them.",
        example="[corp.example.com]",
        common=True,
    )
    """The domains are stored without a leading dot."""
    cidrs: tuple[str, ...] = setting(
        (),
        ListOf(proxy_syntax.NO_PROXY_NETWORK, example="10.0.0.0/8"),
        "Networks that are reached without the proxy, in CIDR notation.",
        example="[10.0.0.0/8]",
        common=True,
    )
    nodes: bool = setting(
        True, BOOLEAN, "Reach every host of the cluster without the proxy, by its name and by its address."
    )


NO_PROXY = Abbreviated(
    NoProxy,
    expand=proxy_syntax.expand_no_proxy,
    short_types=("string", "array"),
    note="the value of the variable, such as localhost,.corp.example.com,10.0.0.0/8",
)
"""How `no_proxy` is read: either as a full section, or in a short form such as the value of the NO_PROXY variable."""


@frozen(kw_only=True)
class ProxyTools:
    """The section `proxy.tools`: a switch for each tool that can be configured for the proxy."""

    profile: bool = setting(True, BOOLEAN, "Set the proxy's variables for login shells, in /etc/profile.d/proxy.sh.")
    agent: bool | None = setting(
        None,
        BOOLEAN,
        "Set the proxy's variables for the agent's downloads and for tasks without an image, in "
        "/etc/mesos-agent-proxy.sh. Default: the same as `profile`.",
        example="true",
    )
    wget: bool = setting(
        True, BOOLEAN, "Set the proxy in the system's wgetrc, and in that of each user in `proxy.users`."
    )
    docker: bool = setting(True, BOOLEAN, "Let the Docker engine pull images through the proxy.")
    maven: bool = setting(True, BOOLEAN, "Set the proxy in Maven's settings.xml.")
    git: bool = setting(True, BOOLEAN, "Set the proxy in git's http.proxy and core.gitProxy.")
    packages: bool = setting(True, BOOLEAN, "Let apt, dnf or yum download packages through the proxy.")
    sudo: bool = setting(True, BOOLEAN, "Keep the proxy's variables through sudo.")
    containers: bool = setting(
        False,
        BOOLEAN,
        "Set the proxy's variables in Docker tasks, unless the app's own `env` sets them. Needs the bundled runtime.",
    )

    @property
    def configures_agent(self) -> bool:
        """Whether the agent gets the proxy, and so passes it on to its fetcher and to command tasks."""
        return self.profile if self.agent is None else self.agent


class Audience(StrEnum):
    """Who gets the proxy's user name and password. Each value includes those before it."""

    USERS = "users"
    TASKS = "tasks"
    EVERYONE = "everyone"


def _rank(audience: str | None) -> int:
    return list(Audience).index(Audience(audience or Audience.USERS))


@frozen(kw_only=True)
class Proxy:
    """The section `proxy`."""

    http: ProxyUrl | None = setting(
        None,
        form.PROXY_ADDRESS,
        "Proxy for http.",
        example=_EXAMPLE_ADDRESS,
        synonyms=("http_proxy", "HTTP_PROXY"),
        common=True,
    )
    https: ProxyUrl | None = setting(
        None,
        form.PROXY_ADDRESS,
        "Proxy for https.",
        example=_EXAMPLE_ADDRESS,
        synonyms=("https_proxy", "HTTPS_PROXY"),
        common=True,
    )
    ftp: ProxyUrl | None = setting(
        None, form.PROXY_ADDRESS, "Proxy for ftp.", example=_EXAMPLE_ADDRESS, synonyms=("ftp_proxy", "FTP_PROXY")
    )
    username: str | None = setting(None, Text("a user name"), "User name at the proxy.", example="alice", common=True)
    password: Secret | None = setting(
        None, PROXY_PASSWORD, "Password at the proxy.", example="env:PROXY_PASSWORD", common=True
    )
    credentials_for: Audience = setting(
        Audience.USERS,
        Choice({str(audience): audience for audience in Audience}),
        "Who gets the user name and password. users: root, the SSH user, `proxy.users`, the package manager, Docker's "
        "engine and the agents' downloads. tasks: also the tasks without an image. everyone: every account.",
        cautions=[
            Caution(lambda old, new: _rank(new) > _rank(old), "More accounts can then read the proxy's password."),
            Caution(lambda old, new: _rank(new) < _rank(old), "Apps or accounts may lose their login to the proxy."),
        ],
    )
    ca: str | None = setting(
        None,
        form.AUTHORITIES,
        "The CA certificate of a proxy that intercepts TLS. mesosctl makes the hosts trust it.",
        example="proxy-ca.pem",
    )
    """The CA certificates themselves as PEM, although the inventory gives the path of their file."""
    no_proxy: NoProxy = setting(
        NoProxy(),
        NO_PROXY,
        "The hosts, domains and networks that are reached without the proxy. mesosctl translates them into each "
        "tool's own notation.",
        synonyms=("NO_PROXY",),
        common=True,
        cautions=[Caution(is_removed, "Servers that only the removed entry covers will no longer bypass a proxy.")],
    )
    tools: ProxyTools = setting(
        ProxyTools(), Section(ProxyTools), "Tools whose proxy is set. Switching one off restores its previous settings."
    )
    users: tuple[str, ...] = setting(
        ("root",),
        ListOf(form.USER, example="root"),
        "Users who get the proxy's credentials, and whose own files (~/.wgetrc, ~/.m2/settings.xml) are written. Root "
        "is always among them.",
    )

    @property
    def configured(self) -> bool:
        """Whether a proxy is set for at least one protocol."""
        return bool(self.http or self.https or self.ftp)

    @property
    def has_login(self) -> bool:
        return self.configured and bool(self.username)

    @property
    def has_private_login(self) -> bool:
        """Whether there are credentials that must stay out of everything that all accounts can read."""
        return self.has_login and self.credentials_for != Audience.EVERYONE

    @property
    def hides_login_from_tasks(self) -> bool:
        return self.has_login and self.credentials_for == Audience.USERS

    @property
    def lacks_password(self) -> bool:
        """Whether the inventory refers to a password whose variable or file is missing on this machine."""
        return self.password is not None and self.password.value is None

    @property
    def authorities(self) -> tuple[str, ...]:
        """The CA certificates in `ca`, one PEM block each."""
        return tuple(f"-----BEGIN{rest}" for rest in (self.ca or "").split("-----BEGIN")[1:])

    @property
    def servers(self) -> tuple[str, ...]:
        """The names or addresses of the proxies."""
        return tuple(url.host for url in (self.http, self.https, self.ftp) if url)


PROXY = Abbreviated(
    Proxy,
    expand=proxy_syntax.expand_single_address,
    short_types=("string",),
    note="one address for http and https",
    finish=proxy_syntax.finish_proxy,
)
"""How `proxy` is read: either as a full section, or as a single URL that is used for both http and https.

`expand` converts the short form to a full section. `finish` then post-processes the section, in either form.
"""
