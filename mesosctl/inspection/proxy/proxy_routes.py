"""`proxy test`: the route that each tool takes to each address, as reported by the tools on the hosts.

A tool that cannot connect names whom it tried to reach: the host of the address, or another one, which then is a proxy.
The Docker daemon is not tried; it reports its settings, and Go's rules decide.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from urllib.parse import urlsplit

from mesosctl.engine.probe import ask
from mesosctl.engine.run import Run
from mesosctl.engine.scripts import script
from mesosctl.facts.answer import PrintedValues
from mesosctl.inspection.proxy import go_proxy
from mesosctl.model import Cluster, Host, Role
from mesosctl.support.addresses import is_address
from mesosctl.support.text import bracketed
from mesosctl.tasks.common import no_proxy

EXTERNAL = ("http://example.com/", "https://example.com/")
"""External addresses; nothing is sent there."""

TOOLS = ("curl", "wget", "git", "git://", "apt", "dnf", "python", "maven", "docker")
PORTS = {"http": 80, "https": 443, "git": 9418}

PROXY = re.compile(r"(?:Could not resolve proxy:|Failed to connect to \S+ over proxy) (?P<host>\S+)")
"""Messages of libcurl that name the proxy. In 8.23, the address before `over proxy` may be the target's."""
NAMED = (
    re.compile(r"Could not resolve host: (?P<host>\S+)"),
    re.compile(r"Failed to connect to (?P<host>\S+)(?: port |:)(?P<port>\d+)\b(?!:)"),
    re.compile(r"Connecting to (?P<host>\[[^]]+\]|[^\s:]+)(?: \([^)]*\)\|[^|]*\|)?:(?P<port>\d+)"),
    re.compile(r"unable to resolve host address .(?P<host>[^\s'`]+)'"),
    re.compile(r"resolving '(?P<host>[^':]+)"),
    re.compile(r"(?:resolving|trying) (?P<host>\S+):(?P<port>\d+)\.\.\."),
    re.compile(r"connect(?:ion)? to (?P<host>\S+):(?P<port>\d+) \("),
)
"""Messages of curl, git and dnf (libcurl), wget, apt, and wget2 that name the address they connect to."""


class Way(StrEnum):
    DIRECT = "direct"
    PROXY = "proxy"
    UNKNOWN = "unknown"
    """The tool did not say."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Route:
    """The way that a tool takes to an address."""

    tool: str
    address: str
    way: Way
    via: str = ""
    """The proxy's host and port, if the route uses one; for git:// the command."""
    declared: Way | None = None
    """The declared route, or None if the inventory does not declare one."""
    excuse: str = ""
    """Why the tool cannot be configured for the declared route."""

    @property
    def wrong(self) -> bool:
        """Whether the route differs from the declared one without an excuse."""
        return self.declared is not None and self.way not in (self.declared, Way.UNKNOWN) and not self.excuse


def addresses(cluster: Cluster) -> list[str]:
    """The default addresses to test: an external one, each entry of no_proxy, each node."""
    exceptions = cluster.proxy.no_proxy
    names = [name for name in exceptions.hosts if "*" not in name]
    names += [f"www.{domain}" for domain in exceptions.domains]
    networks = (ipaddress.ip_network(cidr, strict=False) for cidr in exceptions.cidrs)
    names += [str(next(network.hosts(), network.network_address)) for network in networks]
    names += [name for host in cluster.hosts for name in host.names_in_cluster]
    return [*EXTERNAL, *dict.fromkeys(f"http://{bracketed(name)}/" for name in names)]


def gather(run: Run, wanted: Sequence[str]) -> dict[str, tuple[frozenset[str], list[Route]]]:
    """The installed tools of each host, and the route that each takes to each address.

    Addresses with http:// are tried with git:// as well.
    """
    web = [address for address in wanted if not address.startswith("git://")]
    git = [re.sub("^http://", "git://", address) for address in wanted if not address.startswith("https://")]
    git = list(dict.fromkeys(git))
    variables = {"home": "/root", "addresses": " ".join(web), "git_addresses": " ".join(git)}
    text = script("inspection/proxy/proxy_env.sh", variables) + script("inspection/proxy/proxy_routes.sh", {})
    answers = ask(run, "proxy test", lambda host: text)
    return {
        host.name: (tools(answers[host.name]), list(read(run.cluster, host, answers[host.name], web, git)))
        for host in run.hosts
        if host.name in answers
    }


def tools(answer: PrintedValues) -> frozenset[str]:
    """The tools that are installed, of TOOLS."""
    named = {"python3": ("python",), "mvn": ("maven",), "git": ("git", "git://")}
    return frozenset(name for tool, _ in answer.pairs("tool") for name in named.get(tool, (tool,)))


def read(
    cluster: Cluster, host: Host, answer: PrintedValues, web: Sequence[str], git: Sequence[str]
) -> Iterator[Route]:
    """The routes in a host's answer."""
    said: dict[tuple[str, str], list[str]] = {}
    for line in answer.all("saw"):
        tool, address, text = [*line.split(" ", 2), ""][:3]
        said.setdefault((tool, address), []).append(text)
    docker = dict(answer.pairs("docker"))
    installed = tools(answer)
    for tool in TOOLS:
        if tool not in installed:
            continue
        for address in git if tool == "git://" else web:
            if tool == "docker":
                way, via = _docker_way(docker, address)
            else:
                way, via = way_of(address, said.get((tool.removesuffix("://"), address), []))
            declared = declared_way(cluster, host, tool, address)
            excuse = _excuse(cluster, tool, address) if way is Way.PROXY and declared is Way.DIRECT else ""
            yield Route(tool=tool, address=address, way=way, via=via, declared=declared, excuse=excuse)


def way_of(address: str, lines: Sequence[str]) -> tuple[Way, str]:
    """The route that a tool's message reveals, and the proxy."""
    parts = urlsplit(address)
    target = (parts.hostname or "", parts.port or PORTS.get(parts.scheme, 0))
    if stated := _stated_way(lines):
        return stated
    if parts.scheme == "git":
        return _git_way(parts.hostname or "", lines)
    for line in lines:
        if match := PROXY.search(line):
            return Way.PROXY, match["host"]
    for line in lines:
        for pattern in NAMED:
            if match := pattern.search(line):
                return _compared(target, match.groupdict())
    return Way.UNKNOWN, ""


def _stated_way(lines: Sequence[str]) -> tuple[Way, str] | None:
    """The route if a line states it outright, so that no error message has to be interpreted."""
    for line in lines:
        if line.startswith("direct"):
            return Way.DIRECT, ""
        if line.startswith("via "):
            return Way.PROXY, line.removeprefix("via ")
        if line.startswith("connector"):
            via = re.search(r" via (\S+)", line)
            return (Way.PROXY, via[1]) if via else (Way.DIRECT, "")
    return None


def _compared(target: tuple[str, int], named: Mapping[str, str | None]) -> tuple[Way, str]:
    host, port = (named["host"] or "").strip("[]"), int(named.get("port") or 0)
    if host.lower() == target[0] and port in (0, target[1]):
        return Way.DIRECT, ""
    return Way.PROXY, f"{bracketed(host)}:{port}" if port else host


def _git_way(host: str, lines: Sequence[str]) -> tuple[Way, str]:
    """The route of git://: through a command of core.gitProxy, which git's trace names, or direct."""
    for line in lines:
        if match := re.search(rf"run_command: (\S+) '?{re.escape(host)}'? \d+", line):
            return Way.PROXY, match[1]
    return (Way.DIRECT, "") if any("look up" in line or "connect to" in line for line in lines) else (Way.UNKNOWN, "")


def _docker_way(settings: Mapping[str, str], address: str) -> tuple[Way, str]:
    if not settings:
        return Way.UNKNOWN, ""  # the daemon does not run
    proxy = go_proxy.proxy_for(
        address,
        http=settings.get("HTTPProxy", ""),
        https=settings.get("HTTPSProxy", ""),
        no_proxy=settings.get("NoProxy", ""),
    )
    parts = urlsplit(proxy if "//" in proxy else f"//{proxy}")
    return (Way.PROXY, f"{parts.hostname}:{parts.port or 80}") if proxy else (Way.DIRECT, "")


def declared_way(cluster: Cluster, host: Host, tool: str, address: str) -> Way | None:
    """The declared route of a tool to a host, or None if the inventory does not declare one."""
    proxy, parts = cluster.proxy, urlsplit(address)
    switches = proxy.tools
    own = {
        "git": switches.git,
        "git://": switches.git,
        "wget": switches.wget,
        "maven": switches.maven,
        "apt": switches.packages,
    }
    own |= {"dnf": switches.packages, "docker": switches.docker and host.has(Role.AGENT)}
    inherits = tool not in ("maven", "docker", "git://")
    on = own.get(tool, False) or (inherits and switches.profile)
    if not proxy.configured or not on:
        return Way.DIRECT
    if no_proxy.covers(cluster, parts.hostname or ""):
        return Way.DIRECT
    if no_proxy.is_built_in(cluster, parts.hostname or ""):
        return Way.DIRECT if tool in ("curl", "wget", "python") else None
    given = {"http": proxy.http, "https": proxy.https}.get(parts.scheme, proxy.http or proxy.https)
    return Way.PROXY if given else None


def _excuse(cluster: Cluster, tool: str, address: str) -> str:
    """Why a tool does not know that this address is reached directly, "" if it knows (see `no_proxy`)."""
    host = urlsplit(address).hostname or ""
    if tool == "dnf":
        return "this tool supports no exceptions"
    if tool == "docker":
        is_node = host in no_proxy.nodes_for_docker(cluster)
        return "it learns of new nodes at its next restart" if is_node else ""
    if host in no_proxy.exact(cluster):
        return ""
    if is_address(host) and tool in ("wget", "git://", "apt", "python", "maven"):
        return "this tool supports only addresses, not networks"
    return "this tool supports domains only for its own sources" if tool == "apt" and not is_address(host) else ""
