"""The guide's chapters "Proxy" to "Git Proxy": configures the proxy for every tool, in its own file and format.

If a tool is switched off, or the inventory no longer has a proxy, the file's former content is restored. Formats:
wget(1) manual "Wgetrc Commands"; wget2(1); Docker's systemd drop-in; EnvironmentFile= of systemd.exec(5); apt.conf(5)
and apt-transport-http(1); dnf.conf(5); git-config(1) core.gitProxy; socat(1) PROXY; sudoers(5) env_keep.
"""

from __future__ import annotations

from dataclasses import replace
from typing import NamedTuple
from urllib.parse import unquote, urlsplit

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.resources.types import Block, Command, Directory, File, FileReverted, Resource
from mesosctl.support.text import bracketed
from mesosctl.tasks.common import NoInput, User, no_proxy, user_of
from mesosctl.tasks.common.proxy_url import login, password, with_login
from mesosctl.tasks.docker import containers
from mesosctl.tasks.docker import restart as docker_restart
from mesosctl.tasks.proxy import agent, ca, docker_nodes, socat
from mesosctl.tasks.proxy import maven as maven_settings
from mesosctl.templates import render
from mesosctl.templates.filters import sh

TITLE = "Proxy"

PROFILE = agent.PROFILE
SUDOERS = "/etc/sudoers.d/mesosctl-proxy"
GITPROXY = "/usr/bin/gitproxy"
GITPROXY_LOGIN = "/etc/gitproxy.auth"
DOCKER_DROP_IN = "/etc/systemd/system/docker.service.d/http-proxy.conf"
DOCKER_SYSCONFIG = "/etc/sysconfig/docker"
APT_CONF = "/etc/apt/apt.conf.d/90mesosctl-proxy"
DNF_CONF = {"dnf": "/etc/dnf/dnf.conf", "yum": "/etc/yum.conf"}


class Variables(NamedTuple):
    """Values for proxy.sh, wgetrc and Docker's files: addresses with credentials ("" for none) and the list of
    exceptions."""

    http: str
    https: str
    ftp: str
    no_proxy: str


class Wget2(NamedTuple):
    """wget2rc; "" for what it does not say."""

    http: str
    https: str
    no_proxy: str
    username: str
    password: str


class DropIn(NamedTuple):
    variables: Variables
    nodes: int
    """How many of the last exceptions are the cluster's nodes."""


class EnvironmentFile(NamedTuple):
    """A file of variables for Docker. With `export` a shell reads it."""

    variables: Variables
    nodes: int
    export: bool


class Apt(NamedTuple):
    http: str
    https: str
    ftp: str
    direct: tuple[str, ...]
    """Names and addresses."""


class Dnf(NamedTuple):
    address: str
    username: str
    password: str


class MavenProxy(NamedTuple):
    protocol: str
    host: str
    port: int
    username: str
    password: str
    non_proxy_hosts: str


class Maven(NamedTuple):
    proxies: tuple[MavenProxy, ...]


class GitConfig(NamedTuple):
    address: str
    gitproxy: str
    direct: tuple[str, ...]
    """Names, addresses and domains."""


class GitProxy(NamedTuple):
    host: str
    port: int
    login_file: str
    """"" if the proxy needs no credentials."""
    hosts: tuple[str, ...]
    """Names and addresses that are reached directly."""
    domains: tuple[str, ...]
    socat_may_be_old: bool


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    return [
        *ca.resources(cluster, host, facts),
        *_profile(cluster, readers=(agent.SERVICE,) if host.has(Role.AGENT) else ()),
        *_wget(cluster, facts),
        *_docker(cluster, host, facts),
        *_maven(cluster, facts),
        *_git(cluster),
        *_gitproxy(cluster, socat_may_be_old=socat.may_be_old(facts)),
        *_packages(cluster, facts),
        *_sudo(cluster),
        *agent.resources(cluster, host, facts),
        *_strangers(cluster, facts),
    ]


def warnings(cluster: Cluster) -> list[str]:
    """Likely mistakes in the proxy's settings, one sentence each."""
    proxy, tools = cluster.proxy, cluster.proxy.tools
    if not proxy.configured:
        return []
    messages = no_proxy.warnings(cluster)
    if proxy.http and not proxy.https:
        messages.append("proxy.https is not set, so Docker will reach registries without the proxy; set it too")
    tls = [str(url) for url in (proxy.http, proxy.https, proxy.ftp) if url and url.scheme == "https"]
    if tls and (tools.wget or tools.git):
        messages.append(
            f"wget and git:// cannot speak TLS to a proxy ({tls[0]}): most proxies are reached with http://"
        )
    if tools.git and not login(proxy).isascii():
        messages.append("socat 1.7 garbles credentials with non-ASCII characters, so the proxy will refuse git://")
    # git decodes the login, and libcurl before 8.8 decodes it again. No encoding suits both the old and the new ones.
    if tools.git and unquote(login(proxy)) != login(proxy):
        messages.append(
            "git with libcurl before 8.8 misreads a login that has % before two hex digits, so the proxy will refuse "
            "it; choose another password"
        )
    return messages


def login_notes(cluster: Cluster) -> list[str]:
    """Who can read the proxy's login."""
    proxy, tools = cluster.proxy, cluster.proxy.tools
    readable = {
        "profile.d": tools.profile,
        "/etc/wgetrc, /etc/wget2rc": tools.wget,
        "/etc/gitconfig": tools.git,
        "dnf.conf (RHEL family)": tools.packages,
    }
    names = [name for name, is_on in readable.items() if is_on]
    if not (proxy.configured and proxy.username and names):
        return []
    return [f"every user of the hosts can read the proxy's credentials in {', '.join(names)}"]


def mirror_notes(cluster: Cluster) -> dict[str, str]:
    """A note for each of Docker's mirrors that is reached through the proxy, which may refuse internal addresses."""
    proxy, notes = cluster.proxy, {}
    for mirror in cluster.docker.mirrors if proxy.tools.docker else ():
        url = urlsplit(mirror)
        if (proxy.https if url.scheme == "https" else proxy.http) and not no_proxy.covers(cluster, url.hostname or ""):
            notes[mirror] = (
                f"Docker reaches the mirror {mirror} through the proxy; if it is internal, add {url.hostname} to "
                "no_proxy"
            )
    return notes


def unmergeable(cluster: Cluster, facts: Facts) -> dict[str, str]:
    """Paths of settings.xml files that cannot be merged into, each with the reason."""
    if not (cluster.proxy.configured and cluster.proxy.tools.maven):
        return {}
    reasons = {}
    for user in _users(cluster, facts):
        path = _settings_path(user)
        try:
            maven_settings.merge(facts.files.get(path, ""), "")
        except maven_settings.InvalidSettings as error:
            reasons[path] = error.what
    return reasons


def _users(cluster: Cluster, facts: Facts) -> list[User]:
    """The users of `proxy.users` that this host has."""
    return [user_of(facts, name) for name in cluster.proxy.users if name == "root" or name in facts.homes]


def _strangers(cluster: Cluster, facts: Facts) -> list[Resource]:
    """A note for each user of the inventory that this host does not have."""
    have = {user.name for user in _users(cluster, facts)}
    missing = [name for name in cluster.proxy.users if name not in have]
    if not missing or not cluster.proxy.configured:
        return []
    text = f"note: proxy.users: there is no user {', '.join(missing)} here"
    return [Command(name="users with proxy settings", check=f"echo {sh(text)}", apply=":")]


def _variables(cluster: Cluster, exceptions: str) -> Variables:
    proxy = cluster.proxy
    return Variables(
        with_login(proxy, proxy.http), with_login(proxy, proxy.https), with_login(proxy, proxy.ftp), exceptions
    )


def _on(cluster: Cluster, tool: bool) -> bool:
    return cluster.proxy.configured and tool


@once_per_cluster
def _profile(cluster: Cluster, *, readers: tuple[str, ...]) -> list[Resource]:
    if not _on(cluster, cluster.proxy.tools.profile):
        return [FileReverted(path=PROFILE, notify=readers)]
    values = _variables(cluster, no_proxy.for_environment(cluster))
    return [File(path=PROFILE, content=render(PROFILE[1:], values), notify=readers)]


def _wget(cluster: Cluster, facts: Facts) -> list[Resource]:
    """wget2, which Fedora installs as wget, has its own file. It takes addresses from the variables of login shells,
    but no credentials. It warns about a list of exceptions in its file, although it uses it."""
    content, second = _wgetrcs(cluster)
    blocks: list[Resource] = [
        Block(path="/etc/wgetrc", name="proxy", content=content),
        Block(path="/etc/wget2rc", name="proxy", content=second),
    ]
    for user in _users(cluster, facts):
        path = f"{user.home}/.wgetrc"
        blocks.append(Block(path=path, name="proxy", content=content, mode="0600", owner=user.name, group=user.group))
    return blocks


@once_per_cluster
def _wgetrcs(cluster: Cluster) -> tuple[str, str]:
    """Our settings in wgetrc and wget2rc."""
    proxy = cluster.proxy
    if not _on(cluster, proxy.tools.wget):
        return "", ""
    exceptions = no_proxy.for_environment(cluster)
    where = ("", "", "") if proxy.tools.profile else (str(proxy.http or ""), str(proxy.https or ""), exceptions)
    return (
        render("etc/wgetrc", _variables(cluster, exceptions)),
        render("etc/wget2rc", Wget2(*where, proxy.username or "", password(proxy))),
    )


def _docker(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Docker runs on agents. Its unit reads the drop-in, and on the RHEL family perhaps a file of variables, which
    then takes precedence if it sets a proxy. A plain init script reads only such a file."""
    on = _on(cluster, cluster.proxy.tools.docker) and host.has(Role.AGENT)
    engine = facts.docker_engine
    readers = (engine.service,)
    path = DOCKER_DROP_IN.replace("docker.service", f"{engine.service}.service")
    drop_in: Resource = FileReverted(path=path, notify=readers)
    if on and facts.init == "systemd":
        drop_in = File(path=path, content=_docker_drop_in(cluster), mode="0600", notify=readers)
    if facts.init == "systemd":
        files = [DOCKER_SYSCONFIG] if DOCKER_SYSCONFIG in facts.docker_unit_files else []
    else:
        files = [DOCKER_SYSCONFIG if facts.family == "redhat" else "/etc/default/docker"]
    content = _docker_environment(cluster, facts.init != "systemd") if on else ""
    blocks = [Block(path=path, name="proxy", content=content, mode="0600", notify=readers) for path in files]
    # A running Docker must restart for a change of the proxy, also when the proxy is removed.
    fails_tasks = containers.fail_with_engine(cluster, host)
    restart = docker_restart.resources(facts, fails_tasks=fails_tasks) if host.has(Role.AGENT) or engine.running else []
    settings = [item for file in (drop_in, *blocks) for item in _sparing_docker(cluster, facts, file)]
    return [*dict.fromkeys(settings), *restart]


def _sparing_docker(cluster: Cluster, facts: Facts, file: Resource) -> list[Resource]:
    """One of Docker's files. It causes no restart if only the nodes change."""
    if not (isinstance(file, File | Block) and file.content):
        return [file]
    present = facts.proxy_files.docker.get(file.path, "")
    if not docker_nodes.differs_only_in_nodes(cluster, present, file.content):
        return [file]

    desired: list[Resource] = [replace(file, notify=(), postponed=file.notify)]
    if isinstance(file, File) and present != file.content:
        desired.append(docker_nodes.unit_reload(facts.docker_engine.service))
    if facts.docker_engine.running and docker_nodes.exceptions_in(present) != docker_nodes.exceptions_in(file.content):
        desired.append(docker_nodes.announcement())
    return desired


@once_per_cluster
def _docker_drop_in(cluster: Cluster) -> str:
    values = _variables(cluster, no_proxy.for_docker(cluster))
    return render(DOCKER_DROP_IN[1:], DropIn(values, len(no_proxy.nodes_for_docker(cluster))))


@once_per_cluster
def _docker_environment(cluster: Cluster, export: bool) -> str:
    values = _variables(cluster, no_proxy.for_docker(cluster))
    return render("etc/sysconfig/docker", EnvironmentFile(values, len(no_proxy.nodes_for_docker(cluster)), export))


def _settings_path(user: User) -> str:
    return f"{user.home}/.m2/settings.xml"


def _maven(cluster: Cluster, facts: Facts) -> list[Resource]:
    desired: list[Resource] = []
    broken = unmergeable(cluster, facts)
    for user in _users(cluster, facts):
        path = _settings_path(user)
        if not _on(cluster, cluster.proxy.tools.maven):
            desired.append(FileReverted(path=path))
        elif path not in broken:
            content = _maven_settings(cluster, facts.files.get(path, ""))
            desired.append(Directory(path=f"{user.home}/.m2", owner=user.name, group=user.group))
            # the passwords and tokens of its servers are somebody else's, in elements of any name
            desired.append(
                File(path=path, content=content, mode="0600", owner=user.name, group=user.group, secret=True)
            )
    return desired


@once_per_cluster
def _maven_settings(cluster: Cluster, existing: str) -> str:
    """A user's settings.xml with our proxies. Most hosts have the same one, or none."""
    return maven_settings.merge(existing, _maven_proxies(cluster))


@once_per_cluster
def _maven_proxies(cluster: Cluster) -> str:
    """Our `<proxy>` elements. An https request uses the https proxy, or the http proxy if there is no other."""
    proxy = cluster.proxy
    addresses = {"http": proxy.http, "https": proxy.https}
    proxies = tuple(
        MavenProxy(
            protocol=protocol,
            host=url.host,
            port=url.port,
            username=proxy.username or "",
            password=password(proxy),
            non_proxy_hosts=no_proxy.for_java(cluster),
        )
        for protocol, url in addresses.items()
        if url
    )
    return render("root/dot-m2/settings.xml", Maven(proxies)).rstrip("\n")


@once_per_cluster
def _git(cluster: Cluster) -> list[Resource]:
    proxy = cluster.proxy
    url = proxy.https or proxy.http
    on = _on(cluster, proxy.tools.git) and url is not None
    config = ""
    if on:
        direct = tuple(dict.fromkeys([*no_proxy.exact(cluster), *proxy.no_proxy.domains]))
        config = render("etc/gitconfig", GitConfig(with_login(proxy, url), GITPROXY, direct))
    return [Block(path="/etc/gitconfig", name="proxy", content=config)]


@once_per_cluster
def _gitproxy(cluster: Cluster, *, socat_may_be_old: bool) -> list[Resource]:
    proxy = cluster.proxy
    url = proxy.http or proxy.https
    if url is None or not _on(cluster, proxy.tools.git):
        return [FileReverted(path=GITPROXY), FileReverted(path=GITPROXY_LOGIN)]
    login_file = GITPROXY_LOGIN if proxy.username else ""
    settings = GitProxy(
        host=bracketed(url.host),
        port=url.port,
        login_file=login_file,
        hosts=no_proxy.exact(cluster),
        domains=proxy.no_proxy.domains,
        socat_may_be_old=socat_may_be_old,
    )
    script = render(GITPROXY[1:], settings)
    # socat sends the file as it is: a newline at its end would be part of the password. As /etc/gitconfig, it has to
    # be readable by whoever calls git.
    credentials: Resource = FileReverted(path=GITPROXY_LOGIN)
    if login_file:
        credentials = File(path=login_file, content=login(proxy), secret=True)
    return [File(path=GITPROXY, content=script, mode="0755"), credentials]


def _packages(cluster: Cluster, facts: Facts) -> list[Resource]:
    proxy = cluster.proxy
    on = _on(cluster, proxy.tools.packages)
    if facts.package_manager == "apt" and not on:
        return [FileReverted(path=APT_CONF, notify=("apt-lists",))]
    if facts.package_manager == "apt":
        mode = "0600" if proxy.username else "0644"
        content = _apt_conf(cluster, facts.proxy_files.apt_hosts)
        return [File(path=APT_CONF, content=content, mode=mode, notify=("apt-lists",))]
    if facts.package_manager not in DNF_CONF:
        return []
    return [Block(path=DNF_CONF[facts.package_manager], name="proxy", content=dnf_conf(cluster))]


@once_per_cluster
def dnf_conf(cluster: Cluster) -> str:
    """Our lines in dnf.conf."""
    proxy = cluster.proxy
    url = proxy.https or proxy.http
    if not (url and proxy.tools.packages):
        return ""
    return render("etc/dnf/dnf.conf", Dnf(str(url), proxy.username or "", password(proxy)))


@once_per_cluster
def _apt_conf(cluster: Cluster, sources: tuple[str, ...]) -> str:
    values = _variables(cluster, "")
    return render(APT_CONF[1:], Apt(values.http, values.https, values.ftp, no_proxy.for_apt(cluster, sources)))


def _sudo(cluster: Cluster) -> list[Resource]:
    if not _on(cluster, cluster.proxy.tools.sudo):
        return [FileReverted(path=SUDOERS)]
    return [File(path=SUDOERS, content=render(SUDOERS[1:], NoInput()), mode="0440")]
